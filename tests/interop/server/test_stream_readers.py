"""Clients that wait for entries of streams hear what they would hear from redis-server: each story runs at both, and every reply is compared."""

import redis

from lab import Node, RedisServer, check, wait_until

SILENT_SECONDS = 0.15  # who hears nothing for so long goes on waiting
WRITER_SECONDS = 20  # a writer is always answered
# A line is a step: "1: COMMAND" is sent by the first reader, and the next step comes once it waits or is answered; the others are a writer's.
STORIES = """
one entry for all who wait without a group
1: XREAD BLOCK 0 STREAMS s $
2: XREAD BLOCK 0 COUNT 5 STREAMS none s 0 0
XADD s 1-1 a b
XADD s 2-1 a b

only the key that is ready answers
XADD s 1-1 a b
XADD t 1-1 a b
1: XREAD BLOCK 0 STREAMS s t 1-1 1-1
XADD t 2-1 a b

a transaction is one change
1: XREAD BLOCK 0 STREAMS s $
MULTI
XADD s 1-1 a b
XADD s 2-1 a b
XADD s 3-1 a b
EXEC

a group gives each entry to one, in the order in which they came
XGROUP CREATE s g $ MKSTREAM
1: XREADGROUP GROUP g one BLOCK 0 STREAMS s >
2: XREADGROUP GROUP g two BLOCK 0 COUNT 1 STREAMS s >
XADD s 1-1 a b
XADD s 2-1 a b
XPENDING s g

COUNT holds for those who are woken
XGROUP CREATE s g $ MKSTREAM
1: XREADGROUP GROUP g one BLOCK 0 COUNT 1 STREAMS s >
2: XREADGROUP GROUP g two BLOCK 0 COUNT 1 STREAMS s >
MULTI
XADD s 1-1 a b
XADD s 2-1 a b
XADD s 3-1 a b
EXEC
XINFO GROUPS s

without a group, with one, and a third who finds nothing left
XGROUP CREATE s g $ MKSTREAM
1: XREADGROUP GROUP g one BLOCK 0 NOACK STREAMS s >
2: XREAD BLOCK 0 STREAMS s $
3: XREADGROUP GROUP g three BLOCK 0 STREAMS s >
XADD s 1-1 a b
XPENDING s g

the key goes
XGROUP CREATE s g $ MKSTREAM
1: XREAD BLOCK 0 STREAMS s $
DEL s
XADD s 1-1 a b

another group goes
XGROUP CREATE s g $ MKSTREAM
XGROUP CREATE s h $ MKSTREAM
1: XREADGROUP GROUP h one BLOCK 0 STREAMS s >
XGROUP DESTROY s g
XADD s 1-1 a b

the key becomes a list
XADD s 1-1 a b
1: XREAD BLOCK 0 STREAMS s $
MULTI
DEL s
RPUSH s a
EXEC
DEL s
XADD s 5-1 a b

another stream takes the name
XADD s 1-1 a b
XADD {s}2 5-1 c d
XGROUP CREATE s g $
1: XREAD BLOCK 0 STREAMS s $
RENAME {s}2 s

smaller IDs do not wake after DEL
XADD s 5-1 a b
1: XREAD BLOCK 0 STREAMS s $
DEL s
XADD s 1-1 a b
XADD s 6-1 a b

what changes no entry wakes nobody
XADD s 1-1 a b
1: XREAD BLOCK 0 STREAMS s $
XSETID s 9-1
XGROUP CREATE s g 0
XTRIM s MAXLEN 0
XADD s 10-1 a b

wrong words are told at once, and in a transaction nobody waits
XADD s 1-1 a b
1: XREADGROUP GROUP g one BLOCK 0 STREAMS s >
2: XREAD BLOCK -1 STREAMS s $
3: XREAD BLOCK 5 STREAMS s $
MULTI
XREAD BLOCK 0 STREAMS s $
EXEC

a key that is named twice
XGROUP CREATE s g $ MKSTREAM
1: XREADGROUP GROUP g one BLOCK 0 STREAMS s s > >
2: XREAD BLOCK 0 STREAMS s s 0 $
XADD s 1-1 a b

a group that is named twice
XGROUP CREATE s g $ MKSTREAM
1: XREADGROUP GROUP none one GROUP g two BLOCK 0 STREAMS s >
XADD s 1-1 a b
"""


class Reader:
    def __init__(self, client):
        self.connection = client.connection_pool.make_connection()
        self.connection.connect()

    def reply(self, seconds=SILENT_SECONDS):
        if not self.connection.can_read(seconds):
            return "waits"
        try:
            return self.connection.read_response()
        except redis.ResponseError as e:
            return str(e)

    def ask(self, words):
        self.connection.send_command(*words.split())


def blocked(client):
    return client.info("clients")["blocked_clients"]


def tell(client, steps):
    """All replies of a story, the writer's and those of the readers, in the order of the steps."""
    client.flushall()
    readers, heard = {}, []
    writer = Reader(client)
    for step in steps:
        who, _, words = step.partition(": ")
        if not words:
            writer.ask(step)
            heard.append((step, writer.reply(WRITER_SECONDS)))
            continue
        before = blocked(client)
        reader = readers[who] = Reader(client)
        reader.ask(words)
        wait_until(lambda: blocked(client) != before or reader.connection.can_read(0.01), f"{step} blocks or is answered", every=0)
    wait_until(lambda: blocked(client) + sum(bool(reader.connection.can_read(0)) for reader in readers.values()) >= len(readers),
               "every reader is blocked or has its reply", every=0.005)
    heard += [(who, reader.reply()) for who, reader in readers.items()]
    for reader in (writer, *readers.values()):
        reader.connection.disconnect()
    wait_until(lambda: not blocked(client), "readers that have left are not blocked", every=0.005)
    return heard


def test_blocked_readers_get_the_replies_of_redis_server(tmp_path):
    stories = [story.splitlines() for story in STORIES.strip().split("\n\n")]
    with Node() as lab, RedisServer(str(tmp_path)) as stock:
        with lab.redis() as ours:
            wrong = []
            for name, *steps in stories:
                expected, found = tell(stock, steps), tell(ours, steps)
                for (step, theirs), (_, reply) in zip(expected, found):
                    if theirs != reply:
                        wrong.append(f"{name}: {step}: {reply}, redis-server {theirs}")
            check(not wrong, "\n".join(wrong))
    print(f"{len(stories)} stories of readers end as with redis-server")

"""A shop's servers at work, all at once: sessions, locks, limits, queues, counters. What replicas get has to come in the order in which it happened."""
import random

from clients import Client
from twin import Refusal, check, same_data, story

SERVERS = 8
AT_ONCE = 40  # commands that a server sends before it reads
ROUNDS = 24
SCRIPTS = 24  # texts that differ, so each is new to the node once
LET_GO = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
# Every so often it reaches for a key that it has not declared, in another slot of the shard.
NOTE = """local n = redis.call('INCR', KEYS[1])
if n % 20 == 0 then redis.call('SET', ARGV[1], n) elseif n % 20 == 1 then redis.call('DEL', ARGV[1]) end
return n --"""


class Server(Client):
    """Whatever the other servers do, on the same few keys; most of it is over in a moment."""

    def __init__(self, node, number):
        super().__init__(node)
        self.draw, self.name = random.Random(number), f"server{number}"
        self.start()

    def key(self, what):
        return self.node.key(what, self.draw.randrange(24))

    def some_work(self):
        draw, moment = self.draw, self.draw.randrange(1, 60)
        return draw.choice((
            [("SET", self.key("session"), self.name, "PX", moment)],
            [("GETEX", self.key("session"), "PX", moment)],
            [("GETDEL", self.key("session"))],
            [("SET", self.key("lock"), self.name, "NX", "PX", moment)],
            [("EVAL", LET_GO, 1, self.key("lock"), self.name)],
            [("MULTI",), ("INCR", key := self.key("limit")), ("PEXPIRE", key, moment, "NX"), ("EXEC",)],
            [("RPUSH", self.key("queue"), self.name, moment)],
            [("LPOP", self.key("queue"), 3)],
            [("HINCRBY", self.key("stock"), f"thing{moment % 9}", -1)],
            [("HINCRBYFLOAT", self.key("stock"), f"weight{moment % 9}", 0.25)],
            [("HDEL", self.key("stock"), f"thing{moment % 9}")],
            [("ZINCRBY", self.key("ranking"), moment, f"thing{moment}")],
            [("ZPOPMIN", self.key("ranking"), 2)],
            [("SADD", self.key("basket"), moment, moment + 1, self.name)],
            [("SPOP", self.key("basket"), 2)],
            [("SET", self.key("note"), self.name)],
            [("DEL", self.key("note"))],
            [("EVAL", f"{NOTE}{(script := draw.randrange(SCRIPTS))}", 1, self.node.key("visits", script), self.key("note"))]))

    def turn(self):
        self.stopping = True  # one turn is all of its work
        with self.node.connect() as link:
            for _ in range(ROUNDS):
                lines = [line for _ in range(AT_ONCE) for line in self.some_work()]
                link.send(*lines)
                for line in lines:
                    answer = link.receive()
                    check(not isinstance(answer, Refusal), f"{line}: {answer}")


def a_day(primary, replica):
    for server in [Server(primary, number) for number in range(SERVERS)]:
        server.join()
        server.stop()
    same_data(primary, replica)


@story("X A, B, C", quick=True)
def a_replica_has_what_many_servers_did_at_once(x, a, b, c):
    """Eight servers work at X, then at A, which takes over, then at X again: each time the replica ends with the same."""
    a_day(x, a)
    a.take_over(x)
    a_day(a, x)
    x.take_over(a)
    a_day(x, a)

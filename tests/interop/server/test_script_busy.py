"""While a script runs for too long, redis-server answers WATCH and what ends it, and refuses the rest; so does a node, whichever lcore has the client."""
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from lab import Node, RedisServer, check, say, wait_until

KEYS = [f"{{a}}:{n}" for n in range(8)]  # of the slot that the script holds
SPREAD = [f"item:{n}" for n in range(8)]  # of other slots
ROUNDS, READS = 15, 2000
SECONDS = 10  # far less than the script would take


def talk(open_client):
    """What connections are told while a script of key:0 runs, and afterwards."""
    first = open_client()
    first.execute_command("CONFIG", "SET", "busy-reply-threshold", 100)
    runs = threading.Thread(target=lambda: say(open_client(socket_timeout=30), ["EVAL", "while true do end", "1", KEYS[0]]))
    runs.start()
    wait_until_busy(first, f"GET {KEYS[0]}")
    links = [open_client(socket_timeout=SECONDS) for _ in KEYS]
    answers = [[say(link, words) for words in (f"WATCH {key}", f"GET {key}", "UNWATCH", f"WATCH {key}")] for link, key in zip(links, KEYS)]
    check(say(first, "SCRIPT KILL") == b"OK", "SCRIPT KILL")
    runs.join()
    first.set(KEYS[1], "changed")
    return answers, [[say(link, word) for word in ("MULTI", "PING", "EXEC")] for link in links]


def early_pipeline(open_client):
    """What a client is told that asked for many keys before the script had run for long."""
    first = open_client()
    first.execute_command("CONFIG", "SET", "busy-reply-threshold", 1000)
    script = ["EVAL", "while ARGV[1] == 'long' do end", "1", KEYS[0]]
    say(first, [*script, "short"])  # now it is known to need no other keys
    runs = threading.Thread(target=lambda: say(open_client(socket_timeout=30), [*script, "long"]))
    runs.start()
    time.sleep(0.3)

    def ask(link):
        with link.pipeline(transaction=False) as p:
            for key in KEYS * 3:
                p.get(key).ping()
            return [str(answer) for answer in p.execute(raise_on_error=False)]

    with ThreadPoolExecutor(8) as clients:
        answers = list(clients.map(ask, [open_client(socket_timeout=SECONDS) for _ in range(8)]))
    check(say(first, "SCRIPT KILL") == b"OK", "SCRIPT KILL")
    runs.join()
    return answers


def begin(link, *commands):
    """Sends commands, and returns the connection from which their replies can be read."""
    connection = link.connection_pool.get_connection("_")
    connection.send_packed_command(connection.pack_commands(commands))
    link.connection_pool.release(connection)
    return connection


def reply_of(connection):
    try:
        return connection.read_response()
    except redis.ResponseError as error:
        return str(error).split(" script: ")[0]


def replies_of_all(links, commands, meanwhile=lambda: None):
    connections = [begin(link, *commands) for link in links]
    meanwhile()
    return [reply_of(connection) for connection in connections for _ in commands]


def open_links(open_client, count):
    links = [open_client(socket_timeout=SECONDS) for _ in range(count)]
    check(all(link.ping() for link in links), "PING")
    return links


def wait_until_busy(link, words="PING"):
    wait_until(lambda: "BUSY" in str(say(link, words)), "clients are told that a script runs", SECONDS, every=0)


def kill_until_answered(killer, runs):
    """The script may not have begun yet, or have been refused during a pause."""
    def answered():
        if runs.can_read(0.005):
            return True
        say(killer, "SCRIPT KILL")
        return False

    wait_until(answered, "the script is killed", SECONDS, every=0)


def early_batches(open_client):
    """What clients are told whose pipelines reached the script's slot before it had run for long, and what became of their writes."""
    first, runner, *links = open_links(open_client, 18)
    first.config_set("busy-reply-threshold", 400)
    first.set(KEYS[2], 0)
    script = ("EVAL", "while ARGV[1] == 'long' do end", 1, KEYS[0])
    say(first, [*script, "short"])  # now it is known to need no other keys
    runs = begin(runner, (*script, "long"))
    time.sleep(0.25)
    commands = [("INCR", KEYS[2]), ("GET", KEYS[2]), ("DEL", KEYS[2])] * 7
    told = replies_of_all(links, commands)
    return told, say(first, "SCRIPT KILL"), reply_of(runs), replies_of_all(links, [("GET", KEYS[2])] * 2)


def beside_a_long_one(open_client):
    """Whether commands that reach an lcore together with an endless script are answered before it is killed."""
    first, *links = open_links(open_client, 17)
    first.config_set("busy-reply-threshold", 20)
    script = ("EVAL", "while ARGV[1] == 'long' do end", 1, KEYS[0])
    say(first, [*script, "short"])
    answered = set()
    for turn, runner in enumerate(links):
        others = [link for link in links if link is not runner]
        pause = begin(first, ("EVAL", "for _ = 1, 1000000 do end", 2, *SPREAD[:2]))  # so that they arrive in one turn
        before = ("EXISTS", SPREAD[turn % 8])  # its replies come back in one batch, and the script starts with the first
        runs = begin(runner, before, (*script, "long"))
        asked = [begin(link, before, ("EXISTS", KEYS[3])) for link in others]
        reply_of(pause)
        answered.update(reply in (0, 1) or reply.startswith("BUSY") for reply in map(reply_of, asked * 2))
        for _ in range(2):
            kill_until_answered(first, runs)
            reply_of(runs)
    return answered


def all_lcores_wanted(open_client):
    """What clients are told whose commands need all lcores, while a script of one lcore runs."""
    first, runner, *links = open_links(open_client, 14)
    first.config_set("busy-reply-threshold", 20)
    runs = begin(runner, ("EVAL", "while true do end", 1, KEYS[0]))
    wait_until_busy(first)
    told = set()
    for _ in range(ROUNDS):
        told.update(replies_of_all(links, [("MGET", *SPREAD), ("FLUSHALL",), ("SUBSCRIBE", "news")] * 100))
    return told, say(first, "SCRIPT KILL"), reply_of(runs), first.mget(SPREAD)


def behind_a_long_one(open_client):
    """Whether scripts that come at the same time as an endless one are answered before it is killed."""
    first, runner, *links = open_links(open_client, 14)
    first.config_set("busy-reply-threshold", 1000)  # far more than the pause below takes
    body = "for _, key in ipairs(ARGV) do redis.call('get', key) end while KEYS[1] == 'long' do end return 1"
    say(first, ["EVAL", body, 1, "short", *SPREAD])  # from now on it runs inside a barrier
    pause = begin(first, ("EVAL", "for _ = 1, 2000000 do end", 2, *SPREAD[:2]))  # so that they arrive in one turn
    asked = [begin(link, ("EVAL", body, 1, "short", *SPREAD)) for link in links[:6]]
    runs = begin(runner, ("EVAL", body, 1, "long", *SPREAD))
    asked += [begin(link, ("EVAL", body, 1, "short", *SPREAD)) for link in links[6:]]
    reply_of(pause)
    wait_until_busy(first)
    answered = [reply == 1 or reply.startswith("BUSY") for reply in map(reply_of, asked)]
    return answered, say(first, "SCRIPT KILL"), reply_of(runs)


def half_done(open_client):
    """What readers find of a script that has written, and then has to wait for one that is killed."""
    first, runner, writer, *links = open_links(open_client, 9)
    first.config_set("busy-reply-threshold", 30)
    body = "redis.call('set', KEYS[1], 'half') for _, key in ipairs(ARGV) do redis.call('get', key) end redis.call('set', KEYS[1], 'whole')"
    found, key = set(), SPREAD[0]
    first.set(key, "whole")
    for turn in range(ROUNDS):
        runs = begin(runner, ("EVAL", "while true do end", 1, SPREAD[1 + turn % 3]))
        writes = begin(writer, ("EVAL", f"{body} -- {turn}", 1, key, *SPREAD))
        wait_until_busy(first)
        found.update(replies_of_all(links, [("GET", key)] * READS, lambda: say(first, "SCRIPT KILL")))
        reply_of(runs)
        reply_of(writes)
    return b"half" in found


@pytest.mark.asan
@pytest.mark.shapes("three")
@pytest.mark.parametrize("story", [talk, early_pipeline, early_batches, beside_a_long_one, all_lcores_wanted, behind_a_long_one, half_done])
def test_clients_beside_a_busy_script_are_answered_as_by_redis_server(story, tmp_path):
    server = RedisServer(str(tmp_path))
    with server:
        wanted = story(lambda **options: redis.Redis(port=server.port, **options))
    with Node() as lab:
        got = story(lab.redis)
        check(got == wanted, f"redis-server: {wanted}\nPollis: {got}")

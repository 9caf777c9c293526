"""While a script runs for too long, redis-server answers WATCH and what ends it; so does a node, whichever lcore has the client."""
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

from lab import Lab, RedisServer, check, say

KEYS = [f"{{a}}:{n}" for n in range(8)]  # of the lcore that is busy
SECONDS = 10  # far less than the script would take


def talk(open_client):
    """What connections are told while a script of key:0 runs, and afterwards."""
    first = open_client()
    first.execute_command("CONFIG", "SET", "busy-reply-threshold", 100)
    runs = threading.Thread(target=lambda: say(open_client(socket_timeout=30), ["EVAL", "while true do end", "1", KEYS[0]]))
    runs.start()
    until = time.monotonic() + SECONDS
    while "BUSY" not in str(say(first, f"GET {KEYS[0]}")):
        check(time.monotonic() < until, "nobody is told that a script runs")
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


def main():
    with tempfile.TemporaryDirectory() as folder, Lab() as lab, RedisServer(folder) as stock:
        port = stock.connection_pool.connection_kwargs["port"]
        wanted, got = talk(lambda **options: redis.Redis(port=port, **options)), talk(lab.redis)
        check(got == wanted, f"redis-server: {wanted}\nPollis: {got}")
        wanted, got = early_pipeline(lambda **options: redis.Redis(port=port, **options)), early_pipeline(lab.redis)
        check(got == wanted, f"a pipeline, redis-server: {wanted}\nPollis: {got}")
    print(f"{len(KEYS)} connections watched keys while a script ran")


if __name__ == "__main__":
    main()

"""Scripts move money between accounts in several slots, whose keys they have not declared. No script fails, and MGET always finds all of it."""
import random
import threading
import time

import pytest

from lab import Node, became, check, drawn_from

ACCOUNTS, EACH, SECONDS, CLIENTS = 4, 1000, 6, 6
TEXT_SECONDS = 0.1  # then there is a new one
MOVE = """local from, to, n = 'account:' .. ARGV[1], 'account:' .. ARGV[2], tonumber(ARGV[3])
redis.call('decrby', from, n)
return redis.call('incrby', to, n)"""
# Its own key alone, until all clients at once need another slot in the middle of its run.
MOVE_LATER = """if ARGV[4] == 'early' then return redis.call('get', KEYS[1]) end
redis.call('decrby', KEYS[1], ARGV[3])
for _ = 1, 100000 do end -- others begin meanwhile
return redis.call('incrby', 'account:' .. ARGV[2], ARGV[3])"""


def move(lab, seed, stop, told):
    client, draw = lab.redis(), random.Random(seed)
    while not stop.is_set():
        turn = time.monotonic() / TEXT_SECONDS
        text, when = f"{draw.choice((MOVE, MOVE_LATER))} -- {int(turn)}", "early" if turn % 1 < 0.6 else "late"
        source, target = draw.sample(range(ACCOUNTS), 2)
        try:
            client.eval(text, 1, f"account:{source}", source, target, draw.randrange(1, 30), when)
            told["moves"] += 1
        except Exception as error:  # pylint: disable=broad-exception-caught
            told[str(error)] = 1


def look(lab, stop, told):
    client, names = lab.redis(), [f"account:{n}" for n in range(ACCOUNTS)]
    while not stop.is_set():
        found = sum(map(int, client.mget(names)))
        told["looks"] += 1
        if found != ACCOUNTS * EACH:
            told["wrong"] = found


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two", "three")
def test_scripts_with_undeclared_keys_are_atomic():
    with Node() as lab:
        lab.redis().mset({f"account:{n}": EACH for n in range(ACCOUNTS)})
        told, stop = {"moves": 0, "looks": 0}, threading.Event()
        threads = [threading.Thread(target=move, args=(lab, drawn_from() * 100 + n, stop, told)) for n in range(CLIENTS)]
        threads += [threading.Thread(target=look, args=(lab, stop, told)) for _ in range(2)]
        for thread in threads:
            thread.start()
        time.sleep(SECONDS)
        became(lambda: len(told) > 2 or min(told["moves"], told["looks"]) > 100, 60)  # a busy machine needs longer
        stop.set()
        for thread in threads:
            thread.join()
        check(set(told) == {"moves", "looks"} and told["moves"] > 100 and told["looks"] > 100, f"{told}")
    print(f"{told['moves']} moves by scripts, {told['looks']} looks that found all the money")

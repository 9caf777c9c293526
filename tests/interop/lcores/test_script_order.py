"""Scripts move money between accounts in several slots, whose keys they have not declared. No script fails, and MGET always finds all of it."""
import random
import time

import pytest

from lab import Node, became, check, drawn_from
from lab.background import Repeating, running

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


def mover(client, seed, told):
    draw = random.Random(seed)

    def move():
        turn = time.monotonic() / TEXT_SECONDS
        text, when = f"{draw.choice((MOVE, MOVE_LATER))} -- {int(turn)}", "early" if turn % 1 < 0.6 else "late"
        source, target = draw.sample(range(ACCOUNTS), 2)
        client.eval(text, 1, f"account:{source}", source, target, draw.randrange(1, 30), when)
        told["moves"] += 1
    return Repeating(move)


def looker(client, told):
    names = [f"account:{n}" for n in range(ACCOUNTS)]

    def look():
        found = sum(map(int, client.mget(names)))
        check(found == ACCOUNTS * EACH, f"MGET finds {found} of {ACCOUNTS * EACH}")
        told["looks"] += 1
    return Repeating(look)


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two", "three")
def test_scripts_with_undeclared_keys_are_atomic():
    with Node() as lab:
        lab.redis().mset({f"account:{n}": EACH for n in range(ACCOUNTS)})
        told = {"moves": 0, "looks": 0}
        clients = [mover(lab.redis(), drawn_from() * 100 + n, told) for n in range(CLIENTS)]
        clients += [looker(lab.redis(), told) for _ in range(2)]
        with running(*clients) as failed:
            time.sleep(SECONDS)
            became(lambda: failed() or min(told.values()) > 100, 60)  # a busy machine needs longer
        check(told["moves"] > 100 and told["looks"] > 100, f"{told}")
    print(f"{told['moves']} moves by scripts, {told['looks']} looks that found all the money")

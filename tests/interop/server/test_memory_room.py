"""A maxmemory beyond what EAL has: with a policy old keys go when memory runs out, and writes go on."""
import pytest
import redis

from lab import Node, check

VALUE = b"x" * 1000
BATCH, BATCHES = 1000, 300  # three times what fits
REFUSED_MAX = 1000          # those that find the end of the memory


@pytest.mark.core
def test_keys_are_evicted_when_memory_ends_below_maxmemory():
    with Node("--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru", memory=256) as lab:
        r = lab.redis()
        refused = last = 0
        for batch in range(BATCHES):
            pipe = r.pipeline(transaction=False)
            for i in range(BATCH):
                pipe.set(f"key:{batch}:{i}", VALUE)
            last = sum(isinstance(reply, redis.ResponseError) for reply in pipe.execute(raise_on_error=False))
            refused += last
        evicted = r.info("stats")["evicted_keys"]
        check(evicted > BATCH * BATCHES // 3, f"evicted_keys {evicted}, {refused} writes refused")
        check(refused <= REFUSED_MAX and last == 0, f"{refused} writes were refused, {last} of the last {BATCH}")
    print(f"memory ran out below maxmemory: {evicted} keys evicted, {refused} of {BATCH * BATCHES} writes refused")

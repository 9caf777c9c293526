"""gaps.py HOST PORT KEY: does what gaps.js does, with the default options of redis-py."""
import contextlib
import sys
import time

from redis.cluster import RedisCluster
from redis.exceptions import RedisClusterException, RedisError

PAUSE_S = 0.002

cluster = RedisCluster(sys.argv[1], int(sys.argv[2]))
while True:
    with contextlib.suppress(RedisError, RedisClusterException):
        cluster.incr(sys.argv[3])
        print(time.monotonic(), flush=True)
    time.sleep(PAUSE_S)

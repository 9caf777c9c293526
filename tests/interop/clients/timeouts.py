"""timeouts.py KEY HOST:PORT...: does what timeouts.js does, with redis-py."""
import contextlib
import sys
import time

from redis.backoff import ConstantBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError
from redis.retry import Retry

PAUSE_S = 0.002

nodes = [ClusterNode(host, int(port)) for host, port in (address.split(":") for address in sys.argv[2:])]
cluster = RedisCluster(startup_nodes=nodes, socket_timeout=0.2, socket_connect_timeout=0.2,
                       retry=Retry(ConstantBackoff(0.02), 10))
while True:
    with contextlib.suppress(RedisError, RedisClusterException):
        cluster.incr(sys.argv[1])
        print(time.monotonic(), flush=True)
    time.sleep(PAUSE_S)

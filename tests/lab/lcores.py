"""Connections to particular data lcores."""
import contextlib

import redis

from lab.node import NODE_IP
from lab.resp import Connection
from lab.settings import PORT

ANSWER_S = 60
ATTEMPTS_PER_LCORE = 40


def one_connection_to_each_lcore(admin: redis.Redis,
                                 connections: contextlib.ExitStack) -> list[Connection]:
    """The lcore follows from the client's port, and the client's ID from the lcore."""
    count = admin.info("dpdk")["data_lcores"]
    found: dict[int, Connection] = {}
    for _ in range(ATTEMPTS_PER_LCORE * count):
        connection = connections.enter_context(Connection((NODE_IP, PORT), ANSWER_S))
        found.setdefault((connection.call("CLIENT", "ID") - 1) % count, connection)
        if len(found) == count:
            return [found[lcore] for lcore in range(count)]
    raise AssertionError(f"only {len(found)} lcores get connections")

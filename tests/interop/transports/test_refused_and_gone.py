"""Peers that reset their connections before the node has refused them, as health checks do."""
import contextlib
import socket
import struct

import pytest

from lab import NODE_IP, PORT, Connection, Node, fields, wait_until

CLIENTS, ROUNDS, PEERS = 12, 3, 30
REASONS = {"protected": ("protected-mode", "yes"), "full": ("maxclients", CLIENTS)}


def check_health():
    with socket.create_connection((NODE_IP, PORT), 20) as peer:
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


@pytest.mark.shapes("three")
@pytest.mark.parametrize("reason", REASONS)
def test_each_connection_is_released_once(reason):
    """An lcore that waits for a slot keeps its stack running, so it learns of a connection and of
    its end at once."""
    with Node(memory=512), contextlib.ExitStack() as stack:
        def connect(count):
            return [stack.enter_context(Connection((NODE_IP, PORT), 20)) for _ in range(count)]

        clients = connect(CLIENTS)
        assert all(client.call("PING") == b"PONG" for client in clients)
        admin = clients[0]
        admin.call("CONFIG", "SET", *REASONS[reason])
        for _ in range(ROUNDS):
            for client in clients:
                client.send(["EVAL", "for i = 1, 3e6 do end return 1", 1, "key"])
            for _ in range(PEERS):
                check_health()
            assert [client.receive() for client in clients] == [1] * CLIENTS
        admin.call("CONFIG", "SET", "protected-mode", "no", "maxclients", 1000)
        assert len({client.call("CLIENT", "ID") for client in connect(PEERS)}) == PEERS
        wait_until(lambda: fields(admin.call("INFO"))["connected_clients"] == str(CLIENTS + PEERS),
                   "only these clients are left")

"""MIGRATE writes only with the login and in the database that it names.

Stock servers write all the same, so the expectation is the command's own reply: after an error, both
sides are as they were.
"""
import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Connection, Node, RedisServer, Refusal


@pytest.fixture
def pair(tmp_path):
    """Yields a client of the node, one of its target, and a function that moves the key k."""
    with Node(), Connection((NODE_IP, PORT), 30) as source, \
            RedisServer(str(tmp_path), "--databases", "2", "--protected-mode", "no",
                        "--bind", "127.0.0.1", KERNEL_IP) as target:
        def migrate(db, *options):
            source.call("SET", "k", "ours")
            target.set("k", "theirs")
            port = target.connection_pool.connection_kwargs["port"]
            return source.call("MIGRATE", KERNEL_IP, port, "k", db, 20000, "REPLACE", *options)
        yield source, target, migrate


def test_migrate_writes_nothing_without_its_own_database_and_login(pair):
    source, target, migrate = pair

    def is_refused(error, *arguments):
        with pytest.raises(Refusal, match=error):
            migrate(*arguments)
        assert (source.call("GET", "k"), target.get("k")) == (b"ours", b"theirs")

    def moves(*arguments):
        assert migrate(*arguments) == b"OK"
        assert (source.call("GET", "k"), target.get("k")) == (None, b"ours")

    for _ in "new connection", "used connection":
        is_refused("DB index is out of range", 9)
        is_refused("WRONGPASS", 0, "AUTH2", "nobody", "secret")
        moves(0)

    target.execute_command("ACL SETUSER mover on >secret ~* +@all")
    target.execute_command("ACL SETUSER default -restore")
    for _ in range(2):
        moves(0, "AUTH2", "mover", "secret")
        is_refused("NOPERM", 0)
        is_refused("WRONGPASS", 0, "AUTH2", "mover", "wrong")
        is_refused("NOPERM", 0)
    connections = target.info("stats")["total_connections_received"]
    moves(0, "AUTH2", "mover", "secret")
    assert target.info("stats")["total_connections_received"] == connections

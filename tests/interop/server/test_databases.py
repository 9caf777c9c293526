"""Several databases in files, replication, MIGRATE and blocking commands, with a stock server as
the other side."""
import shutil

import pytest

from lab import KERNEL_IP, Connection, Node, RedisServer, check, wait_until

pytestmark = pytest.mark.shapes("three")

DATABASES = (0, 1, 9, 15)
REACHABLE = ("--bind", "127.0.0.1", KERNEL_IP, "--protected-mode", "no",
             "--repl-diskless-sync-delay", "0")


@pytest.fixture(name="node")
def fixture_node():
    with Node("--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0") as node:
        yield node


def address_of(client):
    options = client.connection_pool.connection_kwargs
    return options["host"], options["port"]


def connect(client, database):
    connection = Connection(address_of(client))
    connection.call("SELECT", database)
    return connection


def digest(client):
    return client.execute_command("DEBUG", "DIGEST")


def write(client, tag):
    """Writes to all DATABASES at once, on one connection each."""
    connections = {database: connect(client, database) for database in DATABASES}
    for database, connection in connections.items():
        connection.send(*[command for i in range(50) for command in (
            ("SET", f"{tag}:{i}", database, "EX", 10000), ("RPUSH", f"list:{i}", tag, database),
            ("COPY", f"list:{i}", f"copy:{database}:{i}", "DB", 2, "REPLACE"))])
    for connection in connections.values():
        for _ in range(150):
            connection.receive()
        connection.call("MOVE", f"{tag}:7", 3)
        connection.call("EVAL", "redis.call('incr', 'n') redis.call('select', 4) "
                        "redis.call('incr', 'n')", 0)
        connection.close()
    client.swapdb(1, 9)


def check_follows(replica, primary, primary_address):
    write(primary, "in the snapshot")
    replica.execute_command("REPLICAOF", *primary_address)
    wait_until(lambda: replica.info()["master_link_status"] == "up", "the replica has synced")
    write(primary, "in the stream")
    wait_until(lambda: digest(replica) == digest(primary), "the replica has the same keys")
    check(primary.info()["sync_full"] == 1, "the replica needed a second full sync")
    replica.execute_command("REPLICAOF", "NO", "ONE")


def test_replication_in_both_directions(node, tmp_path):
    with RedisServer(str(tmp_path), *REACHABLE) as stock:
        ours = node.redis()
        check_follows(stock, ours, address_of(ours))
        ours.flushall()
        check_follows(ours, stock, (KERNEL_IP, address_of(stock)[1]))


def test_a_saved_file_is_loaded_by_the_node_and_by_stock(node, tmp_path):
    write(node.redis(), "saved")
    node.redis().save()
    saved, sizes = digest(node.redis()), sizes_of(node.redis())
    shutil.copy(f"{node.folder}/dump.rdb", tmp_path)
    node.kill()
    node.start()
    with RedisServer(str(tmp_path)) as stock:
        for client in (stock, node.redis()):
            wait_until(lambda client=client: not client.info()["loading"], "the file is loaded")
            check((digest(client), sizes_of(client)) == (saved, sizes), "the keys have changed")


def sizes_of(client):
    return {name: (row["keys"], row["expires"]) for name, row in client.info("keyspace").items()}


def test_migrate_goes_from_the_selected_database_to_the_named_one(node, tmp_path):
    with RedisServer(str(tmp_path), *REACHABLE) as stock, connect(node.redis(), 9) as source:
        node.redis().set("k", "zero")
        source.call("SET", "k", "nine")
        source.call("MIGRATE", KERNEL_IP, address_of(stock)[1], "k", 5, 5000)
        check(sizes_of(node.redis()) == {"db0": (1, 0)}, "the key has left database 9 only")
        with connect(stock, 5) as target:
            check(target.call("GET", "k") == b"nine", "the key is in database 5")


@pytest.mark.parametrize("command", [("SWAPDB", 0, 9), ("MOVE", "list", 9),
                                     ("COPY", "list", "list", "DB", 9)], ids=lambda c: c[0])
def test_a_blocked_client_is_served_from_its_own_database(node, command):
    client = node.redis()
    with connect(client, 9) as blocked:
        blocked.send(("BLPOP", "list", 0))
        wait_until(lambda: client.info()["blocked_clients"] == 1, "BLPOP blocks")
        client.rpush("list", "first")
        check(client.llen("list") == 1, "BLPOP took an element of database 0")
        client.execute_command(*command)
        check(blocked.receive() == [b"list", b"first"], "BLPOP is served")


def test_a_select_in_a_transaction_outlasts_it(node):
    for command in (("PING",), ("FLUSHDB",), ("KEYS", "*"), ("SWAPDB", 1, 2), ("INFO", "server"),
                    ("CONFIG", "SET", "timeout", 0), ("EVAL", "return redis.call('keys', '*')", 0)):
        with connect(node.redis(), 3) as client:
            for words in (("MULTI",), ("SELECT", 9), command, ("EXEC",), ("SET", "k", "v")):
                client.call(*words)
        sizes = sizes_of(node.redis())
        check(sizes == {"db9": (1, 0)}, f"after {command}: {sizes}")


def follow(replica, address):
    replica.execute_command("REPLICAOF", *address)
    wait_until(lambda: replica.info()["master_link_status"] == "up", "the replica has synced")


@pytest.mark.parametrize("source", ["full sync", "file"])
def test_a_new_primary_selects_a_database_before_its_first_write(node, tmp_path, source):
    """After a full sync, stock's snapshots name database 0 although its older replicas are in 9."""
    for name in ("old", "other"):
        (tmp_path / name).mkdir()
    quiet = ("--repl-ping-replica-period", "3600")
    with RedisServer(str(tmp_path / "old"), *REACHABLE, *quiet) as old, \
            RedisServer(str(tmp_path / "other"), *REACHABLE) as other:
        ours, old_address = node.redis(), (KERNEL_IP, address_of(old)[1])
        follow(other, old_address)
        with connect(old, 9) as client:
            client.call("SET", "nine", 9)
        wait_until(lambda: "db9" in sizes_of(other), "the write arrives")
        for _ in range(2):
            ours.execute_command("REPLICAOF", "NO", "ONE")
            follow(ours, old_address)
        if source == "file":
            wait_until(lambda: not old.info()["rdb_bgsave_in_progress"], "the last sync has ended")
            old.save()
            node.kill()
            shutil.copy(tmp_path / "old" / "dump.rdb", node.folder)
            node.start()
            ours = node.redis()
            wait_until(lambda: not ours.info()["loading"], "the file is loaded")
        ours.execute_command("REPLICAOF", "NO", "ONE")
        follow(other, address_of(ours))
        check(ours.info()["sync_full"] == 0, "the replica has not continued its stream")
        ours.set("zero", 0)
        wait_until(lambda: sum(n for n, _ in sizes_of(other).values()) == 2, "the write arrives")
        check(sizes_of(other) == {"db0": (1, 0), "db9": (1, 0)}, lambda: f"{sizes_of(other)}")

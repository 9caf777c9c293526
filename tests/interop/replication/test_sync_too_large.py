"""A replica keeps its keys if its primary's do not fit (app/doc/operate/sizing.md, "The overdraft")."""
import pytest

from lab import KERNEL_IP, Node, RedisServer, wait_until

STEP = 20000
OPEN = ("--bind", "*", "--protected-mode", "no", "--repl-diskless-sync-delay", "0")
LONG = pytest.mark.long
SHAPES = [
    pytest.param("'SET', i, string.rep('v', 4100)", id="strings just above a size class"),
    pytest.param("'SET', i, 1, 'EX', 100000", id="small strings with a TTL", marks=LONG),
    pytest.param("'HSET', i, 'f', 1", id="small hashes", marks=LONG),
    pytest.param("'RPUSH', i % 100, i * 1000003, i * 1000003, i * 1000003, i * 1000003", id="lists of numbers", marks=LONG),
    pytest.param("'ZADD', i % 100, i, i", id="large sorted sets", marks=LONG),
    pytest.param("'XADD', i % 100, '*', 'field', string.rep(i, 10)", id="streams", marks=LONG),
]


def write(client, command, first, end):
    for at in range(first, end, STEP):
        client.eval(f"for i = {at}, {min(at + STEP, end) - 1} do redis.call({command}) end", 0)


def outcome(replica):
    info = replica.info("replication")
    return "synced" if info["master_link_status"] == "up" else info.get("master_link_end_no_memory") and "refused"


@pytest.mark.parametrize("command", SHAPES)
def test_a_dataset_that_is_a_little_too_large_leaves_the_old_keys(tmp_path, command):
    """The replica first shows how much memory a part of the dataset takes there."""
    with Node("--memory-overdraft", "4mb", "--maxclients", "64", "--rx-mbufs", "4096", memory=128) as node, \
            (server := RedisServer(str(tmp_path), *OPEN)) as primary:
        replica = node.redis(socket_timeout=60)

        def sync(count):
            write(primary, command, counts[-1], count)
            counts.append(count)
            replica.set("old", 1)
            replica.replicaof(KERNEL_IP, server.port)
            result = wait_until(lambda: outcome(replica), "the sync ends", 120)
            replica.replicaof("NO", "ONE")
            return result, replica.info("memory")["used_memory_dataset"]

        counts, room = [0], replica.info("memory")["mem_capacity"] + (4 << 20)
        _, used = sync(5000)
        while used < room // 4:
            _, used = sync(2 * counts[-1])
        fitting = counts[-1] * room // used
        assert sync(int(0.75 * fitting))[0] == "synced"
        assert (sync(int(1.05 * fitting))[0], replica.get("old")) == ("refused", b"1")


@pytest.mark.asan
@pytest.mark.parametrize("version", ("redis-8.8", "valkey-9.1"))
def test_the_estimate_leaves_nothing_behind(tmp_path, version):
    """It builds the beginning of each large value, and stops in the middle."""
    with Node(memory=256) as node, (server := RedisServer(str(tmp_path), *OPEN, version=version)) as primary:
        for command in ("'RPUSH', 'list', i", "'SADD', 'set', i", "'ZADD', 'zset', i, i", "'HSET', 'hash', i, i",
                        "'HEXPIRE', 'hash', 100000 + i, 'FIELDS', 1, i", "'XADD', 'stream', i + 1, 'f', 1"):
            write(primary, command, 0, 20000 if "XADD" not in command else 2000)
        primary.xgroup_create("stream", "group", 0)
        primary.xreadgroup("group", "consumer", {"stream": ">"})
        replica = node.redis()
        replica.set("old", 1)
        before = replica.info("memory")["used_memory_dataset"]
        replica.replicaof(KERNEL_IP, server.port)
        assert wait_until(lambda: outcome(replica), "the sync ends") == "synced"
        assert (replica.hlen("hash"), replica.xpending("stream", "group")["pending"]) == (20000, 2000)
        replica.replicaof("NO", "ONE")
        replica.flushall()
        wait_until(lambda: replica.info("memory")["used_memory_dataset"] < before + 16384, "all memory is free again")

"""A nodes.conf as templates write it, without its last newline."""
from lab import Node, RedisServer, fields, say

ID = "a" * 40
TEXT = f"{ID} :0@0 myself,master - 0 0 3 connected 0-16383\nvars currentEpoch 25 lastVoteEpoch 24"


def identity(client):
    return say(client, "CLUSTER MYID"), fields(say(client, "CLUSTER INFO"))["cluster_current_epoch"]


def test_it_is_read_as_valkey_reads_it(tmp_path):
    cluster = ("--cluster-enabled", "yes", "--cluster-port", "16379")
    (tmp_path / "nodes.conf").write_text(TEXT)
    with RedisServer(str(tmp_path), *cluster, version="valkey-9.1") as stock:
        expected = identity(stock)
    (tmp_path / "nodes.conf").write_text(TEXT)
    with Node("--dir", str(tmp_path), *cluster, memory=512) as node:
        assert identity(node.redis()) == expected == (ID.encode(), "25")

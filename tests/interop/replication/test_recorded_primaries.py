"""What Redis 8.12 and Valkey 9.2 have sent (tests/golden/record_primary.py) is applied, or refused by name and with its key."""
import json
import pathlib

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, ROOT, Connection, Node, wait_until
from lab.fake_primary import PRIMARY_PORT, Primary, rdb
from lab.imports import POLLIS, PlayedSource, Site
from lab.resp import fields, request
from lab.stock import DEBIAN

FOLDER = pathlib.Path(ROOT, "tests/golden/primaries")
REDIS, VALKEY = FOLDER / "redis-8.12.2", FOLDER / "valkey-9.2.2"
OPTIONS = ("--enable-debug-command", "yes", "--rdb-version-check", "strict")
REFUSED = [  # the recording, what the node says of the write, and what it says of the file
    (REDIS / "refused-member-ttl", "TTLs of set members", "type 34 (set with member TTLs)"),
    (REDIS / "refused-member-ttl-large", "TTLs of set members", "type 35 (set with member TTLs)"),
    (REDIS / "refused-bless", "keys that are exempt from eviction", "opcode 241 (BLESS NO-EVICT)"),
    (REDIS / "refused-bitmap", "compressed bitmaps", "type 33 (compressed bitmap)"),
    (VALKEY / "refused-path-hash", "path hashes", "type 23 (path hash)"),
    (REDIS / "refused-zmove", "moves between sorted sets", None),
]


def check_replies(folder):
    with Connection((NODE_IP, PORT)) as node:
        for words, reply in json.loads((folder / "replies.json").read_text()):
            assert repr(node.call(*words)) == reply, words


def replication(node, field):
    return fields(node.call("INFO", "replication")).get(field, "")


@pytest.mark.parametrize("folder", (REDIS, VALKEY), ids=lambda folder: folder.name)
def test_a_sync_and_a_file_of_commands_give_the_primarys_keys(folder, tmp_path):
    with Node(*OPTIONS, "--dir", str(tmp_path), memory=256) as node:
        primary, client = Primary(), node.redis()
        client.execute_command("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole((folder / "sync.rdb").read_bytes())
        primary.acknowledged(1000)
        primary.link.sendall((folder / "stream.resp").read_bytes())
        wait_until(lambda: client.exists("end"), "the stream is applied")
        assert client.info("stats")["unexpected_error_replies"] == 0
        check_replies(folder)
        node.kill()
        (tmp_path / "appendonly.aof").write_bytes((folder / "commands.aof").read_bytes())
        node.options += ["--appendonly", "yes"]
        node.start()
        check_replies(folder)


@pytest.mark.parametrize("recording, feature, value", REFUSED, ids=[row[0].name for row in REFUSED])
def test_what_is_not_supported_is_named_with_its_key(recording, feature, value):
    key = 'key "tags" in database 0'
    with Node(*OPTIONS, memory=256) as node, Connection((NODE_IP, PORT)) as client:
        primary = Primary()
        client.call("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
        primary.asked()
        primary.whole(rdb(b"REDIS0010"))
        primary.acknowledged(1000)
        primary.link.sendall(request(["SET", "begin", 1]) + recording.with_suffix(".resp").read_bytes())
        failure = wait_until(lambda: replication(client, "master_last_failed_command"), "the write is refused")
        assert failure.endswith(f"Pollis does not support {feature} ({key})") and not client.call("EXISTS", "end")
        wait_until(lambda: failure in node.log(), "the refusal is logged")
        assert primary.asked() == ("?", -1)
        primary.whole(recording.with_suffix(".rdb").read_bytes())
        if value is None:  # the result is an ordinary value
            primary.acknowledged(1000)
            assert client.call("ZRANGE", "other", 0, -1) == [b"a"]
        else:
            wait_until(lambda: f"{value}, {key}" in replication(client, "master_link_error"), "the file is refused")


def test_an_import_keeps_a_pending_entry_that_was_deleted():
    """A slot migration of Valkey sends the commands of a rewrite."""
    commands = (VALKEY / "commands.aof").read_bytes().split(b"\r\n*")
    of_jobs = b"".join(b"*" + command + b"\r\n" for command in commands if b"\r\njobs\r\n" in command)
    pending = next(reply for words, reply in json.loads((VALKEY / "replies.json").read_text()) if words[:2] == ["XPENDING", "jobs"])
    with Site([DEBIAN], [POLLIS, POLLIS], options=["--cluster-node-timeout", "60000"]) as site:
        (owner,), (target, replica) = site.shards
        slot = site.lab.ask(owner, "CLUSTER", "KEYSLOT", "{b}")
        with PlayedSource(site, owner, target, slot, slot) as source:
            source.socket.sendall(of_jobs.replace(b"$4\r\njobs", b"$3\r\n{b}").replace(b"\r\n\r\n", b"\r\n"))
            source.pause()
            source.grant()
            site.wait(lambda: site.owner(replica, slot) == target, "the slot has moved")
        for who in (target, replica):
            with Connection(site.lab.address(who)) as node:
                node.call("READONLY")
                site.wait(lambda node=node: repr(node.call("XPENDING", "{b}", "g")) == pending, f"{who} has all pending entries")

"""Each way in which a primary can fail its replica ends the link, is counted under its own name in
INFO, and is followed by another attempt. The test plays the primary."""
import functools
import os
import socket
import shutil
import tempfile

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Node, check, run, wait_until
from lab.fake_primary import HISTORY, MARK, PRIMARY_PORT, Primary, rdb, string, text

FULL = f"+FULLRESYNC {HISTORY} 1000\r\n".encode()
GOOD = rdb(b"REDIS0010", string(b"key", b"value"))
LARGE = rdb(b"REDIS0010", string(b"key", b"v" * 20000))
SET_TYPE, MODULE_TYPE, LIBRARY, SELECT = b"\x02", b"\x07", b"\xf5", b"\xfe"  # rdb.h of Redis


def sized(payload):
    return FULL + b"$%d\r\n" % len(payload) + payload


ANSWERS_TO_PSYNC = {
    "master_link_end_psync_refused": b"-LOADING Redis is loading the dataset in memory\r\n",
    "master_link_end_long_line": b"+" + b"x" * 70000,
    "master_link_end_auth_needed": b"-NOAUTH Authentication required.\r\n",
    "master_link_end_no_history": b"+FULLRESYNC short 1\r\n",
    "master_link_end_other_history": b"+CONTINUE\r\n",
    "master_link_end_snapshot_failed": FULL + b"-ERR BGSAVE failed, replication can't continue\r\n",
    "master_link_end_no_snapshot": FULL + b"+OK\r\n",
    "master_link_end_wrong_mark": FULL + f"$EOF:{MARK}\r\n".encode() + GOOD + b"e" * 40,
    "master_link_end_bad_snapshot": sized(b"this is not an RDB file"),
    "master_link_end_bad_value": sized(rdb(b"REDIS0010", SET_TYPE + text(b"set") + b"\x02" + text(b"twice") * 2)),
    "master_link_end_other_type": sized(rdb(b"REDIS0010", MODULE_TYPE + text(b"key") + b"\x01\x00")),
    "master_link_end_other_database": sized(rdb(b"REDIS0010", SELECT + b"\x10", string(b"key", b"value"))),
    "master_link_end_bad_library": sized(rdb(b"REDIS0010", LIBRARY + text(b"#!lua name=x\nnot Lua"))),
}
STREAMS = {
    "master_link_end_bad_stream": b"*1\r\n$x\r\n",
    "master_link_end_unknown_command": b"*1\r\n$4\r\nNOPE\r\n",
    "master_link_end_write_refused": b"*4\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n$4\r\nNOPE\r\n",
    "master_link_end_select": b"*2\r\n$6\r\nSELECT\r\n$2\r\n16\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n",
}
# These need a node that is short of resources, a disk that loses data, or an argument of 4 GB. Nothing here may count as one.
# tests/sim/node/lcores_primary.c causes them.
NOT_CAUSED = ("master_link_end_no_mbuf", "master_link_end_no_memory", "master_link_end_long_command", "master_link_end_read_failed",
              "master_link_end_no_address")  # tests/twin/story_primary_names.py causes this one
NOT_CAUSED += ("master_link_end_unreachable",)  # test_unreachable_primary.py causes this one
# These need sync-replication. tests/unit/app/data/repl/test_promise.c causes them.
NOT_CAUSED += ("master_link_end_unconfirmed", "master_link_end_not_in_mode", "master_link_end_other_node", "master_link_end_old_epoch",
               "master_link_end_primary_behind",
               "master_link_end_eligibility")


class Link:
    def __init__(self, client):
        self.client, self.primary, self.seen = client, Primary(), set()

    def counted(self, name, count):
        info = functools.partial(self.client.info, "replication")
        wait_until(lambda: info()[name] >= count, lambda: f"{name} reaches {count}: {info()}", 15,
                   every=0.02)

    def ends(self, name):
        self.counted(name, 1)
        self.seen.add(name)

    def accept(self):
        self.primary.link, _ = self.primary.listener.accept()
        self.primary.buffer = b""

    def answers(self, name, answer):
        self.primary.asked()
        self.primary.link.sendall(answer)
        self.ends(name)
        self.hang_up()

    def hang_up(self):
        """A link that is merely closed ends the replica's backoff."""
        before = self.client.info("replication")["master_link_end_closed"]
        self.primary.asked()
        self.primary.link.close()
        self.counted("master_link_end_closed", before + 1)
        self.seen.add("master_link_end_closed")

    def synced(self):
        self.primary.asked()
        self.primary.whole(GOOD)
        self.primary.acknowledged(1000)


def handshake(link):
    link.accept()
    link.primary.link.sendall(b"-DENIED Redis is running in protected mode\r\n")
    link.ends("master_link_end_ping_refused")
    link.client.config_set("masterauth", "secret")
    link.accept()
    for answer in (b"+PONG\r\n", b"-WRONGPASS invalid username-password pair\r\n"):
        link.primary.words()
        link.primary.link.sendall(answer)
    link.ends("master_link_end_auth_refused")


def streams(link):
    for name, stream in STREAMS.items():
        link.synced()
        link.primary.link.sendall(stream)
        link.ends(name)
        link.hang_up()
    link.synced()
    link.client.execute_command("CLIENT", "KILL", "TYPE", "master")
    link.ends("master_link_end_killed")
    link.synced()
    link.client.config_set("repl-timeout", 1)
    link.ends("master_link_end_silent")
    link.client.config_set("repl-timeout", 60)


def files(link, folder):
    """A replica that has keys writes the snapshot to a file first."""
    link.answers("master_link_end_short_snapshot", FULL + f"$EOF:{MARK}\r\n".encode() + LARGE[:100] + MARK.encode())
    run("mount", "-t", "tmpfs", "-o", "size=4k", "none", folder)
    try:
        link.client.config_set("dir", folder)  # like Redis, the node is still in the covered folder
        link.answers("master_link_end_disk_full", sized(LARGE))
    finally:
        run("umount", "-l", folder)
    link.client.config_set("dir", folder)
    shutil.rmtree(folder)
    link.answers("master_link_end_write_failed", sized(GOOD))
    check(link.client.get("key") == b"value", "the old keys stay")


def no_answer(link):
    """The kernel drops SYNs while the queue of a listener is full."""
    address = (KERNEL_IP, PRIMARY_PORT + 1)
    with socket.create_server(address, backlog=0), socket.create_connection(address):
        link.client.execute_command("REPLICAOF", *address)
        link.ends("master_link_end_no_answer")


def full_syncs(client):
    """As a primary, the node counts why a replica cannot continue."""
    client.execute_command("REPLICAOF", "NO", "ONE")
    client.set("it", "leads")
    info = client.info("replication")
    cases = {"sync_full_anew": "? -1", "sync_full_other_history": f"{'e' * 40} 1", "sync_full_no_backlog": f"{info['master_replid']} 999999"}
    for name, words in cases.items():
        with socket.create_connection((NODE_IP, PORT), timeout=10) as replica:
            replica.sendall(f"PSYNC {words}\r\n".encode())
            answer = replica.makefile("rb")
            while (line := answer.readline()) == b"\n":
                pass
            check(line.startswith(b"+FULLRESYNC"), f"PSYNC {words}: {line}")
        check(client.info("replication")[name] == 1, name)


@pytest.mark.all_drivers  # the node must see a later mount
def test_each_end_of_the_link_is_counted_under_its_own_name():
    with tempfile.TemporaryDirectory() as home:
        folder = os.path.join(home, "dir")
        os.mkdir(folder)
        with Node("--dir", folder, "--enable-protected-configs", "yes", "--save", "",
                  "--replicaof", f"{KERNEL_IP} {PRIMARY_PORT}") as lab:
            link = Link(lab.redis())
            handshake(link)
            for name, answer in ANSWERS_TO_PSYNC.items():
                link.answers(name, answer)
            streams(link)
            files(link, folder)
            no_answer(link)
            counts = {name: count for name, count in link.client.info("replication").items() if name.startswith("master_link_end_")}
            del counts["master_link_end_closed"]  # also attempts before the test listened
            expected = dict.fromkeys(link.seen - {"master_link_end_closed"}, 1) | dict.fromkeys(NOT_CAUSED, 0)
            check(counts == expected, f"each is counted once: {set(counts.items()) ^ set(expected.items())}")
            full_syncs(link.client)
    print(f"link ends: {len(link.seen)} reasons, each under its own name")

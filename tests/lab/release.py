"""Builds of releases, and the files that they have stored.

scripts/lab add-release records them from a release's own build, in tests/golden/releases/COMMIT.
"""
from __future__ import annotations

import contextlib
import fcntl
import pathlib
import shutil
import subprocess
from collections.abc import Iterator, Sequence

from lab.expect import check, wait_until
from lab.needs import Missing, require
from lab.node import NODE_IP, Node
from lab.resp import Connection, Down, Refusal
from lab.settings import CACHE, PORT, ROOT

RELEASES = pathlib.Path(ROOT, "tests/golden/releases")
LAST = "ae027e9f"  # 0.5.0, from which a rolling upgrade starts
IN_2100_MS = 4102444800000
WRITES = (
    "SET string text", "SET number 12345", f"SET mortal text PXAT {IN_2100_MS}", "RPUSH list a b 3",
    "HSET hash f 1 g two", "SADD set a", "ZADD zset 1.5 a -2 b", "PFADD hll a b c",
    "SETBIT bits 100000 1", "XADD stream 1-1 f v", "XGROUP CREATE stream group 0",
    "XREADGROUP GROUP group reader STREAMS stream >", "HSET timed f 1",
    f"HPEXPIREAT timed {IN_2100_MS} FIELDS 1 f", "ACL SETUSER shop on >secret ~shop:* +@read")
READS = (
    "DBSIZE", "GET string", "GET number", "PEXPIRETIME mortal", "LRANGE list 0 -1", "HMGET hash f g",
    "SMEMBERS set", "ZRANGE zset 0 -1 WITHSCORES", "PFCOUNT hll", "BITPOS bits 1",
    "XRANGE stream - +", "XPENDING stream group", "HPEXPIRETIME timed FIELDS 1 f", "CLUSTER MYID",
    "ACL DRYRUN shop GET shop:1", "AUTH shop secret")


class NodeOf(Node):
    """A node from any build."""

    def __init__(self, build: str, *options: str) -> None:
        super().__init__(*options)
        self.build = build

    def command(self) -> list[str]:
        return [f"{self.build}/app/pollis", *super().command()[1:]]


@contextlib.contextmanager
def client_of(build: str, *options: str) -> Iterator[Connection | None]:
    """Yields None if this build refuses to start with the options."""
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(NodeOf(build, *options))
        except AssertionError as error:
            if "ended at start" not in str(error):
                raise
            print("this build refuses", *options)
            yield None
            return
        yield stack.enter_context(Connection((NODE_IP, PORT), 20))


def build_commit(commit: str, tree: str) -> str:
    """Checks the commit out into tree, and returns the folder of its build."""
    build = f"{tree}/build/release"
    for command in (["git", "clone", "-q", "--shared", "--no-checkout", ROOT, tree],
                    ["git", "-C", tree, "checkout", "-q", commit],
                    ["meson", "setup", build, tree, "-Dbuildtype=plain", "-Dwhole=false",
                     "-Dtests=false"],
                    ["ninja", "-C", build, "app/pollis"]):
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        check(done.returncode == 0, f"{command[0]} failed:\n{(done.stdout + done.stderr)[-2000:]}")
    return build


def node_build(commit: str) -> str:
    """Returns a build with the node of a release. It is made once, and kept in the cache."""
    tree = pathlib.Path(CACHE, "releases", commit)
    tree.parent.mkdir(parents=True, exist_ok=True)
    with open(tree.with_suffix(".lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (tree / "build/release/app/pollis").exists():
            require("git", "meson", "ninja")
            if subprocess.run(["git", "-C", ROOT, "cat-file", "-e", commit], check=False,
                              stderr=subprocess.DEVNULL).returncode != 0:
                raise Missing(f"commit {commit} not found: run the tests in a full clone")
            shutil.rmtree(tree, ignore_errors=True)
            build_commit(commit, str(tree))
    return str(tree / "build/release")


def reply_to(client: Connection, line: str) -> object:
    """None stands for an error."""
    try:
        return client.call(*line.split())
    except Refusal:
        return None


def storage_options(folder: pathlib.Path, extras: Sequence[str]) -> list[str]:
    choices = {"appendonlydir": ["--appendonly", "yes"], "users.acl": ["--aclfile", "users.acl"]}
    return ["--dir", str(folder), "--cluster-enabled", "yes",
            *(word for name in extras for word in choices[name])]


def await_service(client: Connection) -> None:
    wait_until(lambda: client.call("EXISTS", "string") in (0, 1), "the node serves its slots",
               tolerate=(Refusal,))


def answers(client: Connection) -> dict[str, str]:
    await_service(client)
    replies = {line: reply_to(client, line) for line in READS}
    return {line: repr(reply) for line, reply in replies.items() if reply is not None}


def store_files(build: str, folder: pathlib.Path) -> dict[str, str]:
    """Lets the build write every kind of file that it has, and returns its answers to READS."""
    for extras in (("appendonlydir", "users.acl"), ()):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        if extras:
            (folder / "users.acl").touch()
        with client_of(build, *storage_options(folder, extras)) as client:
            if client is None:
                continue
            client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            await_service(client)
            for line in (*WRITES, "ACL SAVE"):
                reply_to(client, line)
            client.call("SAVE")
            with Connection((NODE_IP, PORT), 20) as reader:
                found = answers(reader)
            with contextlib.suppress(Down):
                client.call("SHUTDOWN", "NOSAVE")
            return found
    raise AssertionError(f"{build} does not start in cluster mode")

"""What a release promises: the names that programs use, and the files that it has stored.

scripts/lab add-release records both from a release's own build, in tests/golden/releases/COMMIT.
"""
from __future__ import annotations

import contextlib
import fcntl
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence

from lab.expect import check, wait_until
from lab.needs import Missing, require
from lab.node import KERNEL_IP, NODE_IP, Node
from lab.resp import Connection, Down, Refusal, fields
from lab.settings import CACHE, PORT, ROOT

RELEASES = pathlib.Path(ROOT, "tests/golden/releases")
V0_4_0 = "8b6c63b5"  # the last release, from which a rolling upgrade starts
PROGRAMS = ("app/pollis", "app/bench/pollis-bench")
MODES = ((), ("--cluster-enabled", "yes"), ("--replicaof", KERNEL_IP, "1"), ("--appendonly", "yes"),
         ("--cluster-enabled", "yes", "--sync-replication", "yes"))
FIELDS_OF_TRAFFIC = re.compile(r"(cmdstat|errorstat|latency_percentiles_usec)_")
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*")
FIELD_ROW = re.compile(r'INFO_[A-Z]+\(\s*"(\w+)"')
FIELD_FORMAT = re.compile(r'(?:"|\\n)([a-z][a-z0-9]*_\w+):%|[":,]([a-z][a-z0-9_]*)=%')
PARSED_OPTION = re.compile(r'(?:add_argument\(|\t\{|(?:cmp|find_word)\([^"]*)"--([a-z][\w-]*)"'
                           r'|\{"([a-z][\w-]*)", +\w+, +NULL')  # the latter is a row for getopt_long()
DIRECTIVE_ROW = re.compile(r'\bDIRECTIVE\(\s*"([\w-]+)"')
ALIAS_LIST = re.compile(r'\bALIAS\(([^)]*)\)')
IGNORED_ROW = re.compile(r'\{"([\w-]+)",\s*NULL\s*\}')  # a text instead of NULL refuses the name
FILE_KEYWORD = re.compile(r'strcasecmp\((?:name|line(?:\.|->)words), "([\w-]+)"\) == 0')
PARSERS = {  # the sources that read a program's options, if the program is not its own source
    "app/pollis": ("app/main.c", "app/**/launch.c", "app/**/config_load.c"),
    "app/bench/pollis-bench": ("app/bench/options.c",),
    "scripts/bench-growth": ("tests/bench/growth.py",),
    "scripts/sim": ("tests/sim/cluster/main.c",),
    "scripts/sim node": ("tests/sim/node/main.c", "tests/sim/node/lossless/main.c"),
    "scripts/test": ("scripts/lib/tiers.py",),
}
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


def build_commit(commit: str, tree: str, programs: Sequence[str]) -> str:
    """Checks the commit out into tree, and returns the folder of its build."""
    build = f"{tree}/build/release"
    for command in (["git", "clone", "-q", "--shared", "--no-checkout", ROOT, tree],
                    ["git", "-C", tree, "checkout", "-q", commit],
                    ["meson", "setup", build, tree, "-Dbuildtype=plain", "-Dwhole=false",
                     "-Dtests=false"],
                    ["ninja", "-C", build, *programs]):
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
            build_commit(commit, str(tree), ["app/pollis"])
    return str(tree / "build/release")


def reply_to(client: Connection, line: str) -> object:
    """None stands for an error."""
    try:
        return client.call(*line.split())
    except Refusal:
        return None


# ---- names ----

def names_in(client: Connection) -> set[str]:
    reply_to(client, "SET key value")  # for the section keyspace
    names = {f"config {name.decode()}" for name in client.call("CONFIG", "GET", "*")[::2]}
    names |= {f"command {name.decode()}" for name in client.call("COMMAND", "LIST")}
    for kind, line in (("info", "INFO everything"), ("info", "INFO dpdk"),
                       ("cluster-info", "CLUSTER INFO")):
        text = reply_to(client, line)
        for name, value in fields(text if isinstance(text, bytes) else "").items():
            if not FIELDS_OF_TRAFFIC.match(name):
                names.add(f"{kind} {name}")
                names |= {f"{kind} {name} {part}" for part in re.findall(r"(?:^|,)(\w+)=", value)}
    return names


def names_of_node(build: str) -> set[str]:
    """Commands, directives and INFO fields, in every mode that the build has."""
    names: set[str] = set()
    for options in MODES:
        with client_of(build, *options) as client:
            names |= names_in(client) if client else set()
    return names


def options_of(program: pathlib.Path) -> set[str]:
    """Those in the usage and the option lines of --help, and those that a shell script parses."""
    done = subprocess.run([program, "--help"], capture_output=True, text=True, check=False,
                          timeout=60, stdin=subprocess.DEVNULL)
    usage = r"^usage:.*(?:\n {6,}\S.*)*"
    option_line = r"^ {1,4}(?:-\w(?: \S+)?, )?--[\w-]+(?:(?: \S+)?, --[\w-]+)*"
    listed = re.findall(f"{usage}|{option_line}", done.stdout + done.stderr, re.MULTILINE)
    found = set(OPTION.findall("\n".join(listed)))
    if re.match(rb"#!.*sh\b", source := program.read_bytes()):
        labels = re.findall(r"^\t*([-\w\"'*| ]+)\)", source.decode(), re.MULTILINE)
        parsed = set(OPTION.findall("\n".join(labels)))
        if re.search(rb'\bexec .*"\$@"', source):  # another program parses the rest
            parsed |= found
        found |= {f"{option} parsed" for option in parsed}
    return found


def scripts_of(tree: str) -> dict[str, pathlib.Path]:
    return {f"scripts/{path.name}": path for path in sorted(pathlib.Path(tree, "scripts").iterdir())
            if path.is_file() and os.access(path, os.X_OK)}


def interpreters(tree: str) -> str:
    """A line for each script: its name, and the command in its first line."""
    return "".join(f"{name} {path.read_text().splitlines()[0].removeprefix('#!')}\n"
                   for name, path in scripts_of(tree).items())


def names_of_programs(tree: str, build: str) -> set[str]:
    """The scripts and programs, each with its options."""
    programs = scripts_of(tree) | {name: pathlib.Path(build, name) for name in PROGRAMS}
    return {f"program {name} {option}".strip() for name, path in programs.items()
            for option in ("", *options_of(path))}


def directives_in_sources(root: pathlib.Path) -> set[str]:
    """Includes the hidden ones, the ignored ones, and those that only a file can have.

    A tree without a folder config has only directives that CONFIG GET shows.
    """
    table, parsers = ("".join(path.read_text() for name in names for path in root.glob(f"app/**/config/{name}"))
                      for names in (("config_table.c",), ("config.c", "config_text.c")))
    aliases = re.findall(r'"([\w-]+)"', "".join(ALIAS_LIST.findall(table)))
    return {*DIRECTIVE_ROW.findall(table), *aliases, *IGNORED_ROW.findall(table),
            *FILE_KEYWORD.findall(parsers)}


def names_in_sources(tree: str) -> set[str]:
    """What a fresh node or a help text may not show: directives, INFO fields of passing states,
    and the options and words that the programs really parse."""
    root = pathlib.Path(tree)
    names = {f"source config {name}" for name in directives_in_sources(root)}
    for path in root.glob("app/**/*.c"):
        if "\\r\\n" in (text := path.read_text()):
            names |= {f"source field {field or part}" for field, part in FIELD_FORMAT.findall(text)}
        names |= {f"source field {field}" for field in FIELD_ROW.findall(text)}
    for program, sources in PARSERS.items():
        text = "".join(path.read_text() for source in sources for path in root.glob(source))
        names |= {f"source {program} --{literal or row}"
                  for literal, row in PARSED_OPTION.findall(text)}
    for path in filter(pathlib.Path.is_file, root.glob("scripts/*")):
        if re.match(r"#!.*sh\b", text := path.read_text()):
            commands = re.findall(r"^([a-z][a-z| -]*)\)", text, re.MULTILINE)
            names |= {f"source scripts/{path.name} {word}" for word in re.findall(r"[\w-]+", " ".join(commands))}
    return names


def with_sources(seen: set[str], tree: str) -> set[str]:
    """Adds names_in_sources(), without the fields and directives that a running node has shown."""
    shown = {f"source field {name.split()[-1]}" for name in seen if name.split()[0].endswith("info")}
    shown |= {f"source {name}" for name in seen if name.startswith("config ")}
    return seen | (names_in_sources(tree) - shown)


# ---- files ----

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

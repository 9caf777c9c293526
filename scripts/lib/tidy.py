#!/usr/bin/python3
"""tidy - checks the project rules that compilers do not enforce.

usage: scripts/lib/tidy.py [--list] [--only CHECK] [--self-test]

Prints one line per finding, "file:line: problem, fix", and exits 1 if there is any. --self-test
plants at least one violation of every check in a temporary tree and fails unless each is found.
"""
from __future__ import annotations

import argparse
import ast
import graphlib
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent

FILE_LINES_MAX = 1000
COMMENT_COLUMNS_MAX = 100
PROSE_COLUMNS_MAX = 100
FUNCTION_LINES_MAX = 70  # of Python and of test cases; .clang-tidy has the other limits for C
SUBJECT_MAX = 60
COMMITS_LOOKED_AT = 20

# A file includes only from its own group and from those before it.
GROUPS = ("proto/", "cluster/", "app/db/", "app/sys/", "app/net/", "app/data/", "app/node/")
# The finer rules of who may include whom. A folder may always include itself, but not what has a row of its own below it.
# A star stands for the files of a folder without those below it.
BASE = ("proto/base/",)
PROTO = ("proto/",)
PURE = ("cluster/", "app/db/store/", "app/db/config/", "app/db/acl/", "app/db/script/")
DB = ("app/db/store/", "app/db/config/", "app/db/exec/", "app/db/cmd/")
SYS = ("app/sys/memory/", "app/sys/threads/*", "app/sys/process/")  # without mail and the barrier
IPC = ("app/sys/threads/ipc/",)
CLIENTS = ("app/net/tcp/", "app/net/resp/")
INCLUDES = {
    "proto/base/": (),
    "proto/inet/": BASE,
    "proto/resp/": BASE,
    "proto/bus/": BASE + ("proto/inet/",),
    "proto/rdb/": BASE,
    "proto/tls/": BASE,
    "proto/aof/": BASE + ("proto/resp/",),
    "cluster/": PROTO,

    "app/db/store/": PROTO + ("cluster/",),
    "app/db/config/": PROTO + ("app/db/store/",),
    "app/db/acl/": PROTO + ("app/db/store/", "app/db/config/"),
    "app/db/script/": PROTO + ("app/db/store/",),
    "app/db/exec/": PROTO + PURE,
    "app/db/cmd/": PROTO + PURE + ("app/db/exec/",),
    "app/db/cmd/values/": PROTO + PURE + ("app/db/exec/", "app/db/cmd/*"),
    "app/db/cmd/clients/": PROTO + PURE + ("app/db/exec/", "app/db/cmd/*"),
    "app/db/cmd/scripts/": PROTO + PURE + ("app/db/exec/", "app/db/cmd/*"),
    "app/db/cmd/admin/": PROTO + PURE + ("app/db/exec/", "app/db/cmd/*", "app/db/cmd/values/", "app/db/cmd/scripts/"),

    "app/sys/memory/": PROTO + ("app/db/store/",),
    "app/sys/threads/": PROTO + ("app/db/store/", "app/db/config/"),
    "app/sys/threads/ipc/": PROTO + ("app/db/store/allocator.h", "app/sys/threads/*"),
    "app/sys/process/": PROTO + ("app/db/store/", "app/db/config/", "app/sys/memory/", "app/sys/threads/*"),
    "app/sys/start/": PROTO + ("app/db/store/", "app/db/config/", "app/db/acl/", "app/sys/memory/", "app/sys/threads/*", "app/sys/process/"),

    "app/net/port/": PROTO + ("app/db/config/choices.h",) + SYS,
    "app/net/tcp/": PROTO + ("app/db/store/",),
    "app/net/tls/": PROTO + ("app/db/store/allocator.h", "app/db/config/tls_values.h") + SYS + ("app/net/tcp/",),
    "app/net/kernel/": PROTO + ("app/db/store/allocator.h", "app/sys/threads/ipc/notes.h") + SYS + ("app/net/tcp/",),
    "app/net/resp/": PROTO + DB + IPC + ("app/sys/threads/resolver.h", "app/net/tcp/"),

    "app/data/stream/": PROTO + ("cluster/", "app/db/store/", "app/sys/threads/", "app/sys/memory/reservation.h"),
    "app/data/persist/": PROTO + DB + ("app/sys/", "app/data/stream/reply_fences.h"),
    "app/data/repl/": PROTO + ("cluster/",) + DB + ("app/sys/",) + CLIENTS + ("app/data/stream/", "app/data/persist/"),
    "app/data/migration/": PROTO + ("cluster/",) + DB + ("app/sys/",) + CLIENTS + ("app/data/stream/", "app/data/persist/", "app/data/repl/"),

    "app/node/requests/": PROTO + DB + IPC + ("app/sys/threads/resolver.h",) + CLIENTS + ("app/data/",),
    "app/node/cluster/": PROTO + ("cluster/",) + DB + SYS + ("app/sys/start/config_users.h", "app/net/tcp/", "app/net/kernel/tcp_socket.h", "app/data/stream/"),
    "app/node/sentinel/": PROTO + ("cluster/",) + DB + ("app/net/tcp/", "app/node/cluster/"),
    "app/node/wire/": PROTO + ("app/sys/threads/", "app/net/port/", "app/net/tcp/"),
    "app/node/service_address/": PROTO + ("cluster/",) + DB + ("app/sys/", "app/net/", "app/node/cluster/", "app/node/wire/"),
    "app/node/loop/": PROTO + ("cluster/",) + DB + ("app/sys/", "app/net/", "app/data/", "app/node/requests/", "app/node/cluster/",
                                                    "app/node/sentinel/", "app/node/service_address/", "app/node/wire/"),
    "app/node/keeper/": PROTO + ("cluster/address/", "app/db/exec/", "app/sys/", "app/net/", "app/data/", "app/node/cluster/",
                                 "app/node/service_address/", "app/node/loop/"),

    "app/bench/": PROTO + ("app/db/store/",) + SYS + ("app/sys/start/eal.h", "app/net/port/", "app/net/tcp/", "app/net/tls/"),
    "app/main.c": PROTO + ("cluster/", "app/"),
    "tests/": PROTO + ("cluster/", "app/", "tests/"),
}
WITHOUT_DPDK = PROTO + ("cluster/", "app/db/")
# Headers that only these folders may include, directly or through another header.
PRIVATE = {
    "cluster/slots/internal.h": ("cluster/slots/",),
    "app/db/exec/server_internal.h": ("app/db/exec/", "app/db/cmd/", "tests/"),
    "app/db/cmd/command.h": ("app/db/exec/", "app/db/cmd/", "tests/"),
}

CLOCK = "the clock is an argument: take now_us or now_ms"
CHANCE = "chance is an argument: take struct prng *"
HEAP = "memory is an argument: a fixed pool or the allocator table"
OUTPUT = "no I/O here: return a value, the caller acts"
FORMAT = "write digits with proto/base/number.h; nothing of the printf family here"
UNSAFE = "bounds are not checked or errors not seen: use memcpy with a length, number_parse"
# (folders, words called as functions, remedy)
BANNED_CALLS = [
    (WITHOUT_DPDK, "clock_gettime gettimeofday time localtime gmtime", CLOCK),
    (WITHOUT_DPDK, "rand random srand drand48 getrandom", CHANCE),
    (WITHOUT_DPDK, "malloc calloc realloc free strdup asprintf alloca", HEAP),
    (("app/net/tcp/", "app/node/wire/", "app/node/loop/", "app/node/keeper/", "app/node/service_address/", "app/sys/threads/ipc/", "app/net/resp/", "app/data/",
      "app/node/requests/", "app/net/tls/tls.c", "app/net/tls/records.c", "app/net/kernel/"),
     "malloc calloc realloc free strdup asprintf alloca",
     "the packet path does not touch the libc heap: rte_malloc at start, pools later"),
    (WITHOUT_DPDK,
     "printf fprintf puts fputs putchar perror fopen fread fwrite open read write close socket send recv", OUTPUT),
    (("proto/", "cluster/"), "snprintf sprintf vsnprintf vsprintf sscanf", FORMAT),
    (("app/net/tcp/", "app/node/loop/data.c", "app/node/requests/", "app/net/resp/client.c"),
     "printf fprintf puts perror pthread_mutex_lock pthread_mutex_unlock usleep nanosleep rte_panic rte_exit",
     "the packet path neither logs, locks, sleeps nor exits: count it"),
    (("app/net/tcp/conn.c", "app/net/tcp/stack_", "app/net/tcp/neighbour.c", "app/net/tcp/pressure.c", "app/net/resp/", "app/node/requests/"),
     "rte_malloc rte_zmalloc rte_malloc_socket rte_zmalloc_socket rte_realloc rte_free", "all lcores share the lock of EAL's heap: use the lcore's allocator"),
    (("",), "strcpy strcat sprintf vsprintf gets atoi atol atof strtok alloca", UNSAFE),
]
BANNED_PATTERNS = [
    (("proto/", "cluster/"), r"\(\s*(?:const\s+)?struct\s+\w+\s*\*\s*\)",
     "bytes cast to a struct: read them through proto/base/bytes.h"),
    (("proto/", "cluster/"), r"\bmemcpy\s*\(.*\bsizeof\s*\(?\s*struct\b",
     "memcpy of a whole struct to or from the wire: encode field by field"),
    (("proto/", "cluster/", "app/", "tests/"), r"\btypedef\s+(?:struct|enum|union)\b", "typedef of a struct or enum: write its name out"),
    (("proto/", "cluster/", "app/", "tests/"), r"\b(?:volatile)\b(?!\s*\()", "volatile orders nothing: use <stdatomic.h>"),
    (("app/",), r"[!=]=\s*&?cmd_\w+|\bcmd_\w+\s*[!=]=", "a handler is compared: ask the command's row (app/db/exec/table/command_row.h), or give it a trait"),
]
# Calls that are what the file is for.
HOMES = {
    "proto/base/assert.c": {"write"},
    "app/db/store/allocator.c": {"malloc", "realloc", "free"},
    "app/db/config/config.c": {"calloc", "realloc", "free"},  # it is read before there is any other memory
    # The append-only file: at start, at the end, and on its helper threads.
    **{f"app/data/persist/aof/{name}.c": {"malloc", "calloc", "realloc", "free"}
       for name in ("aof", "aof_folder", "aof_load", "aof_writer")},
    "app/data/persist/start_files.c": {"free"},  # a manifest, before the lcores run
}
# Static data of functions that can change, and why it cannot be an owner's.
STATICS = {
    "app/db/cmd/commands.c": "table once",  # filled once, and shared by all servers
    "app/sys/start/eal.c": "at",  # a signal's handler has no owner
    "app/sys/threads/crash.c": "state thread",  # likewise
    "app/sys/process/keeper.c": "place",  # likewise
    "proto/base/assert.c": "report",  # nor has a failed assertion
    "app/node/loop/telemetry.c": "shared",  # DPDK's telemetry passes no owner to what it calls
    "app/node/loop/data.c": "lcore",  # one for each thread: an allocator's check is not told which lcore calls
    "app/sys/threads/clock.c": "ticks_per_us measured t",  # the processor's rate; each thread's view of its TSC
    "app/sys/threads/folder.c": "state",  # it stands for the process's working folder
    "app/sys/threads/log.c": "state",  # a process has one log
    "app/sys/threads/resolver.c": "state",  # its threads cannot be interrupted, so they outlive any owner
    "app/sys/threads/thread.c": "cores",  # the affinity that the process had before EAL changed it
    "app/sys/threads/tsan.c": "ops lock",  # stands for DPDK's own globals, under ThreadSanitizer only
    "app/net/tls/cipher.c": "manager once pool",  # intel-ipsec-mb's table of functions; the memory of all keys
    "app/net/tls/memory.c": "spares",  # one for each thread: OpenSSL passes no owner to its allocator
    "app/net/tls/session.c": "method once",  # OpenSSL's table of our BIO functions outlives all sessions
    "app/db/exec/execute.c": "bin",  # written by each thread, read by nobody
    "app/db/script/lua_strings.c": "hints",  # one for each thread: not every Lua state has an interpreter
}
NAMED_IN_TESTS = {  # enum: (header, words that tests may write instead, with {} for the lowercase rest)
    "packet_kind": ("proto/inet/packet.h", "PACKET_DROP_", "drop_{}"),
    "tcp_drop": ("proto/inet/tcp.h", "TCP_DROP_", "drop_tcp_{}"),
    "icmp_kind": ("proto/inet/icmp.h", "ICMP_", "icmp_{}"),
    "resp_status": ("proto/resp/parser.h", "RESP_", None),
    "reply_status": ("proto/resp/reply.h", "REPLY_", None),
    "primary_line": ("proto/resp/primary_line.h", "PRIMARY_", None),
    "bus_status": ("proto/bus/codec.h", "BUS_", None),
    "ballot": ("cluster/election/ballot.h", "BALLOT_", None),
    "election_refusal": ("cluster/election/election.h", "ELECTION_", None),
    "quick_end": ("cluster/detection/quick.h", "QUICK_", None),
    "detector_refusal": ("cluster/detection/detector.h", "DETECTOR_", None),
    "vote_ignored": ("cluster/election/election.h", "VOTE_", None),
    "manual_refusal": ("cluster/election/manual.h", "MANUAL_", None),
    "mfstart_refusal": ("cluster/election/manual.h", "MFSTART_", None),
    "health_reason": ("cluster/detection/health.h", "HEALTH_", None),
    "meet_result": ("cluster/membership/handshake.h", "MEET_", None),
    "fail_refusal": ("cluster/detection/failure.h", "FAIL_", None),
    "update_refusal": ("cluster/slots/slots.h", "UPDATE_", None),
    "replicate_refusal": ("cluster/membership/role.h", "REPLICATE_", None),
    "migrate_refusal": ("cluster/membership/migrate.h", "MIGRATE_", None),
    "forget_refusal": ("cluster/membership/forget.h", "FORGET_", None),
    "reset_refusal": ("cluster/membership/forget.h", "RESET_", None),
    "set_epoch_refusal": ("cluster/core/epoch.h", "SET_EPOCH_", None),
    "message_refusal": ("cluster/core/step.h", "MESSAGE_", None),
    "request_refusal": ("cluster/commands/request_refusal.h", "REQUEST_", None),
    "manifest_status": ("proto/aof/manifest.h", "MANIFEST_", None),
    "rdb_event": ("proto/rdb/reader.h", "RDB_", None),
    "packed_status": ("proto/rdb/packed.h", "PACKED_", None),
    "rdb_dump_status": ("proto/rdb/dump.h", "DUMP_", None),
    "port_refusal": ("app/net/port/port_plan.h", "PORT_", None),
    "bus_end": ("app/node/cluster/bus.h", "BUS_END_", "bus_end_{}"),
    "refusal": ("app/db/exec/admit/refusal.h", "REFUSAL_", None),
    "redirect": ("app/db/exec/admit/refusal.h", "REDIRECT_", None),
    "client_end": ("app/net/resp/client.h", "CLIENT_END_", "client_end_{}"),
    "record_status": ("proto/tls/record.h", "RECORD_", None),
    "tls_failure": ("app/net/tls/session.h", "TLS_FAILED_", "tls_failed_{}"),
    "replica_cut": ("app/data/repl/primary/replicas.h", "CUT_", "replica_cut_{}"),
    "rdb_keys_refusal": ("app/data/persist/rdb/rdb_keys.h", "RDB_KEYS_", None),
    "stream_refusal": ("app/data/repl/replica/stream_refusal.h", "STREAM_", None),
    "psync_answer": ("app/data/repl/primary/psync.h", "PSYNC_", None),
    "sync_end": ("app/data/repl/replica/sync_end.h", "SYNC_END_", "master_link_end_{}"),
    "transfer_end": ("app/db/cmd/values/transfer.h", "TRANSFER_", None),
    "config_result": ("app/db/config/config.h", "CONFIG_", None),
    "nodes_file_status": ("cluster/formats/nodes_file.h", "NODES_FILE_", None),
    "rdb_value_status": ("app/db/cmd/values/rdb_value.h", "RDB_VALUE_", None),
    "first_line_result": ("app/db/script/first_line.h", "FIRST_LINE_", None),
    "hll_result": ("app/db/cmd/values/hll.h", "HLL_", None),
    "rss_result": ("app/net/port/rss.h", "RSS_", None),
    "put_result": ("app/db/store/collection.h", "PUT_", None),
    "key_result": ("app/db/store/keyspace.h", "KEY_", None),
    "cookie_verdict": ("proto/inet/cookie.h", "COOKIE_", None),
    "profile_result": ("app/net/port/profile.h", "PROFILE_", None),
}
ABSOLUTE_PATH = re.compile(r"""(?:^|[\s=(]|(?<![\w}])["'`])/([A-Za-z][\w.-]+)/[\w.-]""")
# Every Linux machine has these, or none has. /pollis is the root of the telemetry commands.
SYSTEM_FOLDERS = {"bin", "dev", "etc", "lib", "mnt", "modules", "no-such-folder", "nonexistent",
                  "opt", "pollis", "proc", "run", "sbin", "sys", "tmp", "usr", "var"}
TOP_LEVEL = {"app", "cluster", "drivers-config", "proto", "scripts", "tests",
             "LICENSE", "README.md", "meson.build", "meson_options.txt"}  # and dot files


class Finding:
    def __init__(self, check: str, path: str, line: int, what: str) -> None:
        self.check, self.path, self.line, self.what = check, str(path), line, what

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.what}"


class Source:
    """One C file: its text, and the same without comments and literals (line for line)."""

    def __init__(self, path: str, text: str) -> None:
        self.path, self.text = path, text
        self.lines = text.split("\n")
        self.bare = blank(text)


def blank(text: str) -> str:
    """Comments and the insides of literals become spaces; line breaks stay."""
    pattern = r'//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\''

    def spaces(match: re.Match[str]) -> str:
        word = match.group()
        kept = word[0] if word[0] in "\"'" else " "
        inner = "\n".join(" " * len(line) for line in word[1:-1].split("\n"))
        return kept + inner + (word[-1] if kept != " " else " ")
    return re.sub(pattern, spaces, text, flags=re.S)


class Tree:
    def __init__(self, root: pathlib.Path, is_git: bool = True) -> None:
        self.root, self.is_git = root, is_git
        if is_git:
            listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=root, check=True,
                                    capture_output=True, text=True, timeout=60).stdout.split("\0")
        else:
            listed = [str(p.relative_to(root)) for p in root.rglob("*") if p.is_file()]
        self.paths = sorted(p for p in listed if p and (root / p).is_file())
        self.sources = [Source(p, self.read(p)) for p in self.paths if p.endswith((".c", ".h"))]

    def read(self, path: str) -> str:
        return (self.root / path).read_text(errors="replace")


def line_of(text: str, at: int) -> int:
    return text.count("\n", 0, at) + 1


def check_sizes(tree: Tree) -> Iterator[Finding]:
    for s in tree.sources:
        count = len(s.lines) - (s.lines[-1] == "")
        if count > FILE_LINES_MAX:
            yield Finding("sizes", s.path, count, f"{count} lines, at most {FILE_LINES_MAX}: split the file by concern")
        # clang-tidy is silent about functions that a macro of a system header defines.
        for case in re.finditer(r"^START_TEST\((\w+)\)\s*\{\n(.*?)^\}", s.bare, re.M | re.S):
            if (count := case.group(2).count("\n")) > FUNCTION_LINES_MAX:
                yield Finding("sizes", s.path, line_of(s.bare, case.start()),
                              f"{case.group(1)}: {count} lines, at most {FUNCTION_LINES_MAX}: split the case")


def check_comments(tree: Tree) -> Iterator[Finding]:
    """Lines that are wide for their comment; tables of values may be wider than any text."""
    for s in tree.sources:
        inside = False
        for number, (line, bare) in enumerate(zip(s.lines, s.bare.split("\n")), 1):
            commented = inside or "/*" in line
            if "/*" in line or "*/" in line:
                inside = line.rfind("/*") > line.rfind("*/")
            if commented and len(line.expandtabs(8)) > COMMENT_COLUMNS_MAX >= len(bare.rstrip().expandtabs(8)):
                yield Finding("comments", s.path, number, f"a comment beyond column {COMMENT_COLUMNS_MAX}: break it, or put it above its line")


def check_prose(tree: Tree) -> Iterator[Finding]:
    """Wide lines of .md files. Tables, code, and a line that is one word cannot be broken."""
    for p in tree.paths:
        if not p.endswith(".md"):
            continue
        fenced, indented, before = False, False, ""
        for number, line in enumerate(tree.read(p).split("\n"), 1):
            fenced ^= line.lstrip().startswith("```")
            # Indented code follows an empty line; other indented lines continue a list item.
            indented = line.startswith(("    ", "\t")) and (indented or not before)
            before = line
            if len(line) > PROSE_COLUMNS_MAX and not (fenced or indented or line.lstrip().startswith("|") or len(line.split()) == 1):
                yield Finding("prose", p, number, f"prose beyond column {PROSE_COLUMNS_MAX}: break the line")


def check_headers(tree: Tree) -> Iterator[Finding]:
    for s in tree.sources:
        if s.path.endswith(".h") and not re.search(r"^#pragma once$", s.text, re.M):
            yield Finding("headers", s.path, 1, "a header without #pragma once: add it below the opening comment")


def group_of(path: str) -> int:
    """The place in GROUPS. Programs and tests come after all groups."""
    return next((place for place, group in enumerate(GROUPS) if path.startswith(group)), len(GROUPS))


def owner_of(path: str) -> str | None:
    owners = [p for p in INCLUDES if path.startswith(p)]
    return max(owners, key=len) if owners else None


def may_include(owner: str, name: str) -> bool:
    if any(name.startswith(p) or p.endswith("*") and str(pathlib.PurePosixPath(name).parent) == p[:-2] for p in INCLUDES[owner]):
        return True
    return owner.endswith("/") and owner_of(name) == owner


def include_cycle() -> list[str]:
    """Returns a cycle of rows of INCLUDES that may include each other, or an empty list."""
    graph: dict[str, set[str]] = {}
    for owner, allowed in INCLUDES.items():
        named = {owner_of(prefix) or owner for prefix in allowed}
        below = {other for other in INCLUDES if other.startswith(allowed)}
        graph[owner] = (named | below) - {owner}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return list(reversed(error.args[1]))
    return []


def check_includes(tree: Tree) -> Iterator[Finding]:
    known = set(tree.paths)
    if cycle := include_cycle():
        yield Finding("includes", "scripts/lib/tidy.py", 1,
                      f"INCLUDES allows the cycle {' -> '.join(cycle)}: move what is shared down")
    for s in tree.sources:
        owner = owner_of(s.path)
        if owner is None:
            yield Finding("includes", s.path, 1, "its folder has no row in INCLUDES: add one")
        for number, line in enumerate(s.lines, 1):
            match = re.match(r'\s*#\s*include\s*([<"])([^">]+)[">]', line)
            if match is None:
                continue
            quoted, name = match.group(1) == '"', match.group(2)
            if name.startswith("netinet/"):
                yield Finding("includes", s.path, number, f"<{name}>: its names clash with ours: use proto/inet")
            elif name.startswith("rte_") and s.path.startswith(WITHOUT_DPDK):
                yield Finding("includes", s.path, number, f"<{name}>: this folder knows no DPDK: pass a value in")
            elif quoted and name not in known:
                yield Finding("includes", s.path, number, f'"{name}" is not a path from the root: write the whole path')
            elif quoted and group_of(name) > group_of(s.path):
                yield Finding("includes", s.path, number,
                              f'"{name}": {GROUPS[group_of(s.path)]} must not know a later group: move what is shared down, or pass a value')
            elif quoted and owner is not None and not may_include(owner, name):
                yield Finding("includes", s.path, number,
                              f'"{name}": {owner} must not know that: move what is shared down, or pass a value')


def check_private(tree: Tree) -> Iterator[Finding]:
    includes = {s.path: {match.group(1): line_of(s.text, match.start())
                         for match in re.finditer(r'^[ \t]*#\s*include\s*"([^"]+)"', s.text, re.M)}
                for s in tree.sources}
    for header, folders in PRIVATE.items():
        exposing = {header}
        while more := {p for p, names in includes.items() if exposing & names.keys()} - exposing:
            exposing |= more
        for path in sorted(p for p in exposing if not p.startswith(folders)):
            for name in sorted(exposing & includes[path].keys()):
                yield Finding("private", path, includes[path][name],
                              f'"{name}" exposes the private {header}: use a public header')


def check_calls(tree: Tree) -> Iterator[Finding]:
    for s in tree.sources:
        for folders, words, remedy in BANNED_CALLS:
            if not s.path.startswith(folders) or s.path.startswith("tests/"):
                continue
            homely = HOMES.get(s.path, set())
            for match in re.finditer(rf"(?<![\w.>])({'|'.join(words.split())})\s*\(", s.bare):
                word = match.group(1)
                if word not in homely:
                    yield Finding("calls", s.path, line_of(s.bare, match.start()), f"{word}(): {remedy}")
        for folders, pattern, remedy in BANNED_PATTERNS:
            if s.path.startswith(folders):
                for match in re.finditer(pattern, s.bare):
                    yield Finding("calls", s.path, line_of(s.bare, match.start()), remedy)


def can_change(declaration: str) -> bool:
    """A pointer is constant only if const follows its last star."""
    return "const" not in declaration.split("[")[0].split("*")[-1].split()


def check_globals(tree: Tree) -> Iterator[Finding]:
    """Static data that can change. clang-tidy says so too, of what it sees compiled at file scope."""
    for s in tree.sources:
        if s.path.startswith("tests/"):
            continue
        for inner in re.finditer(r"^[ \t]+static\s+(?!inline\b)([^()=;{]*?)(\w+)(?:\[[^\]]*\])*\s*[=;]", s.bare, re.M):
            if can_change(inner.group(1)) and inner.group(2) not in STATICS.get(s.path, "").split():
                yield Finding("globals", s.path, line_of(s.bare, inner.start()), "static data of a function that can change: give it an owner")
        text = re.sub(r"^[ \t]*#(?:[^\n]*\\\n)*[^\n]*", lambda m: re.sub(r"[^\n]", " ", m.group()), s.bare, flags=re.M)
        depth, start = 0, 0
        for mark in re.finditer("[{};]", text):
            at, c = mark.start(), mark.group()
            if c == "{" and depth == 0 or c == ";" and depth == 0:
                head = text[start:at]
                if c == ";" or head.rstrip().endswith("="):
                    match = re.match(r"\s*static\s+(?!inline)([^()]*)$", head.split("=")[0])
                    if match is not None and can_change(match.group(1)) and "thread_local" not in head:
                        yield Finding("globals", s.path, line_of(text, start + len(head) - len(head.lstrip())),
                                      "data at file scope that can change: put it into the struct of its owner")
            depth += {"{": 1, "}": -1}.get(c, 0)
            if c in ";}" and depth == 0:
                start = at + 1


def check_layout(tree: Tree) -> Iterator[Finding]:
    for name in sorted({p.split("/")[0] for p in tree.paths} - TOP_LEVEL):
        if not name.startswith(".") and (tree.is_git or not name.startswith("build")):
            yield Finding("layout", name, 1, "the top level is fixed: move this into a folder")


def check_reasons(tree: Tree) -> Iterator[Finding]:
    tests = "\n".join(tree.read(p) for p in tree.paths if p.startswith("tests/") and p.endswith((".c", ".h", ".py", ".pkt", ".inc")))
    words = set(re.findall(r"\w+", tests))
    sources = {s.path: s for s in tree.sources}
    for enum, (path, prefix, counter) in NAMED_IN_TESTS.items():
        if path not in sources:
            continue
        match = re.search(rf"enum\s+{enum}\s*(?::\s*\w+\s*)?\{{(.*?)\}}", sources[path].bare, re.S)
        if match is None:
            yield Finding("reasons", path, 1, f"enum {enum} is not here: correct NAMED_IN_TESTS in scripts/lib/tidy.py")
            continue
        for name in re.finditer(r"\b([A-Z][A-Z0-9_]+)\b(?=\s*(?:=[^,}]*)?(?:,|$|\s*\Z))", match.group(1)):
            value = name.group(1)
            spoken = {value}
            if counter is not None and value.startswith(prefix):
                spoken.add(counter.format(value[len(prefix):].lower()))
            if not value.endswith("_COUNT") and not spoken & words:
                yield Finding("reasons", path, line_of(sources[path].bare, match.start(1) + name.start()),
                              f"{value} is named by no test: write the case that provokes it")


def check_words(tree: Tree) -> Iterator[Finding]:
    for p in tree.paths:
        if not p.endswith((".c", ".h", ".py", ".md", ".build", ".sh", ".pkt")) and not p.startswith(("scripts/", "app/tools/", ".ci/")):
            continue
        if p in ("scripts/lib/tidy.py", "scripts/lib/tidy_selftest.py"):
            continue
        for number, line in enumerate(tree.read(p).split("\n"), 1):
            if re.search(r"\b(?:TODO|FIXME|XXX)\b(?!\s*\(?#\d+)", line):
                yield Finding("words", p, number, "TODO without an issue's number: do it, or write TODO #N")
            if any(top not in SYSTEM_FOLDERS for top in ABSOLUTE_PATH.findall(line)):
                yield Finding("words", p, number, "a path of one machine: write it relative to the root")


def check_python(tree: Tree) -> Iterator[Finding]:
    for p in tree.paths:
        text = tree.read(p) if p.endswith(".py") or p.startswith(("scripts/", "app/tools/")) else ""
        if p.endswith(".py") or re.match(r"#!\S*python", text):
            try:
                module = ast.parse(text)
            except SyntaxError as error:
                yield Finding("python", p, error.lineno or 1, f"does not parse: {error.msg}")
                continue
            for node in ast.walk(module):
                if isinstance(node, ast.FunctionDef) and (count := (node.end_lineno or 0) - node.lineno) > FUNCTION_LINES_MAX:
                    yield Finding("python", p, node.lineno, f"{node.name}: {count} lines, at most {FUNCTION_LINES_MAX}: take a part out")


def subject_fault(subject: str) -> str | None:
    if re.match(r"(?:Merge|Revert) ", subject):
        return None
    if len(subject) > SUBJECT_MAX:
        return f"{len(subject)} characters, at most {SUBJECT_MAX}"
    if not re.match(r"[a-z0-9_./-]+(?:, [a-z0-9_./-]+)*: (?:[^\sA-Z.]|[A-Z][A-Z0-9_])", subject):
        return 'not "area: lowercase imperative"'
    if subject.endswith("."):
        return "ends with a full stop"
    return None


def check_commits(tree: Tree) -> Iterator[Finding]:
    if not tree.is_git:
        return
    log = subprocess.run(["git", "log", f"-{COMMITS_LOOKED_AT}", "--format=%h %s"], cwd=tree.root, check=True,
                         capture_output=True, text=True, timeout=60).stdout
    for line in log.splitlines():
        commit, subject = line.split(" ", 1)
        fault = subject_fault(subject)
        if fault is not None:
            yield Finding("commits", commit, 1, f'"{subject}": {fault}: git commit --amend before it is pushed')


CHECKS = {name[6:]: function for name, function in sorted(globals().items()) if name.startswith("check_")}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--list", action="store_true", help="name the checks")
    parser.add_argument("--only", choices=CHECKS, metavar="CHECK", help="run one check")
    parser.add_argument("--self-test", action="store_true", help="check that planted violations are found")
    arguments = parser.parse_args()
    if arguments.list:
        print(" ".join(CHECKS))
        return 0
    if arguments.self_test:
        import tidy_selftest
        return tidy_selftest.run(sys.modules[__name__])
    tree = Tree(ROOT, is_git=(ROOT / ".git").exists())
    findings = [f for name, check in CHECKS.items() if arguments.only in (None, name) for f in check(tree)]
    for finding in sorted(findings, key=lambda f: (f.path, f.line)):
        print(finding)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())

"""Makes the copy of the tests that one run works in. The source tree itself is never changed."""
from __future__ import annotations

import pathlib
import re
import shutil
import subprocess
from collections.abc import Iterable

from . import SetupError
from .catalog import Edit, Harness, TestFile
from .sandbox import HOST, LOOPBACK
from .source import Source

HERE = pathlib.Path(__file__).resolve().parent
WRAPPER = HERE / "server.py"

# A node takes longer to start than a stock server, and its tap is configured after its start.
SERVER_EDITS = (
    Edit(r"^proc server_is_up .*", r"\g<0>\n    set retrynum 600"),
    Edit(r"^proc wait_server_started .*", r"\g<0>\n    ::pollis::wait_for_network $pid"),
)
# Several data lcores put more SELECT commands into the replication stream than Redis does.
STREAM_EDITS = (
    Edit(r"(?<=\$patterns \$j\] \[)read_from_replication_stream", "::pollis::read_replicated"),
    Edit(r"^proc attach_to_replication_stream \{\} \{", r"\g<0> array unset ::pollis::stream"))
# A synchronous primary sends its own records as PINGs with an argument, which replicas ignore.
RECORDS_EDIT = Edit(r"^proc read_from_replication_stream ",
                    r"\g<0>{s} {::pollis::read_without_records $s}\nproc read_with_records ")
# A data lcore does not write its log lines itself, so a line can appear after the reply.
LOG_EDIT = Edit(r"^proc verify_log_message .*", r"\g<0>\n    "
                "catch {wait_for_log_messages $srv_idx [list $pattern] $from_line 100 20}")
# The node puts checksums into its append-only file as annotations, which a server skips.
ANNOTATIONS_EDIT = Edit(r"^proc read_from_aof .*", r"\g<0>\n    while {[set at [tell $fp]] >= 0 && "
                        '[read $fp 1] eq "#"} {gets $fp}; seek $fp $at')
# The cluster harness learns to skip a test, and prints each name on a line of its own. At the end
# it stops all instances at once, because they would otherwise fail over to each other.
INSTANCES_EDITS = (
    Edit(r"^proc test .*", r"\g<0>\n    if {[::pollis::is_skipped $descr]} return"),
    Edit(r'puts -nonewline "\$ts> .*', r'puts "\\n$ts> $descr"'),
    Edit(r"^proc cleanup .*", r"\g<0>\n    catch {exec kill {*}$::pids}"),
)


def edited(path: pathlib.Path, edits: Iterable[Edit]) -> str:
    if not path.exists():
        raise SetupError(f"the source has no {path}")
    text = path.read_text("latin-1")
    for edit in edits:
        text, count = re.subn(edit.pattern, edit.replacement, text, flags=re.MULTILINE)
        if count == 0:
            raise SetupError(f"{path.name} has changed: nothing in it matches {edit.pattern}")
    return text


def apply(path: pathlib.Path, *edits: Edit) -> None:
    path.write_text(edited(path, edits), "latin-1")


def append_source(path: pathlib.Path, script: str) -> None:
    with path.open("a", encoding="utf-8") as file:
        file.write(f"\nsource {{{HERE / script}}}\n")


def make_certificates(home: pathlib.Path, source: Source) -> None:
    """Runs the suite's own script. It keeps the two files that would take it long to make."""
    (home / "tests/tls").mkdir(exist_ok=True)
    for command in ("openssl genpkey -genparam -algorithm DH -pkeyopt group:ffdhe2048 "
                    f"-out tests/tls/{source.family}.dh".split(),
                    "openssl genrsa -out tests/tls/ca.key 2048".split(),
                    ["bash", str(source.path / "utils/gen-test-certs.sh")]):
        subprocess.run(command, cwd=home, check=True, capture_output=True, timeout=120)


def prepare(home: pathlib.Path, source: Source, file: TestFile, stand_ins: bool,
            server: pathlib.Path) -> None:
    """server is the program that the harness starts: WRAPPER for taps, or else the server itself."""
    tests = home / "tests"
    shutil.copytree(source.path / "tests", tests, copy_function=shutil.copyfile)
    for folder in (tests / "tmp", tests / "cluster/tmp", home / "src", home / "run"):
        folder.mkdir(parents=True, exist_ok=True)
    (home / "src" / f"{source.family}-server").symlink_to(server.absolute())
    for name in ("cli", "benchmark", "check-rdb", "check-aof"):
        (home / "src" / source.tool(name).name).symlink_to(source.tool(name))

    for path in (*tests.rglob("*.tcl"), *tests.rglob("*.conf")):
        text = path.read_bytes().replace(b"/tmp/repldump", b"tests/tmp/repldump")
        text = text.replace(b"pidfile /var/run", b"pidfile " + bytes(home / "run"))
        if server == WRAPPER:  # a tap's node drops packets from 127.0.0.0/8, as RFC 1122 requires
            text = text.replace(LOOPBACK.encode(), HOST.encode())
            text = text.replace(b"socket localhost", f"socket {HOST}".encode())
        path.write_bytes(text)

    append_source(tests / "support/server.tcl", "harness.tcl")
    if server == WRAPPER:
        apply(tests / "support/server.tcl", *SERVER_EDITS)
    if file.standalone and not file.one_database:
        apply(tests / "test_helper.tcl", *STREAM_EDITS)
    if file.in_set:
        apply(tests / "test_helper.tcl", RECORDS_EDIT)
    apply(tests / "support/util.tcl", LOG_EDIT, ANNOTATIONS_EDIT)
    apply(home / file.path, *file.edits)
    if file.tls:
        make_certificates(home, source)
    if file.harness is Harness.CLUSTER:
        apply(tests / "instances.tcl", *INSTANCES_EDITS)
        apply(tests / "cluster/run.tcl", Edit(r"(?<=^set ::instances_count )\d+",
                                              str(file.instances)))
    if stand_ins:
        apply(home / file.path, *file.stand_ins)

"""Runs one file against the node or the stock server, and caches the stock server's results."""
from __future__ import annotations

import collections
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Sequence

from lab import SHAPES

from . import SetupError, output, sandbox, tree
from .catalog import Harness, TestFile
from .output import Result
from .source import CACHE, Source

FILE_SECONDS = 900
SILENCE_SECONDS = 300  # test_helper.tcl gives up on a test that prints nothing for this long
CONTROL_ATTEMPTS = 2  # the suites have timing assumptions that a busy machine can break
EXTERNAL_PORT = "6379"
BESIDE_SERVER = (sys.executable, "-B", str(tree.HERE / "external.py"), EXTERNAL_PORT)
LOG_NAMES = ("stdout", "stderr", "log.txt", "err.txt")
CRASH = re.compile(r"^.*(?:assertion failed|PANIC in|Sanitizer|runtime error:).*", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class Runner:
    source: Source
    node: pathlib.Path
    logs: pathlib.Path
    shape: str | None  # None: "three" for the command suite, "one" for the others
    strict: bool  # no stand-ins
    stop: threading.Event = dataclasses.field(default_factory=threading.Event)

    @property
    def has_taps(self) -> bool:
        return self.shape is None or not SHAPES[self.shape].on_kernel

    @property
    def host(self) -> str:
        return sandbox.HOST if self.has_taps else sandbox.LOOPBACK

    def server(self, is_control: bool) -> pathlib.Path:
        return self.source.tool("server") if is_control else self.node

    def launcher(self, is_control: bool) -> pathlib.Path:
        return tree.WRAPPER if self.has_taps else self.server(is_control)

    def check_node_starts(self, file: TestFile) -> None:
        """The harnesses would wait for minutes in every file for a node that cannot start."""
        log = self.logs / "first-start.log"
        with new_home() as folder:
            home = pathlib.Path(folder)
            tree.prepare(home, self.source, file, stand_ins=False, server=self.launcher(False))
            environment = self.environment(home, file, is_control=False)
            if self.run_in_sandbox([*BESIDE_SERVER, "true"], home, environment, log) != 0:
                raise SetupError(f"{self.node} does not start: {log.read_text('utf-8', 'replace')}")

    def control(self, file: TestFile) -> Result:
        """What the stock server passes. Only a good run is cached."""
        text = tree.edited(self.source.path / file.path, file.edits)
        key = hashlib.sha256(f"{self.host} {file.instances} {text}".encode()).hexdigest()[:12]
        folder = CACHE / f"stock-{self.source.family}-{self.source.stock_version}"
        cached = folder / f"{file.stem}-{key}.json"
        if cached.exists():
            return Result(collections.Counter(json.loads(cached.read_text("utf-8"))))
        skipped = file.crash_valkey_9_1_0 if self.source.stock_version == "9.1.0" else ()
        for _ in range(CONTROL_ATTEMPTS):
            result = self.run(file, skipped, is_control=True)
            # Some command tests cannot pass on any external server.
            if file.harness is not Harness.EXTERNAL:
                result.errors += [f"{name}: {reason}" for name, reason in result.failed]
            if not result.errors:
                folder.mkdir(parents=True, exist_ok=True)
                partial = cached.with_suffix(f".{os.getpid()}")
                partial.write_text(json.dumps(result.passed), "utf-8")
                partial.rename(cached)
                break
        return result

    def run(self, file: TestFile, skipped: Sequence[str], is_control: bool = False) -> Result:
        stand_ins = not (is_control or self.strict)
        log = self.logs / f"{'stock-' if is_control else ''}{file.stem}.log"
        command = harness_command(file, skipped, self.host)
        notes = {edit.note for edit in file.stand_ins if stand_ins}
        started = time.monotonic()
        with new_home() as folder:
            home = pathlib.Path(folder)
            tree.prepare(home, self.source, file, stand_ins, self.launcher(is_control))
            environment = self.environment(home, file, is_control)
            environment.update(SUITE_SKIPPED="\n".join(skipped))
            status = self.run_in_sandbox(command, home, environment, log)
            result = collect(file, home, log, status)
        result.stand_ins = sorted(notes)
        result.seconds = time.monotonic() - started
        return result

    def environment(self, home: pathlib.Path, file: TestFile, is_control: bool) -> dict[str, str]:
        """The settings for server.py and the Tcl scripts."""
        shape = SHAPES[self.shape or ("three" if file.harness is Harness.EXTERNAL else "one")]
        # Many nodes share the machine, so every lcore may run on every core.
        cores = ",".join(map(str, sorted(os.sched_getaffinity(0))))
        return {
            **os.environ,
            "TERM": "dumb",
            "RUNTIME_DIRECTORY": str(home / "run"),  # DPDK keeps its files there
            "SUITE_HOST": self.host,
            "SUITE_HOME": str(home),
            "SUITE_STANDALONE": "1" * file.standalone,
            "SUITE_SET": "1" * file.in_set,
            "SUITE_BAD_STARTS": "1" * file.bad_starts,
            "SUITE_CONTROL": "1" * is_control,
            "SUITE_SERVER": str(self.server(is_control)),
            "SUITE_LCORES": os.environ.get("POLLIS_LCORES", f"(0-{shape.data_lcores})@({cores})"),
            "SUITE_OPTIONS": " ".join(shape.options),
            "SUITE_MEMORY_MB": str(file.memory_mb),
        }

    def run_in_sandbox(self, command: list[str], home: pathlib.Path, environment: dict[str, str],
                       log: pathlib.Path) -> int:
        isolated = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--fork",
                    "--kill-child", "--mount-proc", sys.executable, "-B", sandbox.__file__,
                    str(FILE_SECONDS), *command]
        with log.open("wb") as out, subprocess.Popen(
                isolated, cwd=home, env=environment, stdin=subprocess.DEVNULL, stdout=out,
                stderr=out, start_new_session=True) as process:
            while process.poll() is None:
                if self.stop.wait(sandbox.POLL_SECONDS):
                    process.kill()
                    raise InterruptedError
        return process.returncode


def new_home() -> tempfile.TemporaryDirectory[str]:
    return tempfile.TemporaryDirectory(prefix="pollis-suite-", ignore_cleanup_errors=True)


def harness_command(file: TestFile, skipped: Sequence[str], host: str) -> list[str]:
    if file.harness is Harness.CLUSTER:
        return ["tclsh", "tests/cluster/run.tcl", "--dont-clean",
                "--single", f"/{pathlib.PurePath(file.path).name}"]
    command = ["tclsh", "tests/test_helper.tcl", "--single", file.name, "--durable", "--dont-clean",
               "--timeout", str(SILENCE_SECONDS)]
    for name in skipped:
        command += ["--skiptest", name]
    if file.harness is Harness.SPAWNING:
        return [*command, "--clients", "1", *["--tls"] * file.tls]
    mode = [] if file.standalone else ["--cluster-mode"]  # which implies --singledb
    mode += ["--singledb", "--ignore-encoding"] * file.one_database
    return [*BESIDE_SERVER, *command, "--host", host, "--port", EXTERNAL_PORT, *mode,
            "--tags", "-slow -ipv6"]


def collect(file: TestFile, home: pathlib.Path, log: pathlib.Path, status: int) -> Result:
    """Reads a finished run. If anything failed, the servers' logs are kept beside its log."""
    read = output.read_cluster if file.harness is Harness.CLUSTER else output.read_test_helper
    result = read(log.read_text("utf-8", "replace"))
    if (home / "fatal").exists():
        result.errors = [(home / "fatal").read_text("utf-8")]
    elif status != 0 and not result.failed and not result.errors:
        result.errors.append(f"the harness exited with status {status}")
    if not result.passed and not result.failed and not result.errors:
        result.errors.append("no test ran")

    server_logs = [path for path in (home / "tests").rglob("*") if path.name in LOG_NAMES]
    for path in server_logs:
        if crash := CRASH.search(path.read_text("utf-8", "replace")):
            result.errors.append(f"a server crashed: {crash[0]}")
    kept = log.with_suffix(".servers")
    shutil.rmtree(kept, ignore_errors=True)
    if result.failed or result.errors:
        kept.mkdir()
        for path in server_logs:
            shutil.copyfile(path, kept / f"{path.parent.name}.{path.name}")
    return result

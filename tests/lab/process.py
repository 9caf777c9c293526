"""Child processes: short commands, and servers that log to a file."""
import ctypes
import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from typing import Any, Self

from lab import card, keeper
from lab.drivers import mount_privately, mounts_for
from lab.expect import check, wait_until
from lab.needs import Missing
from lab.settings import ROOT

Process = subprocess.Popen[Any]

PR_SET_PDEATHSIG = 1
START_S = 40
STOP_S = 15
REALTIME = ("chrt", "-r", "5")
READY = "Ready to accept"
SANITIZER_REPORT = re.compile(r"==\d+==ERROR: \w+Sanitizer|WARNING: ThreadSanitizer|runtime error: "
                              r"|card fault: ")

# In CI, undefined behaviour executes a trap (scripts/build): SIGILL on x86, and SIGTRAP on ARM.
os.environ["ASAN_OPTIONS"] = f"handle_sigill=1:handle_sigtrap=1:{os.getenv('ASAN_OPTIONS', '')}"


def die_with_parent() -> None:
    """Runs in a child before exec, so that a test that is killed takes its servers along."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def run(*argv: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(argv, check=True, capture_output=True, text=True, timeout=60, **options)


def run_script(name: str, *arguments: str) -> None:
    """Runs scripts/NAME, whose output becomes the test's."""
    argv = [f"{ROOT}/scripts/{name}", *arguments]
    status = subprocess.run(argv, check=False, preexec_fn=die_with_parent).returncode
    if status == Missing.EXIT_STATUS:
        raise Missing(f"scripts/{name} cannot run here")
    check(status == 0, f"scripts/{name} {' '.join(arguments)}: exit status {status}")


def read_log(path: str) -> str:
    with open(path, encoding="utf-8", errors="replace") as log:
        return log.read()


def start_server(argv: Sequence[str], log_path: str,
                 environment: Mapping[str, str] | None = None,
                 folder: str | None = None) -> subprocess.Popen[bytes]:
    """Starts a server whose output is appended to log_path."""
    def prepare() -> None:
        die_with_parent()
        mount_privately(mounts)

    mounts = mounts_for(argv)
    if card.gets_card(argv):
        argv, environment = card.with_card(argv, environment, log_path)
    with open(log_path, "ab") as log:
        return subprocess.Popen(argv, stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                preexec_fn=prepare, env=environment, cwd=folder)


def await_line(process: subprocess.Popen[bytes], log_path: str, line: str, skip: int = 0,
               seconds: float = START_S, every: float = 0.02) -> None:
    """Waits until the server has logged line, after the first skip characters of its log."""
    def logged() -> str:
        return read_log(log_path)[skip:]

    wait_until(lambda: line in logged() or process.poll() is not None,
               lambda: f"the server logs '{line}': {logged()}", seconds, every=every)
    check(line in logged(), lambda: f"the server ended at start: {logged()}")


def end(process: subprocess.Popen[bytes], how: signal.Signals = signal.SIGKILL) -> None:
    if process.poll() is None:
        process.send_signal(how)
        process.wait(timeout=20)


def freeze(process: subprocess.Popen[bytes]) -> None:
    """Returns when SIGSTOP has taken effect. Until one thread has handled it, the others go on."""
    def has_stopped() -> bool:
        return (process.poll() is not None
                or os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WNOHANG | os.WNOWAIT) is not None)

    process.send_signal(signal.SIGSTOP)
    wait_until(has_stopped, "the process has stopped", every=0.001, tolerate=(ChildProcessError,))


def check_no_sanitizer_report(log: str) -> None:
    """UBSan may let the process go on, and a test may not notice a crash: the log has both."""
    report = SANITIZER_REPORT.search(log)
    if report:
        raise AssertionError(f"sanitizer report: {log[max(report.start() - 200, 0):][:6000]}")


class Processes:
    """Programs that end with the block, and a folder for their logs and files.

    prefix goes in front of every command line.
    """

    def __init__(self, prefix: Sequence[str] = ()) -> None:
        self.prefix = list(prefix)
        self.logs: dict[Process, str] = {}

    def __enter__(self) -> Self:
        self.folder = tempfile.mkdtemp(prefix="pollis-")
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self.logs):
            self.stop(process)
        shutil.rmtree(self.folder, ignore_errors=True)

    def start(self, name: str, argv: Sequence[object], **options: Any) -> Process:
        """options are those of Popen. Output that they do not redirect goes to a new log."""
        with open(f"{self.folder}/{name}.log", "wb") as log:
            options = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **options}
            process = subprocess.Popen([*self.prefix, *map(str, argv)], preexec_fn=die_with_parent,
                                       **options)
        self.logs[process] = log.name
        return process

    def serve(self, name: str, argv: Sequence[object], ready: str = READY, **options: Any) -> Process:
        """Starts a program, and waits until it has logged ready."""
        process = self.start(name, argv, **options)
        await_line(process, self.logs[process], ready)
        return process

    def run(self, argv: Sequence[object], seconds: float = 120) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.prefix, *map(str, argv)], capture_output=True, text=True,
                              timeout=seconds, check=False, preexec_fn=die_with_parent)

    def log(self, process: Process) -> str:
        return read_log(self.logs[process])

    @staticmethod
    def stop(process: Process) -> int:
        """Ends a program in an orderly way if it can, even after SIGSTOP, and then its keeper.

        Returns its exit status.
        """
        process.send_signal(signal.SIGCONT)
        process.terminate()
        try:
            return process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()
        finally:
            keeper.end(keeper.keepers_of(process.pid))

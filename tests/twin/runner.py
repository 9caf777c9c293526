"""Runs scenarios, each in a process of its own, with stock or Pollis in the roles X.

    main(argv)                                  # scripts/lab twin: a table
    outcome = run_story(tell, "one", version)   # one cell of that table
    verify(tell, "one", version)                # a test: raises unless Pollis passes
"""
import argparse
import concurrent.futures
import importlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from typing import NamedTuple

FOLDER = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(FOLDER))

import twin
from lab import Missing, became, stock

COLUMNS = {"stock": "stock", "one": "Pollis, one data lcore", "three": "Pollis, three", "kernel": "Pollis, kernel sockets"}
DEFAULT_COLUMNS = ("stock", "one", "three")
LOGS = twin.ROOT / "build" / "twin"
GRACE_S = 60  # to form a cluster, and to take it down
REASON_MAX = 150
LAST_LINES = 25

interrupted = threading.Event()


class Outcome(NamedTuple):
    word: str  # passed, FAILED, skipped; "-": not run
    reason: str = ""
    seconds: float = 0
    logs: pathlib.Path | None = None

    def __str__(self):
        return self.reason + (f" (logs: {self.logs})" if self.logs else "")


def load():
    """All stories of this folder, in the order of files and lines."""
    for path in sorted(FOLDER.glob("story_*.py")):
        importlib.import_module(path.stem)
    return [tell for tell in twin.STORIES.values() if tell.__module__.startswith("story_")]


def cases(stories, default=stock.DEBIAN):
    """Return (scenario, stock version) for each version that a scenario runs with."""
    return [(tell, version) for tell in stories for version in tell.peers or [default]]


def title(tell, version):
    return tell.__name__ if version == stock.DEBIAN else f"{tell.__name__}-{version}"


def end(process):
    """If it still runs: SIGTERM lets it take its cluster down."""
    if process.poll() is None:
        process.send_signal(signal.SIGTERM)
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def run_story(tell, column, version=stock.DEBIAN, build=None, keep_logs=False):
    """In a process of its own, since that joins the cluster's namespace, and since the shape of our nodes is in its environment."""
    LOGS.mkdir(parents=True, exist_ok=True)
    logs = pathlib.Path(tempfile.mkdtemp(prefix=f"{title(tell, version)}.{column}.", dir=LOGS))
    logs.chmod(0o755)
    environment = {**os.environ, "TWIN_LOGS": str(logs), "POLLIS_SHAPE": "one" if column == "stock" else column}
    if build:
        environment["POLLIS_BUILD"] = os.path.abspath(build)
    began, limit = time.monotonic(), tell.seconds + GRACE_S
    with open(logs / "story.log", "w", encoding="utf-8") as out:
        process = subprocess.Popen([sys.executable, __file__, "--play", tell.__module__, tell.__name__, column, version], env=environment,
                                   stdout=out, stderr=out, stdin=subprocess.DEVNULL)
        try:
            in_time = became(lambda: process.poll() is not None or interrupted.is_set(), limit)
        finally:
            end(process)
    seconds = time.monotonic() - began
    last = (log_lines(logs) or [""])[-1]
    if not in_time:
        return Outcome("FAILED", f"not finished after {limit} s", seconds, logs)
    if process.returncode not in (0, Missing.EXIT_STATUS):
        return Outcome("FAILED", last[:REASON_MAX], seconds, logs)
    word, reason = ("passed", "") if process.returncode == 0 else ("skipped", last)
    if not keep_logs:
        shutil.rmtree(logs)
    return Outcome(word, reason, seconds, logs if keep_logs else None)


def log_lines(logs):
    return (logs / "story.log").read_text(encoding="utf-8", errors="replace").splitlines()


def verify(tell, shape, version=stock.DEBIAN):
    """Raise unless Pollis passes. Stock runs only after a failure, to say whose fault it is."""
    outcome = run_story(tell, shape, version)
    if outcome.word == "passed":
        return
    if outcome.word == "skipped":
        raise Missing(outcome.reason)
    print(*log_lines(outcome.logs)[-LAST_LINES:], sep="\n")
    if tell.beyond_stock:
        raise AssertionError(f"Pollis fails: {outcome}")
    control = run_story(tell, "stock", version)
    if control.word == "passed":
        raise AssertionError(f"{version} passes, Pollis fails: {outcome}")
    raise AssertionError(f"error of the harness or the scenario: {version} fails too: {control}; Pollis: {outcome}")


def play(module, name, column, version):
    importlib.import_module(module)
    try:
        twin.play(name, column != "stock", version)
    except Missing as e:
        print(e)
        return Missing.EXIT_STATUS
    except Exception as e:  # whatever it is: the last line is the reason that the table shows
        traceback.print_exc()
        print(re.sub(r"\s+", " ", str(e) if isinstance(e, AssertionError) else f"{type(e).__name__}: {e}"), flush=True)
        return 1
    return 0


def run_row(tell, version, columns, args):
    """Return the outcome for each column. Pollis is not run after a control that did not pass."""
    row = dict.fromkeys(columns, Outcome("-"))
    for column in columns:
        if column == "stock" and tell.beyond_stock:
            continue
        row[column] = run_story(tell, column, version, args.build, args.keep_logs)
        if interrupted.is_set() or (column == "stock" and row[column].word != "passed"):
            break
    return row


def print_row(name, row):
    print(name, *(f"{f'{outcome.word} ({outcome.seconds:.0f} s)' if outcome.seconds else outcome.word:24}" for outcome in row.values()))
    for column, outcome in row.items():
        if str(outcome):
            blame = "error of the harness or the scenario: " if (column, outcome.word) == ("stock", "FAILED") else ""
            print(f"    {column}: {blame}{outcome}")
    sys.stdout.flush()


def summarize(rows):
    """Print the last line and return the exit status. Controls that pass count only if Pollis was not asked."""
    words = [outcome.word for row in rows for column, outcome in row.items() if column != "stock" or len(row) == 1 or outcome.word != "passed"]
    passed, failed, skipped = (words.count(word) for word in ("passed", "FAILED", "skipped"))
    if skipped and os.environ.get("CI"):
        print(f"twin: CI must run every scenario, so {skipped} skipped count as failed")
        failed += skipped
    elif skipped:
        print(f"{skipped} skipped")
    if not passed and not failed:
        print("twin: nothing was run")
    print(f"{passed} passed, {failed} failed")
    return 0 if passed and not failed else 1


def arguments(argv):
    parser = argparse.ArgumentParser(prog="scripts/lab twin",
                                     description="Runs operators' scenarios with a stock server in the roles X, then with Pollis. "
                                     "Both must pass. Needs root. The logs of failures are kept in build/twin.")
    parser.add_argument("--list", action="store_true", help="name the stories")
    parser.add_argument("--only", metavar="TEXT", action="append", help="stories whose name or file contains it; may be given several times")
    parser.add_argument("--as", dest="columns", choices=COLUMNS, action="append", help="only this column (all but kernel)")
    parser.add_argument("--stock", metavar="VERSION", choices=stock.VERSIONS, default=stock.DEBIAN,
                        help=f"peers and control of the scenarios that name no version: {', '.join(stock.VERSIONS)} ({stock.DEBIAN})")
    parser.add_argument("--jobs", metavar="N", type=int, default=1, help="run N scenarios side by side (1)")
    parser.add_argument("--repeat", metavar="N", type=int, default=1,
                        help="run each scenario N times, each in a new cluster (1)")
    parser.add_argument("--keep-logs", action="store_true", help="keep the logs of runs that pass, too")
    parser.add_argument("--build", metavar="DIR", help="Pollis from this build (build/release)")
    args = parser.parse_args(argv)
    if args.jobs < 1 or args.repeat < 1:
        parser.error("--jobs and --repeat must be at least 1")
    return args


def main(argv):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # by way of end()
    args = arguments(argv)
    stories = [tell for tell in load() if not args.only or any(part in f"{tell.__module__} {tell.__name__}" for part in args.only)]
    if args.list:
        for tell in stories:
            notes = ", ".join(["quick"] * tell.quick + ["beyond stock"] * tell.beyond_stock + list(tell.peers))
            print(f"{tell.__name__}{f' ({notes})' if notes else ''}\n    {' '.join(tell.__doc__.split())}")
        return 0
    if not stories:
        print("twin: no such story")
        return 1
    columns = [column for column in COLUMNS if column in (args.columns or DEFAULT_COLUMNS)]
    wanted = cases(stories, args.stock) * args.repeat
    width = max(len(title(*case)) for case in wanted)
    print(f"{'story':{width}}", *(f"{COLUMNS[column]:24}" for column in columns), flush=True)
    pool = concurrent.futures.ThreadPoolExecutor(args.jobs)
    try:
        titles = {pool.submit(run_row, *case, columns, args): title(*case) for case in wanted}
        for done in concurrent.futures.as_completed(titles):
            print_row(f"{titles[done]:{width}}", done.result())
    except BaseException:
        interrupted.set()
        raise
    finally:
        pool.shutdown(cancel_futures=True)
    return summarize([done.result() for done in titles])


if __name__ == "__main__":
    sys.exit(play(*sys.argv[2:]) if sys.argv[1:2] == ["--play"] else main(sys.argv[1:]))

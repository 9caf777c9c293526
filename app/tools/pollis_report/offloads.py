"""Tries the offloads in turn, each on a new node that also has those which have passed before."""
from __future__ import annotations

import argparse
import pathlib
import re
import secrets
import shlex
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from pollis_report.node import Node, read, run, started
from pollis_report.report import Failure, Report
from pollis_report.series import await_link, client_threads, measure, nic_command

SIZES = (1, 1400, 9000, 20000, 100000, 1 << 20)
CHECKERS = 8
MEASURED_SIZE = 100000
RESENT_SHARE_MAX = 0.2
HEADING = "  added offload        SET/s  at 100 % busy      GET/s  at 100 % busy  resent  result"

Offloads = dict[str, list[str]]  # the words of a profile, by directive


class Trial(NamedTuple):
    name: str  # as in the log's "offloads in use"
    directive: str = "rx-offloads"
    words: tuple[str, ...] = ()
    needs: str = ""  # a word of the same directive
    counter: str = ""  # of INFO dpdk, which grows if the offload is used


TRIALS = (
    Trial("none"),
    Trial("rx-tcp-checksum", "rx-offloads", ("ipv4-checksum", "tcp-checksum")),
    Trial("tx-tcp-checksum", "tx-offloads", ("ipv4-checksum", "tcp-checksum")),
    Trial("tcp-segmentation", "tx-offloads", ("tcp-segmentation",), "tcp-checksum", "tx_segmented"),
    Trial("zero-copy", "tx-offloads", ("zero-copy",), "tcp-segmentation", "tx_zero_copy"),
    Trial("tcp-coalescing", "rx-offloads", ("tcp-coalescing",), "tcp-checksum", "rx_coalesced"),
)


def lines_of(offloads: Offloads) -> list[str]:
    return [f"{directive:14} {' '.join(words) or 'none'}" for directive, words in offloads.items()]


def find_profile(report: Report, args: argparse.Namespace, count: int) -> pathlib.Path:
    """Returns the file of the profile that the node uses."""
    with started(report, nic_command(args, count), args.port) as node:
        name, folders = (node.ask("CONFIG", "GET", directive).partition("\n")[2]
                         for directive in ("profile", "profile-dir"))
        driver = re.search(r"port \d+: (\w+), \d+ queue", node.log())
    name = name or (driver[1] if driver else "")
    prefix = pathlib.Path(shutil.which(args.pollis) or "").resolve().parent.parent
    for folder in (folders or f"{prefix}/share/pollis/drivers-config").split(":"):
        if (path := pathlib.Path(folder, f"{name}.conf")).is_file():
            return path
    raise Failure(f"there is no profile {name}.conf: write one as drivers-config/README.md says, and "
                  'add --options "--profile-dir FOLDER"')


def check_values(node: Node, key: int) -> None:
    """Each value replaces one that the device may still point at."""
    values = [secrets.token_hex(size)[:size] for size in SIZES]
    commands = "".join(f"SET check:{key} {value}\nGET check:{key}\n" for value in values)
    replies = run([*node.remote("redis-cli"), "--no-auth-warning"], commands).split()
    for i, value in enumerate(values):
        if replies[2 * i:2 * i + 2] != ["OK", value]:
            raise Failure(f"a value of {len(value)} bytes came back changed")


def exercise(node: Node, trial: Trial, args: argparse.Namespace, count: int) -> tuple[str, str]:
    """Returns the row's figures, and its result."""
    in_use = re.search(r"offloads in use:([^;]*)", node.log())
    if trial.words and not (in_use and trial.name in in_use[1].split()):
        return "", "not offered"
    await_link(node)
    node.use_client(shlex.split(args.client))
    with ThreadPoolExecutor(CHECKERS) as pool:
        list(pool.map(check_values, [node] * CHECKERS, range(CHECKERS)))
    threads = client_threads(node, count)
    rates = [measure(node, command, 1, threads, args.seconds, MEASURED_SIZE) for command in ("set", "get")]
    check_values(node, 0)
    counters = node.counters()
    resent = counters["retransmits"] / counters["tx_packets"]
    if counters["port_restarts"]:
        raise Failure("the port had to be restarted")
    if resent > RESENT_SHARE_MAX:  # retransmissions are plain segments, so they hide lost long frames
        raise Failure(f"{resent:.0%} of the segments had to be sent again")
    figures = "".join(f"{rate:10,.0f} {capacity:14,.0f} " for rate, _, _, capacity in rates)
    return f"{figures}{resent:7.1%}", "never used" if trial.counter and not counters[trial.counter] else "passed"


def try_offloads(report: Report, args: argparse.Namespace, count: int) -> None:
    profile = find_profile(report, args, count)
    rest = re.sub(r"(?m)^\s*[rt]x-offloads\b.*", "", read(str(profile)))
    passed: Offloads = {"rx-offloads": [], "tx-offloads": []}
    rows = [HEADING]
    # On a shared interface, the kernel or a hypervisor may leave checksums unfinished. A node then
    # receives nothing without rx-tcp-checksum.
    is_shared = re.search(r"(?m)^\s*driver\s+af_xdp\b", rest)
    for trial in TRIALS[1:] if is_shared else TRIALS:
        offloads = {**passed, trial.directive: [*passed[trial.directive], *trial.words]}
        figures, result = "", f"needs {trial.needs}"
        if not trial.needs or trial.needs in passed[trial.directive]:
            with tempfile.TemporaryDirectory(prefix="pollis-report-") as folder:
                pathlib.Path(folder, profile.name).write_text("\n".join([rest, *lines_of(offloads), ""]))
                try:
                    with started(report, [*nic_command(args, count), "--profile-dir", folder], args.port) as node:
                        figures, result = exercise(node, trial, args, count)
                except Failure as failure:
                    if not trial.words:
                        raise
                    report.fail(f"the offload {trial.name}", failure)
                    result = "FAILED"
        if result == "passed":
            passed = offloads
        rows.append(f"  {trial.name:16}{figures:59}  {result}")
    for line in (*rows, f"  These lines of {profile.name} have passed together:"):
        report.say(line)
    for line in lines_of(passed):
        report.say(f"    {line}")

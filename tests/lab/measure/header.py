"""The first and last lines of a benchmark's results: what was measured, and the verdicts."""
import os
import pathlib
import re
import subprocess
import time

from lab.process import run
from lab.settings import ROOT


def say_verdict(good: bool, text: str) -> bool:
    print(f"{'ok' if good else 'NOT MET'}: {text}", flush=True)
    return good


def header(*peers: str) -> str:
    model = re.findall(r"model name\s*:\s*(.*)", pathlib.Path("/proc/cpuinfo").read_text())
    commit = subprocess.run(["git", "-C", ROOT, "log", "-1", "--format=%h %s"], capture_output=True,
                            text=True, check=False).stdout.strip()
    lines = [f"machine: {(model or ['unknown'])[0]}, {os.cpu_count()} cores, Linux {os.uname().release}",
             f"commit: {commit or 'unknown'}"]
    for peer in peers:
        version = re.findall(r"v=(\S+)", run(peer, "--version").stdout)[0]
        lines.append(f"peer: {os.path.basename(peer)} {version}")
    return "\n".join([*lines, time.strftime("date: %Y-%m-%d %H:%M UTC", time.gmtime())])


def print_header(*peers: str) -> None:
    print(header(*peers), flush=True)

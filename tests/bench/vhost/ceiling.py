"""The packet rate of the link itself, measured with dpdk-testpmd at both ends."""
import re
import subprocess
import time
from typing import Any

from bench.vhost.servers import fail
from lab import Processes
from lab.vhost import CLIENT_CORE, SERVER_CORE, Link, eal

TESTPMD_MB = 256


def macswap(processes: Processes, seconds: float) -> int:
    """Packets per second each way between two testpmd; a few bursts are under way all the time."""
    link = Link(processes.folder, "ceiling")
    options = ["-i", "--forward-mode=macswap", "--total-num-mbufs=16384", "--txd=256", "--rxd=256"]
    ends = [processes.serve(f"testpmd{core}", ["dpdk-testpmd", *eal(device, TESTPMD_MB, core), *options], "testpmd> ", stdin=subprocess.PIPE, text=True)
            for device, core in ((link.vhost(), SERVER_CORE), (link.virtio(), CLIENT_CORE))]

    def say(process: subprocess.Popen[Any], text: str) -> None:
        assert process.stdin is not None
        process.stdin.write(text + "\n")
        process.stdin.flush()

    say(ends[0], "start")
    time.sleep(0.1)
    say(ends[1], "start tx_first 4")
    time.sleep(0.2)
    say(ends[1], "show port stats 0")
    time.sleep(seconds)
    say(ends[1], "show port stats 0")
    for process in reversed(ends):
        say(process, "quit")
        process.wait(timeout=10)  # its output is written when it ends
    rates = re.findall(r"Rx-pps:\s+(\d+)", processes.log(ends[1]))
    if not rates:
        fail(f"testpmd counted nothing:\n{processes.log(ends[1])[-1500:]}")
    return int(rates[-1])

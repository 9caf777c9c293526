"""Clusters in which every node, ours or stock, has a wire of its own to the bridge, so that each fault means the same to both.

    with FaultLab(6, stock=0, options=[...]) as lab:    # as ClusterLab; "r1" to "r6" are at 10.78.0.31 to .36, port 6379
        lab.strike("cut", 1)                            # kill: SIGKILL; cut: its wire leaves the bridge; stop: SIGSTOP
        lab.recover("cut", 1)                           # start again, plug in again, SIGCONT

A node that is cut off sees its link up and hears nothing; what it sends is lost without a word, and nobody answers RST for it.
Its wire ends at a bridge that is never up: if it ended at no bridge, the namespace's kernel would answer its ARP requests and take its frames.
"""
from __future__ import annotations

import signal
import subprocess
from collections.abc import Sequence

from cluster_lab import NET, ClusterLab, Who
from lab import run

FAULTS = ("kill", "cut", "stop")
PORT = 6379
STOCK_HOST = 30
DEAD_BRIDGE = "cut"
BRIDGE_MAC = "02:00:0a:4e:00:01"


class FaultLab(ClusterLab):
    def __init__(self, count: int, stock: int = 0, options: Sequence[str] = (), environment: dict[str, str] | None = None) -> None:
        super().__init__(count, stock, options, environment)
        self.own: list[Who] = []  # stock nodes that have their namespace

    def __exit__(self, *trouble: object) -> None:
        try:
            super().__exit__(*trouble)
        finally:
            for who in self.own:
                subprocess.run(["ip", "netns", "del", self.namespace(who)], check=False, timeout=60)

    def lay_out(self) -> None:
        super().lay_out()
        run("ip", "-n", self.name, "link", "add", DEAD_BRIDGE, "type", "bridge")
        # By default a bridge has the address of one of its ports: while that one changes bridges, the kernel would take its frames.
        run("ip", "-n", self.name, "link", "set", "br0", "address", BRIDGE_MAC)

    def address(self, who: Who) -> tuple[str, int]:
        return super().address(who) if isinstance(who, int) else (f"{NET}.{STOCK_HOST + int(who[1:])}", PORT)

    def namespace(self, who: Who) -> str:
        return self.name if isinstance(who, int) else f"{self.name}-{who}"

    def wire(self, who: Who) -> str:
        """The bridge's end of it."""
        return f"dtap{who}" if isinstance(who, int) else f"wire-{who}"

    def start(self, who: Who) -> None:
        if isinstance(who, str) and who not in self.own:
            self.lay_wire(who)
        super().start(who)

    def lay_wire(self, who: Who) -> None:
        space = self.namespace(who)
        run("ip", "netns", "add", space)
        self.own.append(who)
        run("ip", "-n", self.name, "link", "add", self.wire(who), "type", "veth", "peer", "name", "wire", "netns", space)
        run("ip", "-n", space, "addr", "add", f"{self.address(who)[0]}/24", "dev", "wire")
        for device in ("lo", "wire"):
            run("ip", "-n", space, "link", "set", device, "up")
        run("ip", "-n", self.name, "link", "set", self.wire(who), "master", "br0", "up")

    def strike(self, how: str, who: Who) -> None:
        if how == "cut":
            run("ip", "-n", self.name, "link", "set", self.wire(who), "master", DEAD_BRIDGE)
        else:
            self.processes[who].send_signal(signal.SIGKILL if how == "kill" else signal.SIGSTOP)

    def recover(self, how: str, who: Who) -> None:
        if how == "kill":
            self.kill(who)
            self.start(who)
        elif how == "cut":
            run("ip", "-n", self.name, "link", "set", self.wire(who), "master", "br0")
        else:
            self.processes[who].send_signal(signal.SIGCONT)

"""scripts/lab chaos-lossless --set --address: clients that know only the service address, and the
faults of set_faults.py with two more.

The clients run on three machines, each with its own neighbour table. So some can talk to a replaced
primary while the others write to its successor.
"""
from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence

from lab import Connection, Namespace, Who, Wires, require, run, wait_until
from lab.chaos.lossless import MEMBERS
from lab.chaos.set_faults import MEMORY_MB, FaultySet, directives
from lab.chaos.set_workload import SetWorkload
from lab.chaos.workload import Workload
from lab.service_address import SERVICE_IP, ServiceSet

FIRST_MACHINE = 50


class Switch(Wires):
    """It cuts directions between members as Routers does, but in one subnet. A cut also stops ARP."""

    def lay_out(self) -> None:
        require("nft")
        super().lay_out()
        run("nft", "add table bridge cuts; add chain bridge cuts cuts { type filter hook forward priority 0; }")

    def cut(self, directions: Iterable[tuple[Who, Who]]) -> None:
        run("nft", "-f", "-", input="".join(f"add rule bridge cuts cuts iifname {self.wire(source)} "
                                            f"oifname {self.wire(target)} drop\n" for source, target in directions))

    def heal(self) -> None:
        run("nft", "flush chain bridge cuts cuts")


class AddressWorkload(SetWorkload):
    """A client's node is the number of its machine. It never asks for a role, so -READONLY fails the run."""

    lab: ServiceSet

    def __init__(self, lab: ServiceSet, machines: Mapping[Who, Namespace], pause: float) -> None:
        super().__init__(lab, machines, pause)
        self.machines = machines

    def address(self, node: Who) -> tuple[str, int]:
        return self.lab.service

    def run_client(self, node: Who, kinds: Sequence[str]) -> None:
        self.machines[node].join()
        super().run_client(node, kinds)

    def use(self, connection: Connection, node: Who, kinds: Sequence[str]) -> None:
        Workload.use(self, connection, node, kinds)


class FaultyAddress(FaultySet):
    lab: ServiceSet
    workload: AddressWorkload

    def __init__(self, lab: ServiceSet, workload: AddressWorkload, seed: int, timeout_s: float) -> None:
        super().__init__(lab, workload, seed, timeout_s)
        self.strikes += 2 * [self.stale_neighbour, self.thawed_primary]

    def await_successor(self, occasion: str) -> None:
        """Waits until another member holds the address, and a client has written since."""
        begun = time.monotonic()
        self.lab.await_holder(*(who for who in MEMBERS if who != self.primary))
        since = time.monotonic()
        wait_until(lambda: self.workload.acked_at > since, f"writes go on after {occasion}", self.progress_s)
        self.longest_outages[occasion] = max(self.longest_outages[occasion], time.monotonic() - begun)

    def stale_neighbour(self) -> None:
        """One machine ignores announcements. Its primary is cut off from the members, or stopped for a while."""
        machine = self.random.choice(list(self.workload.machines.values()))
        self.note("stale neighbour entries", machine.name)
        machine.ip("neighbour", "replace", SERVICE_IP, "lladdr", self.lab.mac(self.primary), "dev", "wire", "nud", "permanent")
        if self.random.random() < 0.5:
            self.freeze(self.primary)
        else:
            self.lab.network.cut(pair for who in MEMBERS for pair in ((who, self.primary), (self.primary, who)))
        self.await_successor("a stale neighbour entry")
        time.sleep(self.random.uniform(0, 3 * self.timeout_s))
        self.heal()
        time.sleep(self.random.uniform(0, 5 * self.timeout_s))
        machine.ip("neighbour", "del", SERVICE_IP, "dev", "wire")

    def thawed_primary(self) -> None:
        """It finds requests in its queue. At times it reaches the clients before it hears of its successor."""
        self.note("thawed primaries", self.primary)
        self.lab.strike("stop", self.primary)
        time.sleep(self.random.uniform(0, self.timeout_s / 2))
        self.lab.strike("cut", self.primary)
        self.await_successor("a frozen host")
        if self.random.random() < 0.5:
            self.lab.network.cut((who, self.primary) for who in MEMBERS)
        self.lab.thaw_host(self.primary)
        time.sleep(self.random.uniform(0, 4 * self.timeout_s))


@contextlib.contextmanager
def faulty_address(always: bool, pause_s: float, seed: int, timeout_s: float) -> Iterator[FaultySet]:
    with ServiceSet(*directives(always), network=Switch, memory=MEMORY_MB) as lab, contextlib.ExitStack() as stack:
        machines: dict[Who, Namespace] = {n: stack.enter_context(lab.host(FIRST_MACHINE + n)) for n in MEMBERS}
        yield FaultyAddress(lab, AddressWorkload(lab, machines, pause_s), seed, timeout_s)

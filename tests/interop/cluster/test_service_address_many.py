"""10,000 waiting connections end after a fault. The tests print how long that takes from the win."""
import contextlib
import resource
import time

import pytest

from lab import require, run, wait_until
from lab.capture import ARP_TYPE, Capture
from lab.service_address import FAULTS, SERVICE_IP, WAITS, ServiceSet, at, repeated_if_paused
from lab.sync_shard import WAIT_S

EACH = 10_000 // len(WAITS) + 1


@contextlib.contextmanager
def behind_nat(lab):
    """As in container networks, the router drops what its connection tracking finds invalid."""
    require("nft")
    with lab.routed_host() as far:
        run("nft", "add table ip nat; "
            "add chain ip nat out { type nat hook postrouting priority srcnat; }; "
            "add rule ip nat out iifname near masquerade; "
            "add chain ip nat in { type filter hook prerouting priority filter; }; "
            "add rule ip nat in ct state invalid drop")
        yield far


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.shapes("two")
@pytest.mark.parametrize("path", ["direct", "nat"])
@pytest.mark.parametrize("how", FAULTS)
@repeated_if_paused
def test_10000_waiting_connections_end(how, path):
    resource.setrlimit(resource.RLIMIT_NOFILE, 2 * [resource.getrlimit(resource.RLIMIT_NOFILE)[1]])
    with ServiceSet("--maxclients", "10100", memory=1024) as lab, contextlib.ExitStack() as stack:
        holder, *replicas = lab.roles()
        former = lab.mac(holder)
        with at(stack.enter_context(behind_nat(lab))) if path == "nat" else contextlib.nullcontext():
            waiting = stack.enter_context(lab.waiting(EACH))
        with Capture(ARP_TYPE) as capture:
            lab.begin_fault(how, holder)
            wait_until(lambda: any(claim.mac != former for claim in capture.claims(SERVICE_IP)), "a winner announces",
                       WAIT_S, every=0.002)
        won = time.monotonic()
        waiting.await_end()
        print(f"\n{how}, {path}: {len(waiting.connections)} connections have ended {time.monotonic() - won:.2f} s after the win")
        assert lab.serving() in replicas

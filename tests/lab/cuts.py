"""Firewalls between nodes, and the prefix that runs a node as on Linux before 6.15."""
import contextlib
from collections.abc import Iterator

from lab import BUILD, Cluster, Who, require, run

OLD_KERNEL = ("env", f"LD_PRELOAD={BUILD}/tests/old_kernel.so")


@contextlib.contextmanager
def firewall(*rules: str) -> Iterator[None]:
    """Applies rules of nftables to the packets that the network Routers forwards."""
    require("nft")
    run("nft", "add table inet firewall; add chain inet firewall forward { type filter hook forward priority 0; }; "
        + "; ".join(f"add rule inet firewall forward {rule}" for rule in rules))
    try:
        yield
    finally:
        run("nft", "delete table inet firewall")


def rejecting(lab: Cluster, who: Who) -> contextlib.AbstractContextManager[None]:
    """Resets the node's connections with other nodes, and refuses new ones. Clients still reach it."""
    return firewall(*(f"ip {end} {lab.address(who)[0]} meta l4proto tcp reject with tcp reset"
                      for end in ("saddr", "daddr")))

"""Loses chosen packets in the test's network namespace."""
import contextlib
from collections.abc import Iterator

from lab import run
from lab.needs import require


@contextlib.contextmanager
def dropping(match: str, bridged: bool = False) -> Iterator[None]:
    """match is an nftables expression, for packets to the kernel or else those that cross a bridge."""
    require("nft")
    family, hook = ("bridge", "forward") if bridged else ("inet", "input")
    run("nft", f"add table {family} loss; "
        f"add chain {family} loss loss {{ type filter hook {hook} priority 0; }}; "
        f"add rule {family} loss loss {match} drop")
    try:
        yield
    finally:
        run("nft", f"delete table {family} loss")

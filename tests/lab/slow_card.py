"""A cluster whose node 1 has a card that starts slowly and gets its link late (faulty_port.c)."""
import contextlib
import pathlib
import re
import tempfile
from collections.abc import Iterator

from lab import process
from lab.cluster import Cluster
from lab.expect import wait_until
from lab.settings import BUILD, ROOT


class SlowCard:
    def __init__(self, lab: Cluster, folder: pathlib.Path) -> None:
        self.lab, self.folder = lab, folder
        self.logged = 0

    def restart(self, is_card: bool = True) -> None:
        """Kills node 1, and runs it again at once, as the service does. Its port waits for start()."""
        lab = self.lab
        for name in ("slow-start", "no-link", *["card"] * is_card):
            (self.folder / name).touch()
        (self.folder / "starting").unlink(missing_ok=True)
        self.logged = len(lab.log(1))
        lab.kill(1)
        lab.processes[1] = process.start_server(lab.command(1), lab.path(1, "log"), lab.environment)

    def log(self) -> str:
        """Since the restart."""
        return self.lab.log(1)[self.logged:]

    def is_starting(self) -> bool:
        return (self.folder / "starting").exists()

    def start(self) -> None:
        (self.folder / "slow-start").unlink()

    def connect(self) -> None:
        """The link comes only when the node has given up waiting for it."""
        wait_until(lambda: process.READY in self.log(), "the node starts without a link")
        self.lab.network.plug(1)
        self.lab.space.ip("neighbour", "flush", "to", self.lab.address(1)[0])  # a tap has a new MAC
        (self.folder / "no-link").unlink()


@contextlib.contextmanager
def slow_card(count: int, *options: str, stock: int = 0, is_card: bool = True) -> Iterator[SlowCard]:
    with tempfile.TemporaryDirectory(prefix="pollis-card") as folder:
        if is_card:
            pathlib.Path(folder, "card").touch()
        prefix = ["env", f"LD_PRELOAD={BUILD}/tests/faulty_port.so", f"POLLIS_PORT_FAULTS={folder}"]
        profile = pathlib.Path(ROOT, "drivers-config", "net_tap.conf").read_text()
        pathlib.Path(folder, "net_tap.conf").write_text(re.sub(r"(?m)^rx-interrupts.*", "rx-interrupts no", profile))
        with Cluster(count, stock, options, own_prefix=lambda who: prefix if who == 1 else (),
                     own_options=lambda who: ("--profile-dir", folder) if who == 1 else ()) as lab:
            yield SlowCard(lab, pathlib.Path(folder))

"""What a test needs of the machine. Where it is missing, the test is skipped; in CI it fails."""
import math
import os
import shutil

from lab.settings import ROOT


class Missing(Exception):
    """The machine lacks something that the test needs. The text says what, and the remedy."""

    EXIT_STATUS = 77  # of a script that ends for this reason


def require(*programs: str) -> None:
    absent = [program for program in programs if shutil.which(program) is None]
    if absent:
        raise Missing(f"{', '.join(absent)} not found: run scripts/install-deps --long")


def npm_modules() -> str:
    """The folder whose node_modules has the packages of tests/interop/clients/package.json."""
    require("node")
    folder = os.path.join(ROOT, "build", "npm")
    if not os.path.isdir(os.path.join(folder, "node_modules")):
        raise Missing("the npm packages are not installed: run scripts/install-deps --all")
    return folder


def meminfo(name: str) -> int:
    with open("/proc/meminfo", encoding="ascii") as f:
        return next((int(line.split()[1]) for line in f if line.startswith(f"{name}:")), 0)


class Hugepages:
    """Reserves what is lacking of so many free megabytes while the block runs, or raises Missing."""

    PATH = "/proc/sys/vm/nr_hugepages"

    def __init__(self, megabytes: int) -> None:
        self.megabytes = megabytes
        self.pages = math.ceil(megabytes * 1024 / (meminfo("Hugepagesize") or 1))
        self.before: int | None = None

    @staticmethod
    def free() -> int:
        return meminfo("HugePages_Free")

    def write(self, pages: int) -> None:
        try:
            with open(self.PATH, "w", encoding="ascii") as f:
                f.write(str(pages))
        except OSError:
            pass  # a container: what is free is what there is

    def __enter__(self) -> None:
        missing = self.pages - self.free()
        if missing > 0:
            with open(self.PATH, encoding="ascii") as f:
                before = self.before = int(f.read())
            self.write(before + missing)
        if self.free() < self.pages:
            self.__exit__()
            raise Missing(f"{self.megabytes} MB of hugepages cannot be reserved")

    def __exit__(self, *_: object) -> None:
        if self.before is not None:
            self.write(self.before)

"""A file system that can be frozen. As with a hung disk, no signal ends a write to it."""
import contextlib
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator

from lab.expect import check
from lab.needs import Missing, require
from lab.process import run

SIZE = "256M"
# Another process thaws it, so that this happens even if the test is killed.
FREEZE = 'fsfreeze --freeze "$0" && { echo frozen; read -r -t 120; fsfreeze --unfreeze "$0"; }'


@contextlib.contextmanager
def own_disk() -> Iterator[str]:
    """Yields the folder of a new ext4 file system."""
    require("mkfs.ext4", "fsfreeze")
    with tempfile.TemporaryDirectory(prefix="pollis-disk") as folder:
        image, point = f"{folder}/image", f"{folder}/mount"
        pathlib.Path(point).mkdir()
        run("mkfs.ext4", "-q", image, SIZE)
        try:
            run("mount", "-o", "loop", image, point)
        except subprocess.CalledProcessError as error:
            raise Missing(f"no loop device can be mounted: {error.stderr}") from error
        try:
            yield point
        finally:
            run("umount", "--lazy", point)


@contextlib.contextmanager
def frozen(point: str) -> Iterator[None]:
    with subprocess.Popen(["bash", "-c", FREEZE, point], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          start_new_session=True) as freezer:
        check(freezer.stdout is not None and freezer.stdout.readline() == b"frozen\n", f"{point} is frozen")
        yield


def blocked_threads(pid: int) -> list[str]:
    """The names of the process's threads that wait for a frozen file system."""
    names = []
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):
            if "percpu_rwsem_wait" in (thread / "wchan").read_text():
                names.append((thread / "comm").read_text().strip())
    return names

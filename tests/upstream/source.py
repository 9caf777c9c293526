"""The source tree that the tests are taken from, and the stock programs that belong to it."""
from __future__ import annotations

import dataclasses
import os
import pathlib
import re
import subprocess
import tempfile

from lab import settings, stock

from . import SetupError

VERSION = "7.0.15"
CACHE = pathlib.Path(settings.CACHE, "redis-suite")
APT_SOURCES = """Types: deb-src
URIs: http://deb.debian.org/debian
Suites: bookworm
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
"""


@dataclasses.dataclass(frozen=True)
class Source:
    path: pathlib.Path
    family: str  # "redis" or "valkey"
    tools: pathlib.Path  # the folder of the stock server and its command-line tools
    stock_version: str

    def tool(self, name: str) -> pathlib.Path:
        return self.tools / f"{self.family}-{name}"


def download() -> pathlib.Path:
    """Unpacks Debian's source package once. The machine's apt lists and settings are not used."""
    source = CACHE / f"redis-{VERSION}"
    if source.exists():
        return source
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as folder:
        home = pathlib.Path(folder)
        for name in ("parts", "lists/partial", "cache/archives/partial"):
            (home / name).mkdir(parents=True)
        (home / "parts" / "source.sources").write_text(APT_SOURCES, encoding="ascii")
        options = ["Dir::Etc::SourceList=/dev/null", f"Dir::Etc::SourceParts={home}/parts",
                   f"Dir::State::Lists={home}/lists", f"Dir::Cache={home}/cache",
                   "APT::Sandbox::User=root"]
        apt = ["apt-get", *(word for option in options for word in ("-o", option))]
        for arguments in (["update"], ["source", "--download-only", "redis"]):
            done = subprocess.run([*apt, *arguments], cwd=home, capture_output=True, text=True,
                                  check=False, timeout=300)
            if done.returncode != 0:
                raise SetupError(f"cannot download Debian's source package: {done.stderr.strip()}")
        archive = next(home.glob(f"redis_{VERSION}*.orig.tar.gz"), None)
        if archive is None:
            raise SetupError(f"Debian's archive has another version of Redis than {VERSION}")
        subprocess.run(["tar", "xzf", archive, "-C", home], check=True, timeout=60)
        if not source.exists():  # another run may have been faster
            (home / source.name).rename(source)
    return source


def find(path: pathlib.Path | None, tools: pathlib.Path | None) -> Source:
    """The tree at path, or Debian's. The stock server must be of the same release series."""
    path = path.resolve() if path else download()
    family = "valkey" if (path / "tests/support/valkey.tcl").exists() else "redis"
    header = path / "src/version.h"
    if not (path / "tests/test_helper.tcl").exists() or not header.exists():
        raise SetupError(f"{path} is not a source tree of Redis or Valkey")
    series = re.search(rf'{family.upper()}_VERSION "(\d+\.\d+)\.', header.read_text("utf-8"))
    if series is None:
        raise SetupError(f"{header} names no version")
    tools = (tools or pathlib.Path(stock.find(f"{family}-{series[1]}").server).parent).resolve()
    for name in ("server", "cli", "benchmark"):
        if not os.access(tools / f"{family}-{name}", os.X_OK):
            raise SetupError(f"{tools} has no {family}-{name}")
    banner = subprocess.run([tools / f"{family}-server", "--version"], capture_output=True,
                            text=True, check=True, timeout=60).stdout
    version = banner.partition(" v=")[2].partition(" ")[0]
    if not version.startswith(f"{series[1]}."):
        raise SetupError(f"the tests are of {family} {series[1]}, but {tools} has {version}; "
                         "name another folder with --tools")
    return Source(path, family, tools, version)

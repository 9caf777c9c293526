"""Programs that use stock client libraries. Their sources are in tests/interop/clients."""
import os
import pathlib
import shutil
import subprocess
from typing import Self

from redis.crc import key_slot

from lab.expect import check
from lab.needs import Missing, npm_modules, require
from lab.settings import CACHE, ROOT

SOURCES = os.path.join(ROOT, "tests", "interop", "clients")
NODE_CLIENTS = ("ioredis", "node-redis-4", "node-redis", "valkey-glide")


def require_library(package: str, *probe: str) -> None:
    """Raises Missing unless the command probe succeeds. package is Debian's name."""
    require(probe[0])
    if subprocess.run(probe, check=False, capture_output=True, timeout=60).returncode != 0:
        raise Missing(f"{package} not found: run scripts/install-deps --long")


def node_program(source: str) -> list[str]:
    """The command that runs a source file. Like the next six, it raises Missing."""
    return ["env", f"NODE_PATH={npm_modules()}/node_modules", "node", f"{SOURCES}/{source}"]


def python_program(source: str, environment: str = "redis-py", option: str = "-I") -> list[str]:
    """It runs with current packages of conda-forge, since Debian's redis-py has no client-side cache."""
    python = os.path.join(CACHE, "stock", environment, "bin", "python")
    if not os.path.exists(python):
        raise Missing(f"{environment} of conda-forge not found: run scripts/install-deps")
    return [python, option, f"{SOURCES}/{source}"]


def php_program(source: str) -> list[str]:
    require_library("php-redis", "php", "-r", "exit(extension_loaded('redis') ? 0 : 1);")
    return ["php", f"{SOURCES}/{source}"]


def ruby_program(source: str) -> list[str]:
    require_library("ruby-redis", "ruby", "-e", "require 'redis'")
    return ["ruby", f"{SOURCES}/{source}"]


def redis_client_program(source: str) -> list[str]:
    """It runs with the gems redis-client and redis 6, which scripts/lib/newer_clients.py has unpacked."""
    require_library("ruby-connection-pool", "ruby", "-e", "require 'connection_pool'")
    root = pathlib.Path(CACHE, "platforms", "redis-client")
    if not (root / "packages").exists():
        raise Missing("Ruby's redis-client not found: run scripts/install-deps --long")
    return ["ruby", *(f"-I{folder}" for folder in root.glob("usr/**/gems/redis-*/lib")), f"{SOURCES}/{source}"]


def sidekiq_program(source: str) -> list[str]:
    """It runs with Sidekiq 7, which scripts/lib/newer_clients.py has unpacked."""
    require("ruby")
    root = pathlib.Path(CACHE, "platforms", "sidekiq")
    if not (root / "packages").exists():
        raise Missing("Sidekiq 7 not found: run scripts/install-deps --long")
    return ["env", f"GEM_PATH={root}/usr/share/rubygems-integration/all", "ruby", f"{SOURCES}/{source}"]


def go_program(source: str, folder: str) -> list[str]:
    """Compiles the source into folder, with what scripts/lib/newer_clients.py has unpacked."""
    compiler, library = f"{CACHE}/platforms/go", f"{CACHE}/platforms/go-redis"
    if not all(os.path.exists(f"{root}/packages") for root in (compiler, library)):
        raise Missing("go-redis not found: run scripts/install-deps --long")
    # An import path with a version is resolved only for a module inside GOPATH.
    module = pathlib.Path(folder, "src", "client")
    module.mkdir(parents=True)
    (module / "go.mod").write_text("module client\n")
    shutil.copy(f"{SOURCES}/{source}", module)
    subprocess.run([f"{compiler}/usr/bin/go", "build"], check=True, cwd=module,
                   env={"GO111MODULE": "off", "CGO_ENABLED": "0", "GOCACHE": f"{compiler}/cache",
                        "GOPATH": f"{folder}:{library}/usr/share/gocode"})
    return [str(module / "client")]


def tag_of(first: int, last: int) -> str:
    """A hash tag whose slot is in that range."""
    tags = (f"{{t{n}}}" for n in range(1000))
    return next(tag for tag in tags if first <= key_slot(tag.encode()) <= last)


class ClusterClient:
    """clients.js or clients.php. It writes and reads keys until stop() or the end of the block."""

    def __init__(self, name: str, argv: list[str], address: tuple[str, int], tag: str) -> None:
        self.name = name
        self.process = subprocess.Popen(
            [*argv, address[0], str(address[1]), tag], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait(timeout=10)

    def ended(self) -> bool:
        return self.process.poll() is not None

    def stop(self) -> str:
        """Returns the program's summary. Fails if it has met an error."""
        try:
            out, _ = self.process.communicate(timeout=30)
        except subprocess.TimeoutExpired as error:
            raise AssertionError(f"{self.name} waits for an answer without end") from error
        status = self.process.returncode
        check(status == 0, f"{self.name} ended with status {status}: {out}")
        return out.strip()

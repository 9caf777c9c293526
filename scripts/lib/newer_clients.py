"""Unpacks client libraries from a newer Debian: go-redis with a compiler, of which Debian 12 has only
version 5, Ruby's redis-client, which it lacks, and redis-rb 6 and Sidekiq 7, which use that.

scripts/install-deps --long runs this file. Nothing is installed on the machine.
"""
import subprocess
import sys

from debian_archive import CACHE, Archive, Unavailable
from platform_builds import NEWEST_SUITE

COMPILER, LIBRARY = CACHE / "go", CACHE / "go-redis"
# The package's other dependencies take 2 GB, and only its extras need them.
PACKAGES = ("golang-github-redis-go-redis-dev", "golang-github-dgryski-go-rendezvous-dev",
            "golang-github-cespare-xxhash-v2-dev")
SIDEKIQ_SUITE = "trixie"  # Sidekiq 8 needs a newer Ruby than Debian 12 has
SIDEKIQ = ("ruby-sidekiq", "ruby-redis-client", "ruby-connection-pool", "ruby-concurrent", "ruby-rack")


def main() -> None:
    architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    archive = Archive(NEWEST_SUITE, architecture)
    try:
        archive.unpacked(COMPILER.name, ["golang-go"], dependencies=True)
        archive.unpacked(LIBRARY.name, PACKAGES, dependencies=False)
        archive.unpacked("redis-client", ["ruby-redis-client", "ruby-redis"], dependencies=False)
        Archive(SIDEKIQ_SUITE, architecture).unpacked("sidekiq", SIDEKIQ, dependencies=False)
    except Unavailable as error:
        sys.exit(f"client libraries: {error}")


if __name__ == "__main__":
    main()

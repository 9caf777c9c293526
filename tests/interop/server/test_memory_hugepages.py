"""Nodes on real hugepages keep their size. The figures are the kernel's."""
import contextlib
import os
import pathlib
import re
import tempfile

import pytest

from lab import BUILD, OPEN, Connection, Hugepages, Processes, run, wait_until
from lab.background import Repeating, running
from lab.needs import meminfo
from lab.node import pollis_command
from lab.resp import fields

pytestmark = [pytest.mark.long, pytest.mark.alone]  # they use all free hugepages
SIZE_MB = 200
VALUE = b"v" * 100_000
OPTIONS = (*OPEN, "--save", "", "--maxclients", "100", "--maxmemory-policy", "allkeys-lru")


def free_mb():
    return Hugepages.free() * meminfo("Hugepagesize") // 1024


def mapped_mb(process):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"HugetlbPages:\s*(\d+)", status)[1]) // 1024


@contextlib.contextmanager
def hugetlbfs(options="defaults"):
    with tempfile.TemporaryDirectory(prefix="pollis-huge") as point:
        run("mount", "-t", "hugetlbfs", "-o", options, "none", point)
        try:
            yield point
        finally:
            run("umount", "--lazy", point)


class Cache:
    """A node on a tap of its own."""

    def __init__(self, processes, number, memory):
        self.processes, self.number, self.keys = processes, number, 0
        self.address = (f"10.77.{number}.2", 6379)
        self.argv = [f"{BUILD}/app/pollis", "--lcores", "(0-1)@(0-1)", *memory.split(), "--no-pci", "--no-telemetry",
                     "--file-prefix", f"pollis-huge{number}", "--vdev", f"net_tap0,iface=dtap{number}", "--",
                     "--ip", f"{self.address[0]}/24", *OPTIONS]
        self.environment = {**os.environ, "RUNTIME_DIRECTORY": processes.folder}
        self.start()

    def start(self):
        self.process = self.processes.serve(f"node{self.number}", self.argv, env=self.environment)
        run("ip", "addr", "replace", f"10.77.{self.number}.1/24", "dev", f"dtap{self.number}")
        run("ip", "link", "set", f"dtap{self.number}", "up")

    def info(self, name):
        with Connection(self.address, 20) as client:
            return int(fields(client.call("INFO"))[name])

    def write(self, megabytes):
        with Connection(self.address, 20) as client:
            for self.keys in range(self.keys + 1, self.keys + 1 + megabytes * 10):
                client.call("SET", self.keys, VALUE)

    def fill(self):
        evicted = self.info("evicted_keys")
        self.write((self.info("mem_capacity") >> 20) + 20)
        assert self.info("evicted_keys") > evicted


@pytest.mark.parametrize("memory", [
    "--in-memory -m {size}", "--in-memory --socket-mem {size}", "--in-memory --single-file-segments -m {size}",
    "--in-memory -m {size} --socket-limit 1000", "--in-memory --match-allocations -m {size}",
    "--huge-dir {mount} -m {size}", "--huge-dir {mount} --huge-unlink -m {size}",
    "--huge-dir {mount} --legacy-mem -m {size}", "--in-memory --socket-limit {above}"])
def test_a_full_node_has_the_size_that_it_was_given(memory):
    with Hugepages(2 * SIZE_MB), hugetlbfs() as mount, Processes() as processes:
        node = Cache(processes, 0, memory.format(size=SIZE_MB, above=SIZE_MB + 1, mount=mount))
        assert mapped_mb(node.process) == SIZE_MB
        node.fill()
        with Connection(node.address, 20) as client:  # it takes memory of EAL's heap
            assert client.call("CONFIG", "SET", "loglevel", "warning") == b"OK"
        assert mapped_mb(node.process) == SIZE_MB


def test_a_node_without_a_size_takes_the_free_pages_at_its_start_and_none_later():
    with Hugepages(SIZE_MB), Processes() as processes:
        size = free_mb()
        node = Cache(processes, 0, "--in-memory")
        assert mapped_mb(node.process) == size
        assert f"has taken all {size} MB" in processes.log(node.process)
        assert "EAL:" not in processes.log(node.process)
        assert node.info("mem_capacity") >> 20 > size - 100
        with Hugepages(SIZE_MB):
            node.fill()
            assert mapped_mb(node.process) == size


def test_a_node_without_a_size_stays_within_its_mount():
    with Hugepages(2 * SIZE_MB), hugetlbfs(f"size={SIZE_MB}M") as mount, Processes() as processes:
        node = Cache(processes, 0, f"--huge-dir {mount}")
        node.fill()
        assert mapped_mb(node.process) == SIZE_MB


def test_a_node_without_a_size_keeps_descriptors_for_its_port():
    with Hugepages(3 * SIZE_MB), Processes(("prlimit", "--nofile=256")) as processes:
        Cache(processes, 0, "--in-memory").fill()


def test_a_size_that_is_too_small_is_an_error():
    with Hugepages(SIZE_MB), Processes() as processes:
        argv = [word.replace("--no-huge", "--in-memory") for word in pollis_command("small", "net_tap0", "(0-1)@0", 16)]
        ended = processes.run([*argv, "--ip", "10.77.0.2/24", *OPTIONS], 40)
        assert ended.returncode == 1 and "increase EAL memory (-m" in ended.stderr


@pytest.mark.parametrize("pages", ("--in-memory", "--huge-dir {}"))
def test_two_full_nodes_share_a_reserve_and_each_restarts_while_the_other_takes_writes(pages):
    with Hugepages(2 * SIZE_MB + 20), hugetlbfs() as mount, Processes() as processes:
        size = (free_mb() - 20) // 4 * 2
        nodes = [Cache(processes, number, f"{pages.format(mount)} -m {size}") for number in (0, 1)]
        for killed, other in (nodes, nodes[::-1]):
            killed.fill()
            other.fill()
            killed.process.kill()
            killed.process.wait()
            wait_until(lambda: free_mb() > size // 4, "the keeper has freed the pages of the keys")
            other.fill()
            with running(Repeating(lambda node=other: node.write(1))):
                killed.start()
            assert [mapped_mb(node.process) for node in nodes] == [size, size]

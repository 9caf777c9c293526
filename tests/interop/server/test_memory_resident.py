"""The memory that the kernel counts for a node that was given neither hugepages nor a size."""
import contextlib
import pathlib
import re
import resource

import pytest

from lab import PORT, Connection, Refusal, keeper, stock, wait_until
from lab.needs import Hugepages, require
from lab.oom import MemoryGroup
from lab.process import run
from lab.resp import fields
from lab.settings import BUILD
from lab.shared import HOST_IP, Host

MB = 1 << 20
POLLIS = f"{BUILD}/app/pollis"
ADDRESS = (HOST_IP, PORT)
BATCH = 4 * MB
WRITE = """local value = string.rep('v', ARGV[3])
for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do redis.call('SET', 'key:' .. i, value) end"""
THIN_OUT = """for i = 0, ARGV[1] - 1 do if i % 16 > 0 then redis.call('DEL', 'key:' .. i) end end"""


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


def command(way):
    if way == "valkey":
        return [stock.find("valkey-9.1").server]
    return [POLLIS, "--interface", "eth0"] if way == "interface" else [POLLIS]


def kernel_figure(pid, name, file="status"):
    text = pathlib.Path(f"/proc/{pid}/{file}").read_text()
    return int(re.search(rf"{name}:\s*(\d+)", text)[1]) * 1024


class Server:
    def __init__(self, host, client):
        self.host, self.call, self.pid = host, client.call, host.process.pid
        self.keys = 0

    def info(self, name):
        return int(fields(self.call("INFO"))[name])

    def resident(self):
        return kernel_figure(self.pid, "VmRSS") + kernel_figure(self.pid, "HugetlbPages")

    def falls_to(self, most, when):
        wait_until(lambda: self.resident() <= most,
                   lambda: f"{when}: at most {most / MB:.0f} MB, not {self.resident() / MB:.0f}")
        wait_until(lambda: abs(self.info("used_memory_rss") - self.resident()) < 2 * MB,
                   "used_memory_rss is the kernel's figure")
        print(f"{when}: {self.resident() / MB:.1f} MB")

    def write(self, total, size):
        for _ in range(total // BATCH):
            self.call("EVAL", WRITE, 0, self.keys, BATCH // size, size)
            self.keys += BATCH // size


@contextlib.contextmanager
def serving(*argv):
    with Host() as host:
        host.start(argv=[*argv, "--save", "", "--protected-mode", "no"])
        with Connection(ADDRESS, 60) as client:
            yield Server(host, client)


@pytest.mark.parametrize("way, size", [("kernel", 4000), long("kernel", 100), long("kernel", 1000),
                                       long("kernel", 1000000), long("interface", 1000),
                                       long("valkey", 4000)])
def test_a_cache_takes_little_more_than_a_raised_maxmemory_and_returns_it(way, size):
    with serving(*command(way), "--maxmemory", "16mb", "--maxmemory-policy", "allkeys-lru") as server:
        server.falls_to(40 * MB, "empty")
        empty = server.resident()
        server.call("CONFIG", "SET", "maxmemory", "400mb")
        server.write(480 * MB, size)
        assert server.info("evicted_keys") > 0 and server.info("used_memory") > 390 * MB
        server.falls_to(460 * MB, "full")
        server.call("FLUSHALL")
        server.falls_to(empty + 30 * MB, "flushed")


@pytest.mark.long
def test_a_cache_of_small_values_takes_little_more_than_maxmemory():
    with serving(POLLIS, "--maxmemory", "400mb", "--maxmemory-policy", "allkeys-lru") as server:
        for turn in range(9):  # two runs may draw the same numbers: the seed is the time XOR the pid
            run("redis-benchmark", "-h", HOST_IP, *"-r 100000000 -n 400000 -P 32 -q".split(),
                "SET", f"{turn:03}:__rand_int__", "v" * 100)
        assert server.info("evicted_keys") > 0
        server.falls_to(460 * MB, "full")


def test_a_script_waits_until_the_excess_of_the_one_before_is_evicted():
    with serving(POLLIS, "--maxmemory", "200mb", "--maxmemory-policy", "allkeys-lru") as server, \
            Connection(ADDRESS, 60) as client:
        for turn in range(0, 120, 4):
            client.send(*(("EVAL", WRITE, 0, 1024 * (turn + i), 1024, 4000) for i in range(4)))
            assert [client.receive() for _ in range(4)] == [None] * 4
        assert 200 * MB < server.info("used_memory_peak") < 200 * MB + 1.5 * BATCH


@pytest.mark.parametrize("way", ("kernel", long("interface")))
def test_an_empty_cluster_node_is_small_too(way):
    with serving(*command(way), "--cluster-enabled", "yes") as server:
        server.falls_to(40 * MB, "empty")


@pytest.mark.parametrize("way", ("kernel", long("interface"), long("valkey")))
def test_idle_clients_keep_little_of_their_buffers(way):
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    value = b"v" * 150000
    with serving(*command(way)) as server, contextlib.ExitStack() as stack:
        before = server.resident()
        clients = [stack.enter_context(Connection(ADDRESS, 60)) for _ in range(1000)]
        for client in clients:
            client.send(("SET", "key", value), ("GET", "key"))
        assert all((client.receive(), client.receive()) == (b"OK", value) for client in clients)
        server.falls_to(before + 16 * MB, f"with idle clients, from {before / MB:.1f} MB")


@pytest.mark.parametrize("eal", ([], long(["--no-huge", "-m", "512", "--"])), ids=("grows", "-m"))
def test_the_pages_between_live_keys_are_returned(eal):
    with serving(POLLIS, *eal) as server:
        empty = server.resident()
        server.write(100 * MB, 60000)
        server.call("EVAL", THIN_OUT, 0, server.keys)
        server.falls_to(empty + 30 * MB, "thinned out")
        assert all(server.call("GET", f"key:{i}") == b"v" * 60000 for i in range(0, server.keys, 16))


@pytest.mark.long
def test_a_cache_whose_values_change_their_size_stays_near_maxmemory():
    with serving(POLLIS, "--maxmemory", "400mb", "--maxmemory-policy", "allkeys-random") as server:
        server.write(400 * MB, 1100)
        server.write(300 * MB, 3000)
        server.falls_to(460 * MB, "changed")


@pytest.mark.long
def test_hugepages_count_as_resident():
    with Hugepages(256), serving(POLLIS, "--in-memory", "-m", "256", "--") as server:
        assert server.info("used_memory_rss") > 256 * MB


@pytest.mark.parametrize("limit", (f"--data={400 * MB}:", long(f"--as={1024 * MB}")))
def test_at_a_limit_of_the_process_writes_are_refused(limit):
    """The kernel applies RLIMIT_DATA at the same calls as strict overcommit."""
    require("prlimit")
    with serving("prlimit", limit, POLLIS) as server:
        assert len(keeper.keepers_of(server.pid)) == 2
        capacity = server.info("mem_capacity")
        with pytest.raises(Refusal, match="OOM"):
            server.write(1024 * MB, 60000)
        print(f"{server.info('used_memory') >> 20} MB of a capacity of {capacity >> 20} MB")
        assert server.info("used_memory") > capacity / 2 > 32 * MB
        assert server.call("GET", "key:0") == b"v" * 60000
        server.call("FLUSHALL")
        wait_until(lambda: server.call("SET", "key", "value"), "writes work", tolerate=(Refusal,))


@pytest.mark.long
def test_the_node_follows_a_limit_that_is_raised():
    with serving("prlimit", f"--data={400 * MB}:", POLLIS) as server:
        with pytest.raises(Refusal, match="OOM"):
            server.write(400 * MB, 60000)
        resource.prlimit(server.pid, resource.RLIMIT_DATA, (resource.RLIM_INFINITY,) * 2)
        wait_until(lambda: server.info("mem_capacity") > 400 * MB, "the capacity grows")
        wait_until(lambda: server.call("SET", "key", "value"), "writes work", tolerate=(Refusal,))
        server.write(200 * MB, 60000)


@pytest.mark.parametrize("file", ["memory.max", "memory.high"])
def test_the_capacity_follows_either_limit_of_a_cgroup(file):
    """The node sees a folder with that file in place of the cgroups."""
    pretend = f'mount -t tmpfs none /sys/fs/cgroup && echo {300 * MB} >/sys/fs/cgroup/{file} && exec "$@"'
    with serving("unshare", "--mount", "sh", "-c", pretend, "sh", POLLIS) as server:
        assert 250 * MB < server.info("mem_capacity") <= 300 * MB


@pytest.mark.long  # it needs a memory cgroup
def test_a_cache_fits_a_container_that_is_sized_as_for_redis():
    with MemoryGroup() as group:
        group.limit(512 * MB)
        with serving(*group.prefix, POLLIS, "--maxmemory", "409mb", "--maxmemory-policy",
                     "allkeys-lru") as server:
            server.write(800 * MB, 1000)
            print(f"the cgroup counts {group.used() >> 20} MB")
        assert group.kills() == 0

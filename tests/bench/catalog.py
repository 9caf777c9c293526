"""The names that scripts/bench takes. To add a benchmark, write a module with main() and a row."""
from typing import NamedTuple


class Benchmark(NamedTuple):
    module: str  # in this package
    summary: str
    build: str | None = None  # the argument of scripts/build, which runs first
    packages: str | None = None  # the option of scripts/install-deps, which runs before that


VHOST = Benchmark("vhost.cli", "the main table, or those that --only names")
TABLES = ("scripts", "aof")
BENCHMARKS = {
    "address": Benchmark("address", "a service address: the gap of each library, beside Valkey's sentinels; new connections", "release", "--long"),
    "backup": Benchmark("backup", "the pause of pollis-backup, and the time and memory of a restore", "node", "--all"),
    "bulk": Benchmark("bulk", "saves and rewrites on a slow disk, and a migration of mixed data", "release", "--all"),
    "cluster-address": Benchmark("cluster_address", "cluster clients' gaps with service addresses, without, and with Valkey", "release", "--long"),
    "busy-set": Benchmark("busy_set", "a replica set: writers on a full link beside Valkey, and silent members beside a release", "release", "--all"),
    "cuts": Benchmark("cuts", "the recovery of a shard after a cut, a killed container and SIGTERM", "release", "--all"),
    "distance": Benchmark("distance", "a replica that is far away or slow", "node", "--long"),
    "expiry": Benchmark("expiry", "the delay of the event of an expired key", "node", "--all"),
    "failures": Benchmark("failures", "the outage after each kind of failure", "release", "--all"),
    "figures": Benchmark("figures", "no benchmark: copies the results into the README and the manual"),
    "fixed-rates": Benchmark("latency", "the latency of GET at fixed rates", "release", "--all"),
    "incident": Benchmark("incident", "after a crash or restart: the gap of each library, and the time without a copy", "release", "--long"),
    "instructions": Benchmark("instructions", "instructions per request, against the recorded counts", "count"),
    "interface": Benchmark("interface", "a node on a shared interface"),
    "job-rate": Benchmark("job_rate", "BullMQ's jobs per second on a replica set, beside Valkey", "release", "--all"),
    "jobs": Benchmark("jobs", "the CPU time of whole jobs, such as a save, a full sync and a reshard", "node", "--all"),
    "latency": Benchmark("tail.cli", "the latency of GET beside pipelines and jobs", "release"),
    "lcores": Benchmark("lcores", "two data lcores against one"),
    "limits": Benchmark("limits", "latency and CPU use against fixed limits", "release", "--test"),
    "lossless": Benchmark("lossless", "SET with sync-replication", "release"),
    "lost-host": Benchmark("lost_host", "the gap of a synchronous shard, beside etcd", "release", "--long"),
    "many-members": Benchmark("many_members", "pollis-cluster set against pollis-status, on 1,000 mock nodes"),
    "memory": Benchmark("memory", "resident bytes per element of realistic data, also on a replica and after a restart", "node", "--all"),
    "migration": Benchmark("migration", "the time to move slots atomically", "release"),
    "one-writer": Benchmark("one_writer", "one client with the append-only file, on the same wire"),
    "production": Benchmark("production", "the cost of a deployment's settings", "release", "--long"),
    "quick-failover": Benchmark("quick_failover", "the gap after a crash or a lost host", "release", "--long"),
    "sentinel": Benchmark("sentinel", "a replica set: the gap of each Sentinel client, beside Valkey's sentinels", "release", "--long"),
    "shapes": Benchmark("shapes", "the CPU time of commands, saves and loads", "release", "--long"),
    "shard-timeout": Benchmark("shard_soak", "false elections with cluster-shard-timeout", "node"),
    "stalls": Benchmark("stalls", "the longest wait of a small GET beside large jobs", "release", "--long"),
    "stream": Benchmark("stream", "the cost of a pipelined SET with and without a replica", "release"),
    "sync": Benchmark("sync", "full syncs, snapshots and resharding"),
    "veth": Benchmark("veth", "valkey-benchmark through XDP, with small and large values"),
}


def listing() -> str:
    rows = (f"  {name:17}{benchmark.summary}" for name, benchmark in BENCHMARKS.items())
    return "\n".join(("NAME is a table of --only, or one of these benchmarks, each with its own --help:", *rows))

"""The table "aof": SET with the append-only file, beside Valkey."""
import tempfile
from collections.abc import Sequence

from bench.vhost.servers import VALKEY_PORT, Pollis, Redis, fail, find_valkey, load, measure
from bench.vhost.shape_list import Shape
from lab import Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict

AOF_LOADS, AOF_KEYS = ((1, 1), (64, 1), (64, 16)), 100000  # connections and pipeline
AOF_RATIO_MIN, AOF_REPLY_FIRST_MIN = 1, 0.8  # of Valkey's rate, and of our own without a file


def aof_runs(processes: Processes, valkey: str, policy: str, wanted: Sequence[Shape], seconds: float,
             rounds: int) -> list[list[Run]]:
    """For each shape, the best runs of Pollis and of Valkey. Neither rewrites its file meanwhile."""
    with tempfile.TemporaryDirectory(dir=processes.folder) as folder:
        def options(name: str) -> list[str]:
            on = ["--appendonly", "yes", "--appendfsync", policy.replace("reply-first", "everysec")] if policy != "off" else []
            on += ["--aof-write-before-reply", "no"] if (name, policy) == ("pollis", "reply-first") else []
            return ["--dir", folder, "--appenddirname", name, "--auto-aof-rewrite-percentage", "0", *on]
        ours = Pollis(processes, options=["--rx-mbufs", 65535, *options("pollis")])
        theirs = Redis(processes, "valkey", valkey, VALKEY_PORT, options("valkey"))
        load(processes, (ours, theirs), wanted[0])
        runs = [measure(processes, (ours, theirs), shape, rounds, seconds) for shape in wanted]
        processes.stop(ours.node)
        processes.stop(theirs.server)
    return runs


def aof_table(processes: Processes, seconds: float, rounds: int) -> bool:
    valkey = find_valkey() or fail("the table aof needs Valkey")
    wanted = [Shape("set", connections, pipeline, 64, AOF_KEYS) for connections, pipeline in AOF_LOADS]
    print(f"\n{'appendfsync':<11} {'shape':<16} {'pollis/s':>9} {'valkey/s':>9} {'ratio':>6} {'of off':>6} {'cycles/req':>10} {'busy':>5}")
    runs: dict[str, list[list[Run]]] = {}
    for policy in ("off", "reply-first", "everysec", "always"):
        runs[policy] = aof_runs(processes, valkey, policy, wanted, seconds, rounds)
        for shape, (ours, theirs), (off, _) in zip(wanted, runs[policy], runs["off"]):
            print(f"{policy:<11} {shape.name:<16} {ours['rps']:>9.0f} {theirs['rps']:>9.0f} {ours['rps'] / theirs['rps']:>6.2f} "
                  f"{ours['rps'] / off['rps']:>6.2f} {ours['cycles_per_request']:>10.0f} {100 * ours['server_busy']:>3.0f} %", flush=True)
    good = True
    for i, shape in enumerate(wanted):
        share = runs["reply-first"][i][0]["rps"] / runs["off"][i][0]["rps"]
        good &= say_verdict(share >= AOF_REPLY_FIRST_MIN, f"reply-first, {shape.name}: {share:.2f} of the rate "
                            f"without a file; wanted: {AOF_REPLY_FIRST_MIN}")
        for policy in ("everysec", "always"):
            ratio = runs[policy][i][0]["rps"] / runs[policy][i][1]["rps"]
            good &= say_verdict(ratio >= AOF_RATIO_MIN, f"{policy}, {shape.name}: {ratio:.2f} times Valkey; wanted: {AOF_RATIO_MIN}")
    return good

"""A primary that is written to as fast as its clients can, and a replica of ours with one or more data lcores: does it keep up?

    print(measure(lcores=2, seconds=4).line())

Both are on taps in one namespace. Offsets are read twice while the load runs, so both rates are of the same time.
"""
import dataclasses
import json
import subprocess
import time

from lab import BUILD, Cluster, Who, check, fields, wait_until

MEGABYTES = 768
CLIENTS = ("--connections", "8", "--pipeline", "64", "--mix", "0:100", "--keys", "1000000")
SETTLE_S = 1.0  # after the clients have begun, and before they end
CATCH_UP_S = 60


@dataclasses.dataclass
class KeptUp:
    lcores: int
    written: float  # by the primary's clients, in a second
    share: float  # of it that the replica applied in the same time
    behind_s: float  # until it had the rest, when the clients had ended
    still: float  # share of the time in which all its data lcores stood still
    longest_us: float  # that they did

    def line(self) -> str:
        return (f"{self.lcores} data lcores: {self.written:8.0f} writes/s at the primary, {self.written * self.share:8.0f} at the replica "
                f"({self.share:.2f} times), equal {self.behind_s:.2f} s later; all stood still {self.still:.1%} of the time, at most "
                f"{self.longest_us:.0f} us; {self.written * self.share / max(self.still, 1e-9) / 1e6:.2f} M writes in a second of that")


def pair(lcores: int) -> Cluster:
    """Node 1 with one data lcore, and node 2 that follows it."""
    placement = {1: "0@0,1@0", 2: ",".join(["0@1", *(f"{i}@{i % 2}" for i in range(1, lcores + 1))])}
    lab: Cluster = Cluster(2, options=["--cluster-enabled", "no", "--rx-mbufs", "8192", "--queues", "1"], memory=MEGABYTES, lcores=placement.__getitem__,
                           own_options=lambda who: [] if who == 1 else ["--replicaof", "{} {}".format(*lab.address(1))])
    return lab


def info(lab: Cluster, who: Who, section: str) -> dict[str, str]:
    return fields(lab.cli(who, "INFO", section))


def offset(lab: Cluster, who: Who) -> int:
    return int(info(lab, who, "replication")["master_repl_offset"])


def standstill(lab: Cluster) -> tuple[float, float, float]:
    """Seconds so far, of these how many all stood still, and the longest time."""
    f = info(lab, 2, "dpdk")
    hz = float(f["tsc_hz"])
    return time.monotonic(), int(f["standstill_cycles"]) / hz, int(f["longest_standstill_cycles"]) / hz


def measure(lcores: int, seconds: float) -> KeptUp:
    with pair(lcores) as lab:
        wait_until(lambda: info(lab, 2, "replication").get("master_link_status") == "up", "the replica follows", 20)
        load = subprocess.Popen(["ip", "netns", "exec", lab.name, f"{BUILD}/app/bench/pollis-bench-sockets", "--server", f"{lab.address(1)[0]}:6379",
                                 "--json", "--quiet", "--seconds", str(seconds + 2 * SETTLE_S), *CLIENTS], stdout=subprocess.PIPE, text=True)
        time.sleep(SETTLE_S)
        before, still = (offset(lab, 1), offset(lab, 2)), standstill(lab)
        time.sleep(seconds)
        after, later = (offset(lab, 1), offset(lab, 2)), standstill(lab)
        out = load.communicate(timeout=60)[0]
        ended = time.monotonic()
        check(load.returncode == 0, "the clients of the primary failed")
        wait_until(lambda: offset(lab, 1) == offset(lab, 2), "the replica has all", CATCH_UP_S)
        behind = time.monotonic() - ended
        check(lab.cli(1, "DBSIZE") == lab.cli(2, "DBSIZE"), "both have the same keys")
        return KeptUp(lcores, json.loads(out)["rps"], (after[1] - before[1]) / (after[0] - before[0]), behind,
                      (later[1] - still[1]) / (later[0] - still[0]), later[2] * 1e6)

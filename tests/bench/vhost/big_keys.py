"""The tables "bigkeys" and "steps": latency while keys with millions of members change."""
from bench.vhost.servers import Pollis, Redis, Server, checked, client
from lab import BUILD, Hugepages, Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict
from lab.vhost import SERVER_CORE

STEPS_MB, STEP_US_MAX = 6144, 1000
BIG_RATE, BIG_SECONDS, BIG_P999_MAX, BIG_ROUNDS = 20000, 2, 2, 3  # requests/s of 16 clients, beside the one that works on the large key


class BigKey:
    """fill: for each of members, first. aside: what one connection then does to it, so many times (0: for as long); small: the same to a small key."""

    def __init__(self, name: str, members: int, fill: str | None, aside: str, small: str, requests: int = 0) -> None:
        self.name, self.members, self.fill, self.aside, self.small, self.requests = name, members, fill, aside, small, requests


def big_keys(quick: bool) -> list[BigKey]:
    million = 100000 if quick else 1000000
    return [
        BigKey("DEL set", 10 * million, "SADD set {key}", "DEL set", "DEL small", 1),
        BigKey("DEL zset", 10 * million, "ZADD zset {number} {key}", "DEL zset", "DEL small", 1),
        BigKey("write zset", 2 * million, "ZADD ranks {number} {key}", "ZINCRBY ranks 1000000007 {key}", "ZINCRBY rank 1 {value}"),
        BigKey("grow hash", 5 * million, None, "HSET hash {key} {value}", "HSET fields field {value}", 5 * million)]


def big_run(processes: Processes, server: Server, key: BigKey, aside: str, requests: int) -> Run:
    return checked(processes, server, key.name, ["--connections", 17, "--pipeline", 16, "--rate", BIG_RATE, "--seconds", BIG_SECONDS, "--value-size", 16,
                                                 "--keys", key.members, "--command", "GET other", "--reply", "bulk:16", "--aside", aside] +
                   (["--aside-requests", requests] if requests else []))


def big_key_row(processes: Processes, server: Server, key: BigKey) -> float:
    """Answers how many times p99.9 is that beside a small key."""
    client(processes, server, ["--load-only", "--connections", 1, "--keys", 1, "--value-size", 16, "--fill", f"DEL {key.aside.split()[1]}"])
    if key.fill:
        client(processes, server, ["--load-only", "--connections", 16, "--keys", key.members, "--value-size", 16, "--fill", key.fill])
    small = big_run(processes, server, key, key.small, 0)
    big = big_run(processes, server, key, key.aside, key.requests)
    times, interrupted = big["p999_us"] / small["p999_us"], big["server_growth"].get("turns_interrupted", 0)
    long, beside = (sum(run["server_growth"].get(f"turns_from_{1 << i}ms", 0) for i in range(6)) / run["seconds"] for run in (big, small))
    print(f"{key.name:<11} {key.members:>8} {server.name:<7} {big['aside'] / big['seconds']:>8.0f} {big['p999_us']:>9.0f} {small['p999_us']:>9.0f} "
          f"{times:>7.1f} {big['max_us'] / 1000:>9.1f} ms" +
          (f" {long:>15.1f} {beside:>9.1f} {interrupted:>11.0f}" if server.name == "pollis" else ""), flush=True)
    return times


def big_key_table(processes: Processes, quick: bool) -> bool:
    """A pause of the host's comes in one round and not in another, what the node does in each. Turns of 1 ms and more are shown, not judged:
    on a machine whose host pauses for as long, a loop that does nothing has them too. step_table() judges."""
    print(f"\n{'key':<11} {'members':>8} {'server':<7} {'aside/s':>8} {'p99.9 us':>9} {'small key':>9} {'times':>7} {'longest wait':>12} "
          f"{'turns >= 1 ms/s':>15} {'small key':>9} {'interrupted':>11}")
    good = True
    for kind in (Pollis, Redis):
        server = kind(processes)
        client(processes, server, ["--load-only", "--connections", 1, "--keys", 1, "--value-size", 16, "--fill", "SET other {value}"])
        for key in big_keys(quick):
            times = [big_key_row(processes, server, key)]
            while kind is Pollis and len(times) < BIG_ROUNDS and min(times) > BIG_P999_MAX:
                times.append(big_key_row(processes, server, key))
            if kind is Pollis:
                good &= say_verdict(min(times) <= BIG_P999_MAX, f"{key.name}: p99.9 {min(times):.1f} times that beside a small key, wanted: at most "
                                    f"{BIG_P999_MAX} in one of {BIG_ROUNDS} rounds")
        processes.stop(server.node if kind is Pollis else server.server)
    return good


def step_table(processes: Processes, quick: bool) -> bool:
    members, megabytes = (100000, 256) if quick else (10000000, STEPS_MB)
    print(flush=True)
    argv = [f"{BUILD}/tests/bench/bench_steps", "--lcores", f"0@{SERVER_CORE}", "--in-memory", "--no-pci", "--no-telemetry", "--log-level", "error",
            "-m", megabytes, "--", members, STEP_US_MAX]
    with Hugepages(megabytes):
        return processes.start("steps", argv, stdout=None, stderr=None).wait(900) == 0

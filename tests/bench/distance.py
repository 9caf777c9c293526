"""Compares Pollis with Valkey 9.1 when the only replica is far away, or behind a slow link.

Each primary has a replica of its own kind. Pollis is on taps, and Valkey on veths.

full sync   60 MB of random values over a round trip of 30 ms; the median of the rounds.
            Target: at most 1.4 times Valkey's time.
writes      2,500 SETs of 10 KB are offered each second, with the replica 30 ms away, and then
            behind 10 Mbit/s. Target: at least 0.95 times the rate that Valkey serves.
one loss    Over a round trip of 10 ms, 1 MB is transferred several times, then 8 KB that lose one
            packet, and then 1 MB again, which is timed: a client's GET, and a SET with WAIT. The
            median of the rounds counts. Linux uses CUBIC here. Target: at most twice Valkey's time.

Needs root and /dev/net/tun. Exit status 2: a target was missed.
"""
import argparse
import random
import statistics
import time
from collections.abc import Callable

from lab import Cluster, Connection, Who, check, fields, stock, wait_until
from lab.distance import Distances
from lab.measure.header import print_header
from lab.measure.local import encode

PEER = "valkey-9.1"
ROUND_TRIP_S, SLOW_MBIT = 0.03, 10
VALUE_SIZE, KEYS, RATE = 10000, 6000, 2500
BATCH = 2  # the client sleeps between pipelines, so that it leaves the cores to the servers
SYNC_RATIO_MAX, WRITE_RATIO_MIN = 1.4, 0.95
LOSS_ROUND_TRIP_S, LARGE, SMALL, WARM_UPS, LOSS_RATIO_MAX = 0.01, 1 << 20, 8000, 4, 2
OPTIONS = ("--cluster-enabled", "no", "--repl-diskless-sync-delay", "0", "--repl-diskless-load", "swapdb")
FAR_HOST = "r2"  # the namespace of the distant client
MBUFS = ("--rx-mbufs", "24000")  # about as many as the default maxclients gives


def full_sync(lab: Cluster, primary: Who, replica: Who) -> float:
    lab.ask(replica, "REPLICAOF", "NO", "ONE")
    lab.ask(replica, "FLUSHALL")
    begun = time.monotonic()
    lab.ask(replica, "REPLICAOF", *lab.address(primary))
    wait_until(lambda: fields(lab.ask(replica, "INFO", "replication"))["master_link_status"] == "up",
               "the full sync ends", 60, every=0.02)
    seconds = time.monotonic() - begun
    check(lab.ask(replica, "DBSIZE") == lab.ask(primary, "DBSIZE"), "the replica has all keys")
    return seconds


def write_rate(lab: Cluster, primary: Who, seconds: float) -> float:
    with Connection(lab.address(primary), 60) as client:
        client.call("INCR", "round")
        check(client.call("WAIT", 1, 50000) == 1, "the replica has caught up")
        batch = encode((b"SET", b"%d" % key, random.randbytes(VALUE_SIZE)) for key in range(BATCH))
        served, begun = 0, time.monotonic()
        while (elapsed := time.monotonic() - begun) < seconds:
            client.socket.sendall(batch)
            check(all(client.receive() == b"OK" for _ in range(BATCH)), "the writes succeed")
            served += BATCH
            time.sleep(max(0, begun + served / RATE - time.monotonic()))
    check("state=online" in lab.text(primary, "INFO", "replication"), "the replica still follows")
    return served / elapsed


def after_one_loss(lab: Cluster, primary: Who, transfer: Callable[[int], object]) -> float:
    """Returns milliseconds. transfer makes the primary send so many bytes, and waits for their arrival."""
    for _ in range(WARM_UPS):
        transfer(LARGE)
    with lab.network.losing_one(primary):
        transfer(SMALL)
    begun = time.monotonic()
    transfer(LARGE)
    return 1000 * (time.monotonic() - begun)


def loss_to_client(lab: Cluster, primary: Who) -> float:
    lab.network.namespace(FAR_HOST).join()
    try:
        client = Connection(lab.address(primary))
    finally:
        lab.network.namespace(FAR_HOST).leave()
    with client:
        for size in (LARGE, SMALL):
            client.call("SET", f"bytes:{size}", random.randbytes(size))
        with lab.network.delayed(FAR_HOST, primary, LOSS_ROUND_TRIP_S):
            return after_one_loss(lab, primary, lambda size: client.call("GET", f"bytes:{size}"))


def loss_to_replica(lab: Cluster, primary: Who, replica: Who) -> float:
    def replicate(size: int) -> None:
        client.call("SET", "bytes", value[:size])
        check(client.call("WAIT", 1, 50000) == 1, "the replica has the write")

    value = random.randbytes(LARGE)
    with lab.network.delayed(replica, primary, LOSS_ROUND_TRIP_S), Connection(lab.address(primary), 60) as client:
        full_sync(lab, primary, replica)
        milliseconds = after_one_loss(lab, primary, replicate)
    lab.ask(replica, "REPLICAOF", "NO", "ONE")
    return milliseconds


def measure_losses(lab: Cluster, primary: Who, replica: Who, rounds: int) -> list[float]:
    """Each round has a new connection."""
    lab.ask(primary, "FLUSHALL")
    return [statistics.median(loss_to_client(lab, primary) for _ in range(rounds)),
            statistics.median(loss_to_replica(lab, primary, replica) for _ in range(rounds))]


def measure(lab: Cluster, primary: Who, replica: Who, seconds: float, rounds: int) -> list[float]:
    with Connection(lab.address(primary)) as client:
        for key in range(KEYS):
            client.call("SET", key, random.randbytes(VALUE_SIZE))
    with lab.network.delayed(replica, primary, ROUND_TRIP_S):
        sync = statistics.median(full_sync(lab, primary, replica) for _ in range(rounds))
        far = write_rate(lab, primary, seconds)
    check(lab.ask(primary, "INCR", "round") > 0, "the primary takes writes")
    wait_until(lambda: lab.ask(replica, "GET", "round") == b"2", "the replica catches up", 60)
    with lab.network.limited(replica, SLOW_MBIT):
        slow = write_rate(lab, primary, seconds)
    lab.ask(replica, "REPLICAOF", "NO", "ONE")
    return [sync, far, slow]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=3, help="of each load (3)")
    parser.add_argument("--rounds", type=int, default=3, help="of the full sync and of the losses (3)")
    args = parser.parse_args()
    print_header(stock.find(PEER).server)
    with Cluster(2, stock=2, options=OPTIONS, network=Distances, version=PEER, memory=512,
                 own_options=lambda who: MBUFS if isinstance(who, int) else ()) as lab:
        ours = measure(lab, 1, 2, args.seconds, args.rounds)
        theirs = measure(lab, "r1", "r2", args.seconds, args.rounds)
        lab.network.use_cubic_and_short_frames("r1")
        ours += measure_losses(lab, 1, 2, args.rounds)
        theirs += measure_losses(lab, "r1", "r2", args.rounds)
    names = ("full sync at 30 ms, s", "SETs a second at 30 ms", "SETs a second at 10 Mbit/s",
             "after a loss, client, ms", "after a loss, replica, ms")
    ratios = [one / other for one, other in zip(ours, theirs)]
    print(f"\n{'':28}{'pollis':>10}{PEER:>12}{'ratio':>8}")
    for row in zip(names, ours, theirs, ratios):
        print("{:28}{:10.2f}{:12.2f}{:8.2f}".format(*row))
    met = (ratios[0] <= SYNC_RATIO_MAX, *(ratio >= WRITE_RATIO_MIN for ratio in ratios[1:3]),
           *(ratio <= LOSS_RATIO_MAX for ratio in ratios[3:]))
    missed = [f"NOT MET: {name}" for name, is_met in zip(names, met) if not is_met]
    print("\n".join(missed) or "All targets are met.")
    return 2 if missed else 0

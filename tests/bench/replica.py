"""Shows how two data lcores divide the work of a replica, and how fast they load a file.

A simulated primary sends a prepared stream over a tap, as fast as the replica takes it. An lcore's
work is its busy time, with the driver. The file is the replica's own dump.rdb, and its time is the
one in the log. Each is measured with one data lcore and with two; the lowest time of the rounds
counts.

Needs root and /dev/net/tun. Exit status 2: a target was missed.
"""
import argparse
import os
import random
import re
import time

from lab import KERNEL_IP, Node, check, wait_until
from lab.fake_primary import PRIMARY_PORT, Primary, rdb
from lab.measure.header import print_header
from lab.measure.local import encode

SHARE_MAX = {"SET": 0.8, "ZADD": 0.7}  # of the busier lcore
MEMBERS = 100  # of a sorted set
PASSES = 4  # over the stream; the first one creates the keys, and is not measured


def stream_of(command: str, count: int) -> bytes:
    draw = random.Random(1).randrange
    if command == "SET":
        return encode((b"SET", b"%016x" % draw(count), b"%064x" % i) for i in range(count))
    return encode((b"ZADD", b"z%d" % draw(count // MEMBERS), b"%d" % draw(1 << 20),
                   b"member:%d" % draw(MEMBERS)) for _ in range(count))


def busy_seconds(node: Node) -> list[float]:
    info = node.redis().info("dpdk")
    count = info["data_lcores"]
    uptime = (info["busy_cycles"] + info["idle_cycles"]) / count / info["tsc_hz"]
    return [info[f"lcore{i}"]["busy_share"] * uptime for i in range(count)]


def apply(node: Node, stream: bytes) -> tuple[float, float]:
    """Returns the seconds for one pass, and the busiest lcore's share of the work."""
    primary, client = Primary(), node.redis()
    client.execute_command("REPLICAOF", KERNEL_IP, PRIMARY_PORT)
    primary.asked()
    primary.whole(rdb(b"REDIS0010"), offset=0)
    primary.acknowledged(0)
    getack = encode([(b"REPLCONF", b"GETACK", b"*")])
    seconds: list[float] = []
    for done in range(PASSES):
        if done == 1:
            before = busy_seconds(node)
        begun = time.monotonic()
        primary.link.sendall(stream)
        primary.link.sendall(getack)
        while int(primary.words()[2]) < done * len(getack) + (done + 1) * len(stream):
            pass
        seconds.append(time.monotonic() - begun)
    work = [now - then for now, then in zip(busy_seconds(node), before)]
    check(client.info("stats")["unexpected_error_replies"] == 0, "no command has failed")
    client.execute_command("REPLICAOF", "NO", "ONE")
    primary.link.close()
    primary.listener.close()
    return min(seconds[1:]), max(work) / sum(work)


def load(node: Node) -> float:
    node.redis().save()
    node.kill()
    node.start()
    pattern = re.compile(r"DB loaded from disk: .* ([\d.]+) seconds")
    wait_until(lambda: pattern.search(node.log()), "the file is loaded")
    return float(pattern.findall(node.log())[0])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--commands", type=int, default=1000000, help="of a stream (1000000)")
    count = parser.parse_args().commands
    print_header()
    print("\ncommand  data lcores  ns a write  busiest lcore's share  ms to load")
    missed = []
    for command, share_max in SHARE_MAX.items():
        stream = stream_of(command, count)
        for lcores, shape in ((1, "one"), (2, "two")):
            os.environ["POLLIS_SHAPE"] = shape
            with Node("--idle-mode", "adaptive") as node:
                seconds, share = apply(node, stream)
                loading = min(load(node) for _ in range(2))
            print(f"{command:7}  {lcores:11}  {seconds / count * 1e9:10.0f}  {share:21.2f}",
                  f" {loading * 1000:10.0f}", flush=True)
        if share > share_max:
            missed.append(f"NOT MET: {command}: an lcore has {share:.2f}; wanted: at most {share_max}")
    print("\n".join(missed) or "All targets are met.")
    return 2 if missed else 0

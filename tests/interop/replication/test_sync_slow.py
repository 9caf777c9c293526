"""A replica a hundred times slower than its primary is written to: it falls behind until it is cut off, in clear words, at a bounded cost, and
catches up when it is itself again.

POLLIS_SLOW_SECONDS: how long it is slow (default 4): it runs for 2 ms of every 200.
"""
import os
import threading
import time

from lab import Cluster, Connection, Refusal, Wires, check, wait_until
from lab.sync import Shard

KEYS = 2000
VALUE = "x" * 2000
LIMIT_MB = 16  # client-output-buffer-limit: what a slow replica can cost, whatever is written
BACKLOG_MB = 16
PATIENCE_SECONDS = 30  # for a busy machine
REASONS = ("was disconnected: output_limit", "was disconnected: silent")


def slow_down(lab, who, over):
    while not over.is_set():
        lab.strike("stop", who)
        time.sleep(0.198)
        lab.recover("stop", who)
        time.sleep(0.002)


def pour(address, until, least=0):
    """Writes as fast as one client can, least megabytes or more; answers how many, and the longest time that a hundred writes took."""
    count, longest = 0, 0.0
    with Connection(address, 20) as node:
        while (begin := time.monotonic()) < until or (count * len(VALUE) < least << 20 and begin < until + PATIENCE_SECONDS):
            node.send(*(("SET", f"pour:{(count + i) % 3000}", VALUE) for i in range(100)))
            check(not any(isinstance(node.receive(), Refusal) for _ in range(100)), "a write was refused")
            longest = max(longest, time.monotonic() - begin)
            count += 100
    return count * len(VALUE) / (1 << 20), longest


def test_a_slow_replica_is_cut_off_at_a_bounded_cost_and_catches_up():
    seconds = float(os.environ.get("POLLIS_SLOW_SECONDS", "4"))
    options = ["--enable-debug-command", "yes", "--repl-ping-replica-period", "1", "--client-output-buffer-limit", f"replica {LIMIT_MB}mb 0 0"]
    with Cluster(2, options=options, network=Wires) as lab:
        shard = Shard(lab, 1, 20)
        shard.begin(KEYS, 2)
        pour(lab.address(1), time.monotonic() + 0.5)  # all keys are there
        shard.equal()
        primary = shard.nodes[1]
        before = shard.memory(1)
        over = threading.Event()
        brake = threading.Thread(target=slow_down, args=(lab, 2, over))
        brake.start()
        written, worst = pour(lab.address(1), time.monotonic() + seconds, 4 * LIMIT_MB + 1)
        over.set()
        after = primary.info("memory")
        grown = (shard.memory(1) - before) / (1 << 20)
        buffers = after["mem_total_replication_buffers"] >> 20
        brake.join()
        told = [reason for reason in REASONS if reason in lab.log(1)]
        shard.wait_up(2)
        shard.equal()
        shard.writer.stop()
        check(written > 4 * LIMIT_MB, f"only {written:.0f} MB were written")
        check(grown < LIMIT_MB, f"{grown:.1f} MB more memory")
        check(buffers <= 2 * LIMIT_MB + BACKLOG_MB, f"{buffers} MB of replication buffers")
        check(told, f"no reason in the log: {lab.log(1)[-500:]}")
        print(f"a slow replica: {written:.0f} MB written meanwhile, a hundred at once in {worst * 1000:.0f} ms at most, {grown:+.1f} MB; it "
              f"{told[0]}, and caught up ({shard.step.total():.0f} s)")


def test_a_replica_that_has_caught_up_is_not_charged_for_a_full_backlog():
    """Redis 7.0 charges it less than 128 KB."""
    options = ["--enable-debug-command", "yes", "--repl-backlog-size", f"{BACKLOG_MB}mb"]
    with Cluster(2, options=options, network=Wires) as lab:
        shard = Shard(lab, 1, 20)
        shard.begin(KEYS, 2)
        shard.writer.stop()
        primary = shard.nodes[1]
        for megabytes in (BACKLOG_MB + 1, 1):  # the stream ends at two places of a segment
            pour(lab.address(1), time.monotonic(), megabytes)
            wait_until(lambda: primary.info("memory")["mem_clients_slaves"] < 128 << 10,
                       lambda: f"the replica costs nothing: {primary.info('memory')}", PATIENCE_SECONDS)
            backlog = primary.info("memory")["mem_replication_backlog"]
            check(backlog >= BACKLOG_MB << 20, f"a backlog of {backlog} bytes")

"""For scripts/cluster --failover and --freeze: ends or stops a primary under load, and prints the
winner's timeline.

Arguments: the primary's IP address, its process ID, and "kill" or "freeze".
"""
import os
import signal
import sys

from lab import PORT, Down, Refusal, wait_until
from lab.measure.failover_probe import STEPS, Outcome, Shard, probe, ready_shard

FAULTS = {"kill": ("Killed", signal.SIGKILL), "freeze": ("Froze", signal.SIGSTOP)}
MEANINGS = {
    "detect": "until the failure was established; a crash notice needs no timeout",
    "wait": "it applied the rest of the stream, and waited for its turn",
    "vote": "a majority of the other primaries, if there are any, voted for it",
    "consent": "only with sync-replication",
    "save": "it saved its new role",
    "switch": "its data lcores began to serve",
}


def show(ip: str, how: str, shard: Shard, outcome: Outcome) -> None:
    timeline = outcome.timeline
    verb, number = FAULTS[how]
    print(f"{verb} the primary {ip} with {number.name} while a client was writing to it.")
    print(f"Its replica {outcome.winner[0]} took over in epoch {timeline['epoch']}, "
          f"cause {timeline['cause']}:")
    for step in (*STEPS, "total"):
        print(f"  {step:8}{float(timeline[f'{step}_ms']):9.2f} ms  {MEANINGS.get(step, '')}".rstrip())
    print(f"The client saw a gap of {outcome.gap_ms:.1f} ms between two acknowledged writes.")
    print(f"Acknowledged writes lost: {outcome.lost} of {outcome.writes}."
          + (f" CLUSTERDOWN answers from another shard: {outcome.cluster_down}." if shard.voters else ""))


def main() -> None:
    ip, pid, how = sys.argv[1], int(sys.argv[2]), sys.argv[3]
    try:
        shard = wait_until(lambda: ready_shard((ip, PORT)),
                           f"the cluster is ok, and {ip} has a replica that is in sync",
                           tolerate=(Down,))
        assert shard
        show(ip, how, shard, probe(shard, lambda: os.kill(pid, FAULTS[how][1])))
    except (AssertionError, Down, Refusal) as error:
        sys.exit(f"cluster: {error}")
    finally:
        if how == "freeze":
            os.kill(pid, signal.SIGCONT)


if __name__ == "__main__":
    main()

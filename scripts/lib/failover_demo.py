"""For scripts/cluster --failover: kills a primary under load, and prints the winner's timeline.

Arguments: the primary's IP address and its process ID.
"""
import os
import pathlib
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))

from lab import PORT, Down, Refusal, wait_until
from lab.measure.failover_probe import STEPS, Outcome, probe, ready_shard

MEANINGS = {
    "detect": "until the failure was established; a crash notice needs no timeout",
    "wait": "it applied the rest of the stream, and waited for its turn",
    "vote": "a majority of the primaries voted for it, and saved their votes",
    "consent": "only with sync-replication",
    "save": "it saved its new role",
    "switch": "its data lcores began to serve",
}


def show(ip: str, outcome: Outcome) -> None:
    timeline = outcome.timeline
    print(f"Killed the primary {ip} with SIGKILL while a client was writing to it.")
    print(f"Its replica {outcome.winner[0]} took over in epoch {timeline['epoch']}, "
          f"cause {timeline['cause']}:")
    for step in (*STEPS, "total"):
        print(f"  {step:8}{float(timeline[f'{step}_ms']):9.2f} ms  {MEANINGS.get(step, '')}".rstrip())
    print(f"The client saw a gap of {outcome.gap_ms:.1f} ms between two acknowledged writes.")
    print(f"Acknowledged writes lost: {outcome.lost} of {outcome.writes}. "
          f"CLUSTERDOWN answers from another shard: {outcome.cluster_down}.")


def main() -> None:
    ip, pid = sys.argv[1], int(sys.argv[2])
    try:
        shard = wait_until(lambda: ready_shard((ip, PORT)),
                           f"the cluster is ok, and {ip} has a replica that is in sync",
                           tolerate=(Down,))
        assert shard
        show(ip, probe(shard, lambda: os.kill(pid, signal.SIGKILL)))
    except (AssertionError, Down, Refusal) as error:
        sys.exit(f"cluster: {error}")


if __name__ == "__main__":
    main()

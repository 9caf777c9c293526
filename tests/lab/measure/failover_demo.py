"""For scripts/cluster --failover and --freeze: ends or stops a primary under load, and prints the
winner's timeline.

Arguments: the primary's IP address, its process ID, "kill" or "freeze", and the service address,
which may be empty.
"""
import os
import signal
import sys
import time

from lab import PORT, Connection, Down, Refusal, wait_until
from lab.background import Background, running
from lab.measure.failover_probe import GIVE_UP_S, STEPS, Outcome, Shard, key_at, probe, ready_shard

FAULTS = {"kill": ("Killed", signal.SIGKILL), "freeze": ("Froze", signal.SIGSTOP)}
MEANINGS = {
    "detect": "until the failure was established; a crash notice needs no timeout",
    "wait": "it applied the rest of the stream, and waited for its turn",
    "vote": "a majority of the other primaries, if there are any, voted for it",
    "consent": "only with sync-replication",
    "save": "it saved its new role",
    "switch": "its data lcores began to serve",
}


class PlainClient(Background):
    """Writes at one address, and connects again after an error. No timeout helps it to leave a lost host."""

    def __init__(self, ip: str, key: str) -> None:
        super().__init__("at the service address", 0.001)
        self.ip, self.key = ip, key
        self.link: Connection | None = None
        self.writes = self.lost = self.value = 0
        self.acknowledged_s = self.gap_s = 0.0

    def turn(self) -> None:
        try:
            self.link = self.link or Connection((self.ip, PORT), GIVE_UP_S)
            value = self.link.call("INCR", self.key)
        except (Down, Refusal):
            self.hang_up()
            return
        now_s = time.monotonic()
        self.gap_s = max(self.gap_s, now_s - (self.acknowledged_s or now_s))
        self.lost += max(0, self.value + 1 - value)
        self.writes, self.value, self.acknowledged_s = self.writes + 1, value, now_s

    def hang_up(self) -> None:
        if self.link:
            self.link.close()
        self.link = None

    def await_write(self) -> None:
        since_s = time.monotonic()
        wait_until(lambda: self.acknowledged_s > since_s, f"a write at {self.ip} succeeds", GIVE_UP_S)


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
    ip, pid, how, service_ip = sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4]
    try:
        shard = wait_until(lambda: ready_shard((ip, PORT)),
                           f"the cluster is ok, and {ip} has a replica that is in sync",
                           tolerate=(Down,))
        assert shard
        clients = [PlainClient(service_ip, f"{{{key_at(shard.primary)}}}plain")] if service_ip else []
        with running(*clients):
            for client in clients:
                client.await_write()
            outcome = probe(shard, lambda: os.kill(pid, FAULTS[how][1]))
            for client in clients:
                client.await_write()
        show(ip, how, shard, outcome)
        for client in clients:
            print(f"A plain client of redis://{client.ip} saw a gap of {client.gap_s * 1000:.1f} ms, "
                  f"and lost {client.lost} of {client.writes} writes.")
    except (AssertionError, Down, Refusal) as error:
        sys.exit(f"cluster: {error}")
    finally:
        if how == "freeze":
            os.kill(pid, signal.SIGCONT)


if __name__ == "__main__":
    main()

"""The gap of an etcd cluster of three after a fault of its leader, for lost_host.py."""
from __future__ import annotations

import base64
import contextlib
import http.client
import json
import os
import random
import signal
import threading
import time
from collections.abc import Iterator
from typing import Any

from lab import Namespace, Processes, Wires, check, wait_until
from lab.background import Repeating, running
from lab.measure.failover_probe import GIVE_UP_S, LOAD_S
from lab.process import Process

MEMBERS = ("r1", "r2", "r3")
CLIENT_PORT, PEER_PORT = 2379, 2380
BEATS = 10  # in an election timeout, as by default
ATTEMPT_S = 0.005  # a follower keeps a request that it has sent to the old leader, so attempts overlap
WRITE = {"key": base64.b64encode(b"probe").decode(), "value": base64.b64encode(b"1").decode()}
TROUBLE = (OSError, http.client.HTTPException)


class Etcd:
    def __init__(self, network: Wires, programs: Processes, timeout_ms: int) -> None:
        self.network, self.programs, self.timeout_ms = network, programs, timeout_ms
        self.processes: dict[str, Process] = {}

    def url(self, who: str, port: int) -> str:
        return f"http://{self.network.address(who)[0]}:{port}"

    def start(self, who: str) -> None:
        clients, peers = self.url(who, CLIENT_PORT), self.url(who, PEER_PORT)
        self.processes[who] = self.programs.start(who, [
            "ip", "netns", "exec", self.network.namespace(who).name, "etcd", "--name", who,
            "--data-dir", f"{self.programs.folder}/{who}",
            "--listen-client-urls", clients, "--advertise-client-urls", clients,
            "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
            "--initial-cluster", ",".join(f"{each}={self.url(each, PEER_PORT)}" for each in MEMBERS),
            "--election-timeout", self.timeout_ms, "--heartbeat-interval", self.timeout_ms // BEATS])

    def call(self, who: str, path: str, body: object) -> Any:
        """Returns None after an error or a second."""
        link = http.client.HTTPConnection(self.network.address(who)[0], CLIENT_PORT, timeout=1)
        with contextlib.closing(link), contextlib.suppress(*TROUBLE):
            link.request("POST", f"/v3/{path}", json.dumps(body))
            reply = link.getresponse()
            return json.load(reply) if reply.status == http.HTTPStatus.OK else None
        return None

    def leader(self) -> str | None:
        """Returns the leader if each member takes a write."""
        if not all(self.call(who, "kv/put", WRITE) for who in MEMBERS):
            return None
        statuses = {who: self.call(who, "maintenance/status", {}) for who in MEMBERS}
        return next((who for who, its in statuses.items()
                     if its and its.get("leader") == its["header"]["member_id"]), None)

    @contextlib.contextmanager
    def fault(self, how: str, who: str) -> Iterator[None]:
        if how == "cut":
            self.network.isolate(who)
        else:
            self.processes[who].send_signal(signal.SIGSTOP if how == "stop" else signal.SIGKILL)
        yield
        if how == "cut":
            self.network.rejoin(who)
        elif how == "stop":
            self.processes[who].send_signal(signal.SIGCONT)
        else:
            self.processes[who].wait()
            self.start(who)

    def gap_ms(self, how: str) -> float:
        """From the sending of the leader's last acknowledged write to another member's first reply."""
        def write() -> None:
            sent_s = time.monotonic()
            if self.call(leader, "kv/put", WRITE) and not accepted:
                sent.append(sent_s)

        def attempt(who: str) -> None:
            if self.call(who, "kv/put", WRITE):
                accepted.append(time.monotonic())

        wait_until(self.leader, "etcd has a leader", GIVE_UP_S, every=0.2)
        time.sleep(1)  # a member that returns can depose the leader
        leader = str(wait_until(self.leader, "etcd has a leader", GIVE_UP_S, every=0.2))
        others = [who for who in MEMBERS if who != leader]
        sent: list[float] = []
        accepted: list[float] = []
        attempts: list[threading.Thread] = []
        with running(Repeating(write)):
            time.sleep(random.uniform(*LOAD_S))
            with self.fault(how, leader):
                while not accepted and len(attempts) < GIVE_UP_S / ATTEMPT_S:
                    time.sleep(ATTEMPT_S)
                    attempts.append(threading.Thread(target=attempt, args=(others[len(attempts) % 2],)))
                    attempts[-1].start()
        for thread in attempts:
            thread.join()
        check(accepted, "etcd elects another leader")
        return (min(accepted) - sent[-1]) * 1000


@contextlib.contextmanager
def etcd_cluster(timeout_ms: int) -> Iterator[Etcd]:
    """timeout_ms: its election timeout."""
    space = Namespace(f"pollis-e{os.getpid()}")
    network = Wires(space, 0)
    try:
        space.join()
        network.lay_out()
        with Processes() as programs:
            cluster = Etcd(network, programs, timeout_ms)
            for who in MEMBERS:
                cluster.start(who)
            yield cluster
            for process in cluster.processes.values():
                process.kill()  # a leader that stops in order first looks for a successor
    finally:
        network.remove()
        space.remove()

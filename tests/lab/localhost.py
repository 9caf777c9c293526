"""Servers that the user nobody starts on ports of localhost, with 1,024 descriptors."""
import os
import shutil
from collections.abc import Sequence
from typing import Self

from lab import stock
from lab.expect import wait_until
from lab.measure.failover_probe import Shard, ready_shard
from lab.process import Process, Processes, check_no_sanitizer_report, run
from lab.resp import Down, Refusal
from lab.settings import BUILD

POLLIS = "pollis"
NOBODY = 65534
UNPRIVILEGED = ("prlimit", "--nofile=1024", "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}",
                "--clear-groups", "--pdeathsig=keep")
PORTS = range(7001, 7007)


class Localhost(Processes):
    """name is POLLIS or a stock version. Other users cannot reach those, so they stay root's."""

    def __init__(self, name: str = POLLIS, ip: str = "127.0.0.1") -> None:
        super().__init__(UNPRIVILEGED if name == POLLIS else UNPRIVILEGED[:2])
        self.name, self.ip = name, ip
        self.nodes: dict[int, Process] = {}

    def __enter__(self) -> Self:
        super().__enter__()
        os.chown(self.folder, NOBODY, NOBODY)
        self.program = (shutil.copy(f"{BUILD}/app/pollis", self.folder) if self.name == POLLIS
                        else stock.find(self.name).server)
        return self

    def __exit__(self, trouble: object = None, *_: object) -> None:
        logs = [self.log(process) for process in self.logs]
        for process in self.logs:
            process.kill()
        super().__exit__()
        for log in logs:
            if trouble:
                print(log[-3000:])
            check_no_sanitizer_report(log)

    def node(self, port: int, *options: object, eal: Sequence[str] = ()) -> Process:
        self.nodes[port] = self.serve(str(port), [
            self.program, *eal, "--port", port, "--dbfilename", f"{port}.rdb",
            "--repl-diskless-sync-delay", 0, *options], cwd=self.folder)
        return self.nodes[port]

    def member(self, port: int, *options: object) -> Process:
        return self.node(port, "--cluster-enabled", "yes", "--cluster-config-file", f"{port}.conf",
                         *options)

    def create(self) -> None:
        run("redis-cli", "--cluster", "create", *(f"{self.ip}:{port}" for port in PORTS),
            "--cluster-replicas", "1", "--cluster-yes")

    def shard(self, primary: int) -> Shard:
        shard = wait_until(lambda: ready_shard((self.ip, primary)), "the shard is ready", 60,
                           tolerate=(Down, Refusal))
        assert shard is not None
        return shard

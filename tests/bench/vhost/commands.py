"""The tables "commands" and "scripts", whose requests are in command_list.py."""
from collections.abc import Sequence

from bench.vhost.command_list import Command
from bench.vhost.servers import Pollis, Redis, RestingServer, best, checked
from lab import Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict


def command_table(processes: Processes, wanted_commands: list[Command], pipelines: Sequence[int], seconds: float, rounds: int) -> bool:
    ours, theirs = Pollis(processes), Redis(processes)
    servers: tuple[RestingServer, ...] = (ours, theirs)
    ours.rest(True)
    met, missed = 0, []
    print(f"\n{'command':<12} {'pipeline':>8} {'reply B':>7} {'pollis/s':>9} {'redis/s':>8} {'ratio':>6} {'wanted':>6} {'cycles/req':>10} {'+rx,tx':>7} "
          f"{'p99 us':>8} {'redis p99':>9}  busy")
    for pipeline in pipelines:
        rates = {server.name: 0 for server in servers}
        for command in wanted_commands:
            runs: dict[str, list[Run]] = {server.name: [] for server in servers}
            for _ in range(rounds):
                for server in servers:
                    server.rest(False)
                    runs[server.name].append(checked(processes, server, command.name, command.options(pipeline, seconds, rates[server.name])))
                    server.rest(True)
            pollis, redis = (best(runs[server.name]) for server in servers)
            rates = {"pollis": pollis["rps"], "redis": redis["rps"]}
            ratio, wanted = pollis["rps"] / redis["rps"], command.wanted(pipeline)
            good = ratio >= wanted
            met += good
            missed += [] if good else [f"{command.name} at pipeline {pipeline}"]
            print(f"{command.name:<12} {pipeline:>8} {command.size:>7} {pollis['rps']:>9.0f} {redis['rps']:>8.0f} {ratio:>6.1f} {wanted:>6} "
                  f"{pollis['cycles_per_request']:>10.0f} {pollis['rx_tx_cycles_per_request']:>7.0f} {pollis['p99_us']:>8.0f} {redis['p99_us']:>9.0f}  "
                  f"{100 * pollis['server_busy']:.0f} %{'' if good else '  NOT MET'}", flush=True)
    ours.rest(False)
    processes.stop(ours.node)
    processes.stop(theirs.server)
    return say_verdict(not missed, f"{met} of {met + len(missed)} are as many times redis-server as is wanted{'; not ' if missed else ''}{', '.join(missed)}")

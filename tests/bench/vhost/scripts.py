"""The table "scripts": two rate limiters, whose calls are one EVALSHA."""
import hashlib
from typing import NamedTuple

from bench.vhost.servers import Pollis, Redis, RestingServer, best, checked
from lab import Processes
from lab.measure.generator import Run
from lab.measure.header import say_verdict

CONNECTIONS, KEYS, SECONDS = 64, 100000, 0.4
RATIOS_MIN = {1: 8, 16: 3}  # by pipeline

# As rate-limiter-flexible has them, and as the manual of INCR: words are separated by tabs and line ends, since a blank would end the script.
LIMITER = """redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX')
local consumed = redis.call('incrby', KEYS[1], ARGV[1])
local ttl = redis.call('pttl', KEYS[1])
if ttl == -1 then redis.call('expire', KEYS[1], ARGV[2]) ttl = 1000 * ARGV[2] end
return { consumed, ttl }""".replace(" ", "\t")
COUNTER = """local count = redis.call('incr', KEYS[1])
if count == 1 then redis.call('expire', KEYS[1], ARGV[1]) end
return count""".replace(" ", "\t")


class Script(NamedTuple):
    name: str
    text: str
    arguments: str  # of EVALSHA, after the hash
    reply: str  # as pollis-bench expects it

    def options(self, pipeline: int, seconds: float) -> list[object]:
        call = f"EVALSHA {hashlib.sha1(self.text.encode()).hexdigest()} {self.arguments}"
        return ["--connections", CONNECTIONS, "--pipeline", pipeline, "--keys", KEYS, "--command", call, "--reply", self.reply,
                "--load", "--fill", f"SCRIPT LOAD {self.text}", "--seconds", seconds, "--warm-up", seconds / 5]


SCRIPTS = (Script("LIMITER", LIMITER, "1 rate:{key} 1 3600", "array:2"),
           Script("COUNTER", COUNTER, "1 count:{key} 3600", "integer"))


def script_table(processes: Processes, seconds: float, rounds: int) -> bool:
    ours, theirs = Pollis(processes), Redis(processes)
    servers: tuple[RestingServer, ...] = (ours, theirs)
    ours.rest(True)
    met, missed = 0, []
    print(f"\n{'script':<12} {'pipeline':>8} {'pollis/s':>9} {'redis/s':>8} {'ratio':>6} {'wanted':>6} {'cycles/req':>10} {'+rx,tx':>7} "
          f"{'p99 us':>8} {'redis p99':>9}  busy")
    for pipeline, wanted in RATIOS_MIN.items():
        for script in SCRIPTS:
            runs: dict[str, list[Run]] = {server.name: [] for server in servers}
            for _ in range(rounds):
                for server in servers:
                    server.rest(False)
                    runs[server.name].append(checked(processes, server, script.name, script.options(pipeline, seconds)))
                    server.rest(True)
            pollis, redis = (best(runs[server.name]) for server in servers)
            ratio = pollis["rps"] / redis["rps"]
            good = ratio >= wanted
            met += good
            missed += [] if good else [f"{script.name} at pipeline {pipeline}"]
            print(f"{script.name:<12} {pipeline:>8} {pollis['rps']:>9.0f} {redis['rps']:>8.0f} {ratio:>6.1f} {wanted:>6} "
                  f"{pollis['cycles_per_request']:>10.0f} {pollis['rx_tx_cycles_per_request']:>7.0f} {pollis['p99_us']:>8.0f} {redis['p99_us']:>9.0f}  "
                  f"{100 * pollis['server_busy']:.0f} %{'' if good else '  NOT MET'}", flush=True)
    ours.rest(False)
    processes.stop(ours.node)
    processes.stop(theirs.server)
    return say_verdict(not missed, f"{met} of {met + len(missed)} are as many times redis-server as is wanted{'; not ' if missed else ''}{', '.join(missed)}")

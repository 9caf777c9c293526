"""app/packaging/haproxy.cfg follows the primary of a replica set."""
import contextlib
import signal
import time

import pytest

from lab import Connection, Down, Refusal, Wires, fields, wait_until
from lab.background import Background, running
from lab.haproxy import await_route, haproxy
from lab.sentinels import SentinelSet

pytestmark = pytest.mark.long

NEVER_S = 240  # no test waits so long


class Incrementer(Background):
    """Has no timeout that could help it, and connects again after any error."""

    def __init__(self, address):
        super().__init__("through HAProxy", 0.005)
        self.address, self.value = address, 0

    def turn(self):
        with contextlib.suppress(Down, Refusal), Connection(self.address, NEVER_S) as connection:
            while not self.stopping:
                value = connection.call("INCR", "counter")
                assert value > self.value, f"{value} after {self.value}"
                self.value = value
                connection.call("BLPOP", "nothing", 0.01)


@pytest.mark.shapes("kernel")
def test_clients_without_timeouts_follow_each_kind_of_failover():
    def hand_over(primary):
        lab.ask(next(who for who in lab.members if who != primary), "CLUSTER", "FAILOVER")

    with SentinelSet("--shutdown-on-sigterm", "failover", network=Wires) as lab, haproxy(lab) as address:
        writer = Incrementer(address)
        with running(writer):
            for strike, recover in ((lab.kill, lab.start), (lab.freeze_host, lab.thaw_host), (hand_over, lambda _: None),
                                    (lambda who: lab.kill(who, signal.SIGTERM), lab.start)):
                old = lab.ready()
                await_route(address, fields(lab.ask(old, "INFO", "server"))["run_id"])
                with Connection(address, NEVER_S) as subscriber:
                    subscriber.call("SUBSCRIBE", "news")
                    strike(old)
                    with pytest.raises(Down, match="closed|reset"):
                        subscriber.receive()
                new = lab.await_named(*(who for who in lab.members if who != old))
                before = writer.value
                wait_until(lambda: writer.value > before + 5 or writer.error, "the client writes again", 60)
                await_route(address, fields(lab.ask(new, "INFO", "server"))["run_id"])
                recover(old)


SLOW_SCRIPT = """local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
local finish = now() + 7
while now() < finish do end
return redis.call('INCR', KEYS[1])"""


@pytest.mark.shapes("kernel", "two")
def test_a_script_of_7_s_disconnects_nobody():
    with SentinelSet("--busy-reply-threshold", "4000") as lab, haproxy(lab) as address, contextlib.ExitStack() as stack:
        slow, blocked, subscriber = (stack.enter_context(Connection(address, NEVER_S)) for _ in range(3))
        subscriber.call("SUBSCRIBE", "news")
        blocked.send(["BLPOP", "jobs", 0])
        wait_until(lambda: fields(slow.call("INFO", "clients"))["blocked_clients"] == "1", "the client is blocked")
        slow.send(["EVAL", SLOW_SCRIPT, 1, "counter"])
        time.sleep(0.5)
        late = stack.enter_context(Connection(address, NEVER_S))  # a DPDK port does not accept it yet
        assert slow.receive() == 1
        assert late.call("RPUSH", "jobs", "a") == late.call("PUBLISH", "news", "b") == 1
        assert (blocked.receive(), subscriber.receive()[-1]) == ([b"jobs", b"a"], b"b")

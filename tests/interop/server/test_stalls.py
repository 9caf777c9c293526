"""No turn of a data lcore grows with the data, and one that is long anyway names its cause."""
import os
import subprocess

import pytest

from lab import NODE_IP, PORT, Node, Refusal, die_with_parent, stalls, wait_until

ADDRESS = (NODE_IP, PORT)
IN_EVERY_RUN = ("set_8_mb_in_full_cache", "flushall_with_blocked_client", "publish_to_subscribers", "bgsave_of_a_long_string")


def most_units(scenario, size):
    with stalls.Stage(ADDRESS) as stage:
        steps = scenario.steps(stage, size)
        next(steps)
        stage.call("CONFIG", "RESETSTAT")
        next(steps, None)
        return stage.field("turn_units_peak"), stage.field("turn_units_budget")


@pytest.mark.shapes("three")
@pytest.mark.parametrize("scenario", [
    pytest.param(each, id=each.name, marks=() if each.name in IN_EVERY_RUN else pytest.mark.long)
    for each in stalls.SCENARIOS])
def test_the_work_of_a_turn_does_not_grow(scenario):
    """A share also ends by time, so counts below the units of one share and a step vary."""
    with Node(*scenario.options):
        if scenario.in_cluster:
            with stalls.Stage(ADDRESS) as stage:
                stage.take_all_slots()
        small, budget = most_units(scenario, scenario.size // 50)
        large, _ = most_units(scenario, scenario.size // 5)
        assert 0 < large <= min(budget, max(budget // 2, 1.5 * small))


@pytest.mark.shapes("three")
def test_a_stall_is_logged_with_its_phase_command_and_client():
    with Node("--enable-debug-command", "yes", "--latency-monitor-threshold", "150") as node, \
            stalls.Stage(ADDRESS) as stage:
        client = b"%d" % stage.call("CLIENT", "ID")
        stage.pipeline([("GET", "before"), ("DEBUG", "SLEEP", 0.5), ("GET", "after")])
        longest = max(stage.call("COMMANDLOG", "GET", -1, "stall"), key=lambda entry: entry[2])
        words = dict(zip(longest[3][::2], longest[3][1::2], strict=True))
        assert longest[2] >= 490000 and stage.field("stalls") > 0
        assert (words[b"stall"], words[b"command"], words[b"client"]) == (b"command", b"debug", client)
        slow = [entry[3][0] for entry in stage.call("SLOWLOG", "GET") if entry[2] >= 490000]
        assert slow == [b"DEBUG"] and stage.call("LATENCY", "LATEST")[0][0] == b"command"
        wait_until(lambda: "had a turn of" in node.log(), "the log has it")


def test_a_preemption_inside_a_system_call_is_seen_and_stays_out_of_slowlog():
    """A rival shares the core of an lcore that spends most of its time in the kernel, with the tap."""
    with Node("--enable-debug-command", "yes", "--slowlog-log-slower-than", "1000") as node, \
            stalls.Stage(ADDRESS) as stage:
        core = {min(os.sched_getaffinity(0))}
        for thread in os.listdir(f"/proc/{node.process.pid}/task"):
            os.sched_setaffinity(int(thread), core)
        with subprocess.Popen(["sh", "-c", "while :; do :; done"], preexec_fn=die_with_parent) as rival:
            try:
                os.sched_setaffinity(rival.pid, core)
                stage.call("SET", "long", bytes(1 << 20))
                stage.call("CONFIG", "RESETSTAT")
                stage.call("COMMANDLOG", "RESET", "stall")
                wait_until(lambda: stage.call("GET", "long") and stage.field("stalls") >= 30,
                           "the lcore stalls", 60, every=0)
            finally:
                rival.kill()
        answers = [entry[3][-1] for entry in stage.call("COMMANDLOG", "GET", -1, "stall")]
        assert answers.count(b"yes") > 2 * answers.count(b"no")
        assert b"stall" not in [entry[3][0] for entry in stage.call("SLOWLOG", "GET", -1)]


def test_an_inline_command_behind_a_spent_turn_keeps_its_arguments():
    with Node(*stalls.OPTIONS), stalls.Stage(ADDRESS) as stage:
        sleep = b"*3\r\n$5\r\nDEBUG\r\n$5\r\nSLEEP\r\n$5\r\n0.002\r\n"
        stage.admin.socket.sendall(2 * sleep + b'EVAL "return ARGV[1]" 0 "a b"\r\n')
        assert [stage.admin.receive() for _ in range(3)] == [b"OK", b"OK", b"a b"]


@pytest.mark.long
@pytest.mark.shapes("three")
def test_a_parked_client_is_closed_at_its_soft_limit():
    with Node(*stalls.OPTIONS, "--client-output-buffer-limit", "normal 0 1mb 0"), \
            stalls.Stage(ADDRESS) as stage:
        stage.fill(50000)
        stage.call("SETRANGE", "long", 30 << 20, "x")
        stage.connect().send(("GET", "long"), *[("KEYS", "none*")] * 4000)
        wait_until(lambda: stage.field("client_output_buffer_limit_disconnections"), "it is closed")


@pytest.mark.long
def test_a_refused_write_copies_no_string():
    with Node(*stalls.OPTIONS), stalls.Stage(ADDRESS) as stage:
        stage.call("SETRANGE", "long", 30 << 20, "x")
        stage.call("CONFIG", "SET", "maxmemory", "20mb")
        stage.connect().send(("GET", "long"))
        wait_until(lambda: stage.field("keyspace_hits"), "a reply refers to the string")
        with pytest.raises(Refusal, match="OOM"):
            stage.call("APPEND", "long", "x")
        assert stage.field("used_memory") < 45 << 20

"""A planned move of the service address loses no reply to a write."""
import contextlib
import itertools
import random
import time

import pytest

from lab import Down, Refusal, drawn_from, fields, require, run, stays, wait_until
from lab.background import Background, running
from lab.loss import dropping
from lab.replica_set import NAME, PASSWORD
from lab.service_address import SERVICE_IP, ServiceSet, repeated_if_paused, within
from lab.sync_shard import WAIT_S

LARGE = bytes(range(256)) * 8000  # far more than a client's kernel takes before the client reads
BOUND_S = 4  # for which a holder waits
MOVES = ("CLUSTER FAILOVER", "SHUTDOWN FAILOVER", "SENTINEL FAILOVER", "failback")
MOVE_COUNT = 50


@contextlib.contextmanager
def moving(lab, how, holder, replica):
    """Orders the move. The block does not wait for a reply to the order."""
    with lab.connect_sentinel(replica) if how == "SENTINEL FAILOVER" else lab.connect(
            lab.address(holder if how == "SHUTDOWN FAILOVER" else replica)) as operator:
        if how == "SENTINEL FAILOVER":
            operator.call("AUTH", "default", PASSWORD)
            operator.send(("SENTINEL", "FAILOVER", NAME))
        elif how == "failback":
            operator.call("CONFIG", "SET", "cluster-failback", 1, "replica-priority", 1)
        else:
            operator.send(how.split())
        yield


def await_pause(lab, holder):
    wait_until(lambda: fields(lab.ask(holder, "INFO", "clients"))["paused_actions"] == "write", "the holder pauses writes",
               WAIT_S)


@pytest.mark.parametrize("how", [MOVES[0], *(pytest.param(how, marks=pytest.mark.long) for how in MOVES[1:])])
@repeated_if_paused
def test_the_holder_waits_for_a_late_reader_of_a_write_but_not_of_a_read(how):
    """A write that comes during that wait is answered with -LOADING, and is not applied."""
    with ServiceSet() as lab, lab.connect() as popper, lab.connect() as reader, lab.connect() as held:
        holder, *replicas = lab.roles()
        popper.call("SET", "large", LARGE)
        popper.call("RPUSH", "jobs", LARGE)
        reader.send(("GET", "large"))
        popper.send(("LPOP", "jobs"))
        wait_until(lambda: lab.ask(holder, "LLEN", "jobs") == 0, "the element is taken")
        with within(BOUND_S), moving(lab, how, holder, replicas[0]):
            await_pause(lab, holder)
            held.send(("INCR", "held"))
            wait_until(lambda: fields(lab.ask(holder, "INFO", "clients"))["blocked_clients"] != "0", "the write is held")
            stays(lambda: lab.holds(holder), "the holder waits", 0.4)
            assert popper.receive() == LARGE
            lab.await_holder(*replicas)
        refusal = held.receive()
        assert isinstance(refusal, Refusal) and refusal.kind == "LOADING"
        assert lab.serving() in replicas
        assert lab.ask_service("EXISTS", "jobs", "held") == 0


@pytest.mark.long
@pytest.mark.shapes("three")
@pytest.mark.parametrize("how", MOVES[:2])
@pytest.mark.parametrize("write", ["INCR", "BLPOP", "EXEC", "EVAL"])
@repeated_if_paused
def test_the_holder_waits_until_a_lost_reply_has_been_sent_again(how, write):
    commands, expected = {
        "INCR": ([("INCR", "k")], [1]),
        "BLPOP": ([("BLPOP", "jobs", 0)], [[b"jobs", b"job"]]),
        "EXEC": ([("MULTI",), ("INCR", "k"), ("EXEC",)], [b"OK", b"QUEUED", [1]]),
        "EVAL": ([("EVAL", "return redis.call('INCR', 'k')", 0)], [1])}[write]
    with ServiceSet() as lab, lab.connect() as client:
        holder, *replicas = lab.roles()
        with contextlib.ExitStack() as loss:
            loss.enter_context(dropping(f"ip saddr {SERVICE_IP}"))
            client.send(*commands)
            if write == "BLPOP":
                wait_until(lambda: fields(lab.ask(holder, "INFO", "clients"))["blocked_clients"] == "1", "it blocks")
                lab.ask(holder, "EVAL", "redis.call('RPUSH', 'jobs', 'job') redis.call('INCR', 'k')", 0)
            wait_until(lambda: lab.ask(holder, "GET", "k") == b"1", "the write is applied")
            with within(BOUND_S), moving(lab, how, holder, replicas[0]):
                await_pause(lab, holder)
                stays(lambda: lab.holds(holder), "the holder waits", 1)
                loss.close()
                lab.await_holder(*replicas)
        assert [client.receive() for _ in commands] == expected


@pytest.mark.long
@pytest.mark.parametrize("how", MOVES[:3])
@repeated_if_paused
def test_a_client_that_never_reads_delays_a_move_by_four_seconds(how):
    with ServiceSet() as lab, lab.connect() as popper:
        holder, *replicas = lab.roles()
        popper.call("RPUSH", "jobs", LARGE)
        popper.send(("LPOP", "jobs"))
        wait_until(lambda: lab.ask(holder, "LLEN", "jobs") == 0, "the element is taken")
        begun = time.monotonic()
        with moving(lab, how, holder, replicas[0]):
            lab.await_holder(*replicas)
        assert BOUND_S - 0.1 < time.monotonic() - begun < 10
        with pytest.raises(Down, match="reset"):
            popper.receive()


@pytest.mark.long
@pytest.mark.parametrize("how", MOVES[:2])
@repeated_if_paused
def test_a_reply_that_is_made_during_the_wait_does_not_prolong_it(how):
    """The lease is shorter than the wait, and the reply to BRPOP needs one."""
    with ServiceSet("--cluster-shard-timeout", "400") as lab, lab.connect() as popper, lab.connect() as poller:
        holder, *replicas = lab.roles()
        popper.call("RPUSH", "jobs", LARGE)
        popper.send(("LPOP", "jobs"))
        wait_until(lambda: lab.ask(holder, "LLEN", "jobs") == 0, "the element is taken")
        poller.send(("BRPOP", "none", 1))
        with moving(lab, how, holder, replicas[0]):
            await_pause(lab, holder)
            assert poller.receive() == []
            assert lab.holds(holder)
            assert popper.receive() == LARGE
            lab.await_holder(*replicas)


class Writer(Background):
    """Appends 0, 1, 2 and so on to its list. Like most libraries, it repeats a write that got no reply."""

    stop_s = WAIT_S
    APPEND = "return {redis.call('RPUSH', KEYS[1], ARGV[1]), redis.call('GETRANGE', KEYS[2], 0, ARGV[2] - 1)}"

    def __init__(self, lab, size, late_s):
        super().__init__(f"list-{size}-{late_s}", pause_s=0.02)
        self.lab, self.size, self.late_s = lab, size, late_s
        self.connection, self.count, self.repeats = None, 0, 0

    def turn(self):
        try:
            self.connection = self.connection or self.lab.connect()
            self.connection.send(("EVAL", self.APPEND, 2, self.name, "large", self.count, self.size))
            time.sleep(self.late_s)
            reply = self.connection.receive()
        except Down:
            reply = None
        if isinstance(reply, list):
            assert reply[0] == self.count + 1, f"write {self.count} was applied twice, so its first reply was lost"
            assert reply[1] == LARGE[:self.size]
            self.count += 1
        else:
            assert reply is None or reply.kind == "LOADING", reply
            self.repeats += 1
            self.hang_up()

    def hang_up(self):
        if self.connection:
            self.connection.close()
        self.connection = None


def lose_one_frame_in_100():
    """On all wires, in both directions."""
    require("nft")
    run("nft", "add table bridge loss; " + "; ".join(
        f"add chain bridge loss {hook} {{ type filter hook {hook} priority 0; }}; "
        f"add rule bridge loss {hook} numgen random mod 100 0 drop" for hook in ("prerouting", "output")))


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("late_s", [0, 2])
def test_fifty_moves_under_packet_loss_lose_no_reply_and_apply_nothing_twice(late_s):
    def await_writes():
        before = [writer.count for writer in writers]
        wait_until(lambda: has_failed() or all(writer.count > count for writer, count in zip(writers, before)),
                   lambda: f"all writers go on: {lab.describe()}", WAIT_S)

    choices = random.Random(drawn_from())
    with ServiceSet() as lab:
        lab.ask_service("SET", "large", LARGE)
        writers = [Writer(lab, size, late_s) for size in (10, 100_000, 500_000, len(LARGE))]
        writers += [Writer(lab, 50_000, 0)]
        lose_one_frame_in_100()
        with running(*writers) as has_failed:
            for number, how in zip(range(MOVE_COUNT), itertools.cycle(MOVES[:2])):
                holder, *replicas = lab.roles()
                await_writes()
                if has_failed():
                    break
                time.sleep(choices.uniform(0, late_s / 2))
                print(number, how, "away from", holder, flush=True)
                with moving(lab, how, holder, choices.choice(replicas)):
                    lab.await_holder(*replicas)
                    if how == "SHUTDOWN FAILOVER":
                        assert lab.processes[holder].wait(WAIT_S) == 0
                        lab.start(holder)
            await_writes()
        for writer in writers:
            assert lab.ask_service("LRANGE", writer.name, 0, -1) == [b"%d" % n for n in range(writer.count)]
        print(f"{MOVE_COUNT} moves: {sum(writer.count for writer in writers)} writes, "
              f"{sum(writer.repeats for writer in writers)} repeated, none applied twice")

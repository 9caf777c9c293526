"""What Lettuce 7.9, Jedis 8.1 and rueidis 1.0.81 send to a sentinel, and how they read its answers.

No registry that the tests use has these libraries. The classes below follow their sources, and the
tests marked `long` show that they work with Valkey's sentinels.
"""
import contextlib
import signal

import pytest

from lab import Down, Refusal, Wires, wait_until
from lab.replica_set import MEMBERS, NAME, PASSWORD
from lab.sentinels import SentinelSet, StockSentinels, row_of, typed
from lab.sync_shard import WAIT_S

ADDRESS = ("SENTINEL", "get-master-addr-by-name", NAME)


def plain(reply):
    kind, value = reply
    if kind == "-":
        raise Refusal(value)
    if kind == "%":
        return dict(zip(map(plain, value[::2]), map(plain, value[1::2])))
    return [plain(each) for each in value] if isinstance(value, list) else value


class Library(contextlib.AbstractContextManager):
    """One connection. An error in GREETING ends the library's attempt, and one in OPTIONAL does not."""
    GREETING, OPTIONAL, CHANNELS = [("HELLO", 3)], [], []

    def __init__(self, lab, who):
        self.connection, self.events = lab.connect_sentinel(who), []
        for command in self.GREETING:
            self.call(*command)
        for command in self.OPTIONAL:
            with contextlib.suppress(Refusal):
                self.call(*command)

    def __exit__(self, *details):
        self.connection.__exit__(*details)

    def receive(self):
        """Returns None for a message, and keeps it."""
        reply = plain(typed(self.connection))
        if isinstance(reply, list) and reply[:1] == ["message"]:
            self.events.append(tuple(reply[1:]))
            return None
        return reply

    def call(self, *command, replies=1):
        self.connection.send(command)
        for _ in range(replies):
            while (reply := self.receive()) is None:
                pass
        return reply

    def subscribe(self):
        assert self.call("SUBSCRIBE", *self.CHANNELS, replies=len(self.CHANNELS))[2] == str(len(self.CHANNELS))

    def await_event(self, is_wanted):
        while True:
            while self.events:
                if is_wanted(*(event := self.events.pop(0))):
                    return event
            self.receive()


class Lettuce(Library):
    OPTIONAL = [("CLIENT", "SETINFO", "lib-name", "Lettuce"), ("CLIENT", "SETINFO", "lib-ver", "7.9.0.RELEASE"),
                ("CLIENT", "MAINT_NOTIFICATIONS", "on", "moving-endpoint-type", "internal-ip")]
    OF_REPLICAS = ["+slave", "+sdown", "-sdown", "fix-slave-config", "+convert-to-slave", "+role-change"]
    CHANNELS = ["+elected-leader", "+reset-master", "+switch-master", *OF_REPLICAS, "failover-end", "failover-end-for-timeout",
                "+sentinel", "-odown"]

    @classmethod
    def refreshes_on(cls, channel, text):
        return text.startswith(f"{NAME} ") if channel == "+switch-master" else channel in cls.OF_REPLICAS and f"@ {NAME} " in text

    @staticmethod
    def reconnects_on(channel, text):
        """MasterReplica tries again the sentinels that were down at its start."""
        return channel == "+sentinel" or (channel == "-sdown" and text.startswith("sentinel "))

    def topology(self):
        primary, replicas = self.call("SENTINEL", "MASTER", NAME), self.call("SENTINEL", "REPLICAS", NAME)
        return primary["ip"], {row["ip"] for row in replicas if not {"s_down", "o_down", "disconnected"} & set(row["flags"].split(","))}


class Jedis(Library):
    """It asks and then subscribes on one connection, and afterwards moves only on an event."""
    GREETING = []
    OPTIONAL = [("CLIENT", "SETINFO", "LIB-NAME", "jedis"), ("CLIENT", "SETINFO", "LIB-VER", "8.1.0")]
    CHANNELS = ["+switch-master"]


class Rueidis(Library):
    GREETING = [("HELLO", 3), ("CLIENT", "TRACKING", "ON", "OPTIN"), ("CLIENT", "NO-EVICT", "ON")]
    OPTIONAL = [("CLIENT", "SETINFO", "LIB-NAME", "rueidis"), ("CLIENT", "SETINFO", "LIB-VER", "1.0.81")]
    CHANNELS = ["+sentinel", "+slave", "-sdown", "+sdown", "+switch-master", "+reboot"]

    def topology(self):
        """With SendToReplicas. It asks on its subscribed connection, and ignores the flags."""
        self.call("UNSUBSCRIBE", *self.CHANNELS, replies=len(self.CHANNELS))
        self.subscribe()
        assert len(self.call("SENTINEL", "SENTINELS", NAME)) == 2
        return self.call(*ADDRESS)[0], {row["ip"] for row in self.call("SENTINEL", "REPLICAS", NAME) if "s-down-time" not in row}


def ip(lab, who):
    return lab.address(who)[0]


def check_readers(lab):
    primary = lab.ready()
    lost, other = (who for who in lab.members if who != primary)
    with Lettuce(lab, other) as listener, Lettuce(lab, other) as lettuce, Rueidis(lab, other) as rueidis, Jedis(lab, other) as jedis:
        assert lettuce.call(*ADDRESS)[0] == jedis.call(*ADDRESS)[0] == ip(lab, primary)
        assert lettuce.topology() == rueidis.topology() == (ip(lab, primary), {ip(lab, lost), ip(lab, other)})
        listener.subscribe()
        lab.freeze_host(lost)
        rueidis.await_event(lambda channel, text: channel == "+sdown" and text.startswith(f"slave {lab.endpoint(lost)} "))
        assert ip(lab, lost) not in rueidis.topology()[1] | lettuce.topology()[1]
        listener.await_event(lambda channel, text: channel == "+sdown" and text.startswith("sentinel "))
        down = [row for rows in ("REPLICAS", "SENTINELS") for row in map(row_of, lab.ask_sentinel(other, "SENTINEL", rows, NAME))
                if row["ip"] == ip(lab, lost)]
        assert [list(row)[9:12] for row in down] == 2 * [["last-ping-reply", "s-down-time", "down-after-milliseconds"]]
        lab.thaw_host(lost)
        listener.await_event(Lettuce.reconnects_on)
        wait_until(lambda: len(rueidis.topology()[1]) == 2, "rueidis may read at both replicas", WAIT_S, every=0.1)


@pytest.mark.shapes("kernel")
def test_each_library_connects_and_reads_only_at_replicas_that_are_up():
    with SentinelSet(network=Wires) as lab:
        check_readers(lab)


@pytest.mark.long
def test_each_library_does_the_same_with_valkey():
    with StockSentinels() as lab:
        check_readers(lab)


@pytest.mark.shapes("kernel")
def test_a_library_that_has_missed_a_switch_learns_of_it():
    with SentinelSet() as lab:
        former, successor, _ = lab.settle()
        with Jedis(lab, successor) as late, Jedis(lab, successor) as fresh:
            told = late.call(*ADDRESS)
            assert told[0] == ip(lab, former)
            with lab.connect_sentinel(successor) as operator:
                operator.call("AUTH", PASSWORD)
                wait_until(lambda: operator.call("SENTINEL", "FAILOVER", NAME), "the failover begins", WAIT_S, tolerate=(Refusal,))
            wait_until(lambda: lab.named(successor) == successor, "the replica takes over", WAIT_S, tolerate=(Down,))
            late.subscribe()
            assert late.await_event(lambda *_: True)[1].split() == [NAME, *told, *map(str, lab.address(successor))]
            fresh.subscribe()  # ioredis would reconnect on an event
            assert fresh.call("PING")[0] == "pong" and not fresh.events
        with Lettuce(lab, successor) as listener:
            listener.subscribe()
            listener.await_event(lambda channel, text: channel == "+role-change" and Lettuce.refreshes_on(channel, text))


@pytest.mark.long
@pytest.mark.shapes("kernel")
def test_lettuce_finds_the_primary_after_a_stop_of_all_members():
    with SentinelSet("--save", "3600 1") as lab:
        for who in lab.settle():  # the first stop moves the primary
            lab.kill(who, signal.SIGTERM)
        lab.start(*MEMBERS)
        primary = lab.ready()  # no further event is due
        with Lettuce(lab, 1) as listener, Lettuce(lab, 1) as lettuce:
            listener.subscribe()
            listener.await_event(Lettuce.refreshes_on)
            assert lettuce.topology()[0] == ip(lab, primary)

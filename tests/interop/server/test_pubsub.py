"""Channels: what subscribers hear in which order, over lcores and over the cluster's bus, with stock nodes among them; shard channels."""
import threading

import pytest
import redis

from lab import Cluster, Node, check, wait_until

pytestmark = [pytest.mark.core, pytest.mark.asan, pytest.mark.shapes("three")]

LISTENERS, PUBLISHERS, MESSAGES = 12, 4, 500


class Listener:
    """A raw connection: everything it hears, in order."""

    def __init__(self, client, *words, resp=2):
        self.connection = client.connection_pool.make_connection()
        self.connection.connect()
        if resp == 3:
            self.connection.send_command("CLIENT", "ID")
            self.connection.read_response()
        self.say(*words)

    def say(self, *words):
        self.connection.send_command(*words)

    def hear(self, timeout=5.0):
        """One reply or message; an error as its text; None: silence."""
        if not self.connection.can_read(timeout):
            return None
        try:
            return self.connection.read_response()
        except redis.ResponseError as e:
            return str(e)

    def close(self):
        self.connection.disconnect()


def check_words(client):
    one = Listener(client, "SUBSCRIBE", "a", "b")
    check([one.hear(), one.hear()] == [[b"subscribe", b"a", 1], [b"subscribe", b"b", 2]], "SUBSCRIBE")
    one.say("PSUBSCRIBE", "a*")
    check(one.hear() == [b"psubscribe", b"a*", 3], "PSUBSCRIBE")
    one.say("GET", "a")
    check("Can't execute 'get'" in one.hear(), "a subscriber in RESP2 may not GET")
    one.say("PING", "x")
    check(one.hear() == [b"pong", b"x"], "PING")
    check(client.publish("a", "hello") == 2 and client.publish("b", "") == 1 and client.publish("c", "") == 0, "PUBLISH counts")
    check([one.hear() for _ in range(3)] == [[b"message", b"a", b"hello"], [b"pmessage", b"a*", b"a", b"hello"], [b"message", b"b", b""]], "heard")
    check(client.pubsub_numsub("a", "x") == [(b"a", 1), (b"x", 0)] and client.pubsub_numpat() == 1, "NUMSUB, NUMPAT")
    check(sorted(client.pubsub_channels()) == [b"a", b"b"] and client.pubsub_channels("b*") == [b"b"], "CHANNELS")
    check(client.execute_command("CLIENT", "KILL", "TYPE", "pubsub") == 1, "KILL TYPE pubsub")
    wait_until(lambda: not client.pubsub_numpat() and not client.pubsub_channels(), "a killed client's subscriptions are gone")


def check_many(lab, client):
    """Each listener hears each publisher's messages once and in order; replies count all listeners."""
    listeners = [Listener(client, "SUBSCRIBE" if i % 2 else "PSUBSCRIBE", "news") for i in range(LISTENERS)]
    for listener in listeners:
        listener.hear()
    counts = set()

    def publish(number):
        other = lab.redis()
        for i in range(MESSAGES):
            counts.add(other.publish("news", f"{number} {i}"))

    threads = [threading.Thread(target=publish, args=(i,)) for i in range(PUBLISHERS)]
    for thread in threads:
        thread.start()
    for listener in listeners:
        heard = {i: [] for i in range(PUBLISHERS)}
        for _ in range(PUBLISHERS * MESSAGES):
            message = listener.hear()
            check(message is not None, f"a listener heard {sum(map(len, heard.values()))} messages only")
            number, i = map(int, message[-1].split())
            heard[number].append(i)
        check(all(h == list(range(MESSAGES)) for h in heard.values()), "out of order")
    for thread in threads:
        thread.join()
    check(counts == {LISTENERS}, f"PUBLISH answered {counts}")
    for listener in listeners:
        listener.close()


def check_slow(client):
    """Who does not read is cut off at the limit of his class; others are not."""
    client.config_set("client-output-buffer-limit", "pubsub 1mb 0 0")
    slow, other = Listener(client, "SUBSCRIBE", "big"), Listener(client, "SUBSCRIBE", "small")
    other.hear()
    wait_until(lambda: client.pubsub_numsub("big") == [(b"big", 1)], "the slow listener has subscribed")
    wait_until(lambda: not client.publish("big", "x" * 65536), "a listener that does not read is cut off", every=0)
    check(client.publish("small", "y") == 1 and other.hear() == [b"message", b"small", b"y"], "another was cut off")
    slow.close()
    other.close()


def test_messages_cross_the_bus_to_and_from_redis_server():
    """Nodes 1 and 2 are ours, r1 and r2 are redis-servers: 1 and r1 are primaries, 2 follows r1 and r2 follows 1."""
    with Cluster(2, stock=2) as lab:
        clients = {who: redis.Redis(*lab.address(who), socket_timeout=10) for who in lab.everybody()}
        lab.form({1: (0, 8191), "r1": (8192, 16383)}, {2: "r1", "r2": 1})
        listeners = {who: Listener(client, "SUBSCRIBE", "all") for who, client in clients.items()}
        for listener in listeners.values():
            listener.hear()
        for who, client in clients.items():
            check(client.publish("all", f"from {who}") == 1, "PUBLISH counts the node's own listeners")
            for other, listener in listeners.items():
                check(listener.hear() == [b"message", b"all", f"from {who}".encode()], f"{other} did not hear {who}")
        check_shards(lab, clients)


def check_shards(lab, clients):
    shard = {"foo": ("r1", 2), "bar": (1, "r2")}  # slots 12182 and 5061
    for channel, members in shard.items():
        listeners = [Listener(clients[who], "SSUBSCRIBE", channel) for who in members]
        check(all(listener.hear() == [b"ssubscribe", channel.encode(), 1] for listener in listeners), "SSUBSCRIBE at a primary and its replica")
        for who in members:
            check(clients[who].execute_command("SPUBLISH", channel, f"{who}") == 1, "SPUBLISH")
            for where, listener in zip(members, listeners):
                heard = listener.hear()
                check(heard == [b"smessage", channel.encode(), f"{who}".encode()], f"SPUBLISH at {who}: {where} heard {heard}")
        stranger = Listener(clients[1 if 1 not in members else 2], "SSUBSCRIBE", channel)
        check(str(lab.address(members[0] if members[0] != 2 else members[1])[1]) in stranger.hear(), "SSUBSCRIBE elsewhere is MOVED")
    ours = Listener(clients[1], "SSUBSCRIBE", "bar")
    ours.hear()
    lab.give_slot(5061, 1, "r1")
    check(ours.hear() == [b"sunsubscribe", b"bar", 0], "a slot that left takes its channels along")


def test_subscribers_get_every_message_in_order():
    with Node() as lab:
        client = lab.redis()
        check_words(client)
        check_many(lab, client)


def test_only_a_subscriber_that_does_not_read_is_cut_off():
    with Node() as lab:
        check_slow(lab.redis())

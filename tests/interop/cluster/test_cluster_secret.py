"""What the secret that Redis 8 gossips allows. Redis 8.8 itself accepts it for every command."""
import re
import socket

import pytest

from lab import Connection, Refusal
from lab.imports import POLLIS, REDIS, Site, tag_of

INTERNAL = "internal connection"
ETH_P_ALL = 3
SECRET_EXTENSION = re.compile(rb"\0\0\0\x30\0\x04..([0-9a-f]{40})", re.DOTALL)


def gossiped_secret(site):
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL)) as wire:
        wire.settimeout(20)
        return site.wait(lambda: next(filter(None, (SECRET_EXTENSION.search(wire.recv(65536))
                                                    for _ in range(100))), None), "a ping")[1]


def logged_in(site, who, secret):
    client = Connection(site.lab.address(who), 20)
    assert client.call("AUTH", INTERNAL, secret) == b"OK"
    return client


def test_the_secret_is_enough_to_take_slots_and_for_nothing_else():
    key = tag_of(0)
    with Site([POLLIS], [REDIS]) as site, Connection(site.lab.address(1), 20) as admin:
        secret = gossiped_secret(site)
        admin.call("SET", key, "value")
        admin.call("CONFIG", "SET", "requirepass", "password")
        with logged_in(site, "r1", secret) as client:
            assert client.call("DBSIZE") == 0
            assert (client.call("RESET"), client.call("ACL", "WHOAMI")) == (b"RESET", b"default")

        with site.wait(lambda: logged_in(site, 1, secret), "the node knows the secret") as client:
            admin.call("ACL", "SETUSER", "default", ">other")  # which looks at every session
            for words in (["GET", key], ["PSYNC", "?", "-1"], ["CONFIG", "GET", "requirepass"],
                          ["ACL", "SETUSER", "x"], ["CLUSTER", "SETSLOT", 0, "STABLE"], ["MULTI"],
                          ["EVAL", "return 1", 0], ["SUBSCRIBE", "news"],
                          ["CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", site.ids["r1"],
                           "NAME", "0" * 40, "SLOTSRANGE", 9000, 9000]):
                with pytest.raises(Refusal, match="^NOPERM"):
                    client.call(*words)
            client.call("RESET")
            with pytest.raises(Refusal, match="^NOAUTH"):
                client.call("CLUSTER", "SYNCSLOTS", "CAPA", "pollis")

        site.begin(REDIS, 1, "r1", 0, 10)
        site.reaches("r1", "completed", REDIS)
        assert site.lab.ask("r1", "GET", key) == b"value"

        admin.call("CONFIG", "SET", "cluster-secret-rights", "all")
        with logged_in(site, 1, secret) as client:
            assert client.call("CONFIG", "GET", "requirepass")[1] == b"password"
            client.call("RESET")
            with pytest.raises(Refusal, match="^NOAUTH"):
                client.call("DBSIZE")
        with pytest.raises(Refusal, match="^WRONGPASS"):
            logged_in(site, 1, secret[::-1])
        admin.call("CONFIG", "SET", "cluster-secret-rights", "none")
        with pytest.raises(Refusal, match="^WRONGPASS"):
            logged_in(site, 1, secret)


def test_the_secret_ends_with_the_last_member_that_has_told_it():
    def refused():
        try:
            logged_in(site, 1, secret).close()
        except Refusal as error:
            return error.kind == "WRONGPASS"
        return False

    with Site([POLLIS], [REDIS]) as site:
        secret = gossiped_secret(site)
        site.wait(lambda: not refused(), "the node knows the secret")
        site.lab.ask(1, "CLUSTER", "FORGET", site.ids["r1"])
        site.wait(refused, "it has dropped the secret")

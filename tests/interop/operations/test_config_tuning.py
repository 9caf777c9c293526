"""Tuning that changes no reply, address or safety is accepted, with a warning if it has no effect."""
import re

import pytest

from lab import PORT, Connection, Refusal, wait_until
from lab.localhost import POLLIS, Localhost

HOME = ("127.0.0.1", PORT)
SETTABLE = {"oom-score-adj": "yes", "cluster-manual-failover-timeout": "9000"}
FIXED = {"server_cpulist": "0", "bio_cpulist": "0", "bgsave_cpulist": "0", "supervised": "upstart"}
MPTCP = {"mptcp": "yes", "repl-mptcp": "yes"}  # Valkey's depends on its build and on the kernel


@pytest.fixture(params=["valkey-9.1", POLLIS])
def host(request):
    with Localhost(request.param) as localhost:
        yield localhost


def warned_of(host):
    return sorted(re.findall(r"# (\S+) (\S+) has no effect: ", host.log(host.nodes[PORT])))


def test_tuning_does_not_stop_the_start(host):
    tuning = SETTABLE | FIXED | (MPTCP if host.name == POLLIS else {})
    host.node(PORT, *(word for name, value in tuning.items() for word in (f"--{name}", value)))
    with Connection(HOME, 20) as client:
        assert {name: client.call("CONFIG", "GET", name)[1].decode() for name in tuning} == tuning
    if host.name == POLLIS:
        assert warned_of(host) == sorted(tuning.items())


def test_tuning_can_be_set(host):
    host.node(PORT)
    with Connection(HOME, 20) as client:
        for name, value in SETTABLE.items():
            assert client.call("CONFIG", "SET", name, value) == b"OK"
            assert client.call("CONFIG", "GET", name)[1].decode() == value
    if host.name == POLLIS:
        wait_until(lambda: warned_of(host) == sorted(SETTABLE.items()), "each has one warning")


def test_the_accepted_locales_sort_by_bytes(host):
    words = [word.encode() for word in ("b", "Z", "é", "_a", "a", "€", "10", "9", "\U0001f600")]
    host.node(PORT, "--locale-collate", "C.UTF-8")
    with Connection(HOME, 20) as client:
        client.call("RPUSH", "words", *words)
        for locale in (b"C", b"POSIX", b"C.UTF-8", b"C.utf8"):
            assert client.call("CONFIG", "SET", "locale-collate", locale) == b"OK"
            assert client.call("CONFIG", "GET", "locale-collate")[1] == locale
            assert client.call("SORT", "words", "ALPHA") == sorted(words)


def test_the_remedy_for_a_client_address_works():
    with Localhost() as host:
        host.member(PORT)
        with Connection(HOME, 20) as client:
            with pytest.raises(Refusal, match="use cluster-announce-hostname with "
                                              "cluster-preferred-endpoint-type hostname"):
                client.call("CONFIG", "SET", "cluster-announce-client-ipv4", "127.0.0.9")
            client.call("CONFIG", "SET", "cluster-announce-hostname", "127.0.0.9",
                        "cluster-preferred-endpoint-type", "hostname")
            client.call("CLUSTER", "ADDSLOTS", 0)
            wait_until(lambda: client.call("CLUSTER", "SLOTS")[0][2][0] == b"127.0.0.9",
                       "clients are given the address")

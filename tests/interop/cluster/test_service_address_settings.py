"""A set uses a service address only if all its members name it, and if no other host has it."""
import signal
import socket

import pytest

from lab import BUILD, NET, PORT, Down, Wires, release, stays, wait_until
from lab.capture import Capture
from lab.replica_set import MEMBERS
from lab.service_address import SERVICE_IP, SERVICE_IP6, DualWires, ServiceSet, Wires6, at, repeated_if_paused
from lab.sync_shard import WAIT_S
from lab.tls import TLS_PORT, Certificates

OTHER_IP = f"{NET}.101"
FAMILIES = {"ipv4": Wires, "ipv6": Wires6}


def name_address(lab, value, *members):
    for who in members:
        lab.ask(who, "CONFIG", "SET", "service-address", value)


def await_risk(lab, name, members, *words):
    """Waits until these members have the risk with all the words, or lack it if there are none."""
    def shown(detail):
        return detail is not None and all(word in detail for word in words) if words else detail is None

    wait_until(lambda: all(shown(lab.risk(who, name)) for who in members),
               lambda: f"{name} has {words}: {[lab.risk(who, name) for who in members]}", WAIT_S)


def await_no_use(lab):
    wait_until(lambda: all(lab.view(who).get("state", "unused") == "unused" and not lab.view(who).get("ips")
                           for who in MEMBERS), lambda: f"no member uses an address: {lab.describe()}", WAIT_S)


def assert_nobody_has(lab, ip):
    lab.space.ip("neighbour", "flush", "to", ip)
    with Capture() as capture:
        with pytest.raises(Down):
            lab.connect((ip, PORT), seconds=4)
        assert capture.claims(ip) == []


def outlast_frozen_host(lab, holder, *heirs):
    with lab.waiting() as waiting, lab.fault("freeze", holder):
        waiting.await_end()
        assert lab.serving() == lab.await_holder(*heirs)


@repeated_if_paused
def test_a_running_set_begins_changes_and_ends_the_use_when_all_members_have():
    with ServiceSet(named_by=()) as lab:
        holder, replica, last = lab.settle()
        assert lab.view(holder) == {}
        with lab.connect(lab.address(holder)) as bystander:
            name_address(lab, SERVICE_IP, holder, replica)
            assert_nobody_has(lab, SERVICE_IP)
            await_no_use(lab)
            name_address(lab, SERVICE_IP, last)
            assert lab.roles()[0] == lab.serving() == holder

            with lab.waiting() as waiting:
                name_address(lab, OTHER_IP, holder, replica)
                stays(lambda: lab.holds(holder) and waiting.all_open(), "the old address is in use", 0.5)
                name_address(lab, OTHER_IP, last)
                waiting.await_end()
            lab.ips = [OTHER_IP]
            assert lab.roles()[0] == lab.serving() == holder

            with lab.waiting() as waiting:
                name_address(lab, "", holder, replica)
                stays(lambda: lab.holds(holder) and waiting.all_open(), "the address is in use", 0.5)
                name_address(lab, "", last)
                waiting.await_end()
            await_no_use(lab)
            assert_nobody_has(lab, OTHER_IP)
            assert bystander.call("SET", "k", 1) == b"OK"


@pytest.mark.long
@pytest.mark.shapes("three")
@repeated_if_paused
def test_a_second_family_is_added_and_the_first_is_removed():
    with ServiceSet(network=DualWires) as lab:
        for lab.ips in ([SERVICE_IP, SERVICE_IP6], [SERVICE_IP6]):
            name_address(lab, " ".join(lab.ips), *MEMBERS)
            outlast_frozen_host(lab, *lab.roles())
        lab.roles()
        assert_nobody_has(lab, SERVICE_IP)


@pytest.mark.long
@repeated_if_paused
def test_an_address_that_only_the_primary_names_is_not_used_and_is_a_risk():
    with ServiceSet(named_by=[1]) as lab:
        primary, *replicas = lab.settle()
        assert primary == 1
        await_risk(lab, "differs", [primary], f"{NET}.1")
        assert any(lab.address(who)[0] in lab.risk(primary, "differs") for who in replicas)
        assert_nobody_has(lab, SERVICE_IP)
        name_address(lab, SERVICE_IP, *replicas)
        lab.roles()
        await_risk(lab, "differs", MEMBERS)


@pytest.mark.long
@pytest.mark.parametrize("value", [OTHER_IP, ""], ids=["another", "none"])
@repeated_if_paused
def test_a_member_that_differs_later_is_a_risk_on_all_and_serves_the_address_in_use_if_it_wins(value):
    with ServiceSet() as lab:
        holder, odd, other = lab.roles()
        lab.ask(other, "CONFIG", "SET", "replica-priority", 0)
        name_address(lab, value, odd)
        await_risk(lab, "differs", [holder, other], lab.address(odd)[0])
        await_risk(lab, "differs", [odd], "")
        outlast_frozen_host(lab, holder, odd)
        assert_nobody_has(lab, OTHER_IP)
        name_address(lab, SERVICE_IP, odd)
        await_risk(lab, "differs", MEMBERS)


@pytest.mark.long
@repeated_if_paused
def test_an_address_is_not_used_while_a_member_has_another_port(tmp_path):
    ports = {1: TLS_PORT, 2: TLS_PORT, 3: TLS_PORT + 1}
    with ServiceSet(*Certificates(tmp_path).directives(), named_by=(),
                    own_options=lambda who: ["--tls-port", str(ports[who])]) as lab:
        name_address(lab, SERVICE_IP, *MEMBERS)
        await_risk(lab, "differs", [1, 2], lab.address(3)[0])
        await_no_use(lab)
        assert_nobody_has(lab, SERVICE_IP)
        ports[3], lab.named_by = TLS_PORT, set(MEMBERS)
        lab.kill(3, signal.SIGTERM)
        lab.start(3)
        lab.roles()
        await_risk(lab, "differs", MEMBERS)


def check_conflict(lab, owner):
    """Names the address that the owner has. The set must leave it alone, and say so."""
    with at(owner):
        server = socket.create_server(lab.service, family=socket.AF_INET6 if ":" in lab.ips[0] else socket.AF_INET)
    with server, Capture() as capture:
        name_address(lab, lab.ips[0], *MEMBERS)
        primary = lab.primary()
        lab.await_state(primary, "conflict")
        server.settimeout(WAIT_S)
        with socket.create_connection(lab.service, WAIT_S), server.accept()[0]:
            mac = lab.neighbour(lab.ips[0])
        await_risk(lab, "conflict", [primary], lab.ips[0], mac)
        assert capture.claims(lab.ips[0], "probe")
        assert {claim.mac for claim in capture.claims(lab.ips[0])} == {mac}
    assert lab.serving(lab.address(primary)) == primary
    return mac


@pytest.mark.parametrize("family", ["ipv4", pytest.param("ipv6", marks=pytest.mark.long)])
@repeated_if_paused
def test_the_address_of_another_host_is_left_to_it(family):
    with ServiceSet(named_by=(), network=FAMILIES[family]) as lab, lab.host(100) as owner:
        check_conflict(lab, owner)


@pytest.mark.long
@pytest.mark.parametrize("family", FAMILIES)
@repeated_if_paused
def test_a_winner_does_not_inherit_an_address_in_conflict_but_takes_it_when_it_is_free(family):
    with ServiceSet(named_by=(), network=FAMILIES[family]) as lab:
        with lab.host(100) as owner:
            mac = check_conflict(lab, owner)
            primary, *replicas = lab.settle()
            with Capture() as capture:
                lab.begin_fault("handover", primary)
                lab.await_state(lab.primary(*replicas), "conflict")
                assert {claim.mac for claim in capture.claims(lab.ips[0])} <= {mac}
        assert lab.roles()[0] == lab.serving()
        await_risk(lab, "conflict", MEMBERS)


@pytest.mark.long
@repeated_if_paused
def test_a_winner_inherits_the_address_without_a_probe():
    with ServiceSet() as lab, Capture() as capture:
        outlast_frozen_host(lab, *lab.roles())
        assert capture.claims(SERVICE_IP, "probe") == []


@pytest.mark.long
@pytest.mark.parametrize("has_replicas", [True, False], ids=["serving", "without-replicas"])
@repeated_if_paused
def test_a_second_set_with_a_copy_of_the_line_gets_no_client(has_replicas):
    copies = (4, 5, 6)
    with ServiceSet(count=6, lines={who: ("staging", copies) for who in copies}, named_by=MEMBERS + copies) as lab:
        holder, *replicas = lab.roles()
        if not has_replicas:
            lab.kill_together(*replicas)
            lab.space.ip("neighbour", "flush", "to", SERVICE_IP)
            wait_until(lambda: lab.state(holder)["sync_lease_ms"] == "0", "the lease has ended")
            stays(lambda: lab.state(holder)["sync_lease_ms"] == "0", "the lease has ended", 2.5)
        with Capture() as capture:
            copy = lab.found(at=4, members=copies)[0]
            lab.await_state(copy, "conflict")
            await_risk(lab, "conflict", [copy], SERVICE_IP, lab.mac(holder))
            if has_replicas:
                stays(lambda: lab.serving() == holder, "the first set has the clients", 12)  # and a second probe
            assert {claim.mac for claim in capture.claims(SERVICE_IP)} <= {lab.mac(holder)}
        assert lab.ask(copy, "DBSIZE") == 0


@pytest.mark.long
@pytest.mark.timeout(1200)  # the first run builds the release
@repeated_if_paused
def test_the_address_comes_into_use_when_a_rolling_upgrade_has_reached_the_last_member():
    """Each member gets the directive with the new program. The last one is a replica by then."""
    def upgrade(who):
        lab.kill(who, signal.SIGTERM)
        lab.own_builds[who] = BUILD
        lab.named_by.add(who)
        lab.start(who)
        written.append(lab.ask(lab.settle()[0], "INCR", "upgrades"))
        assert lab.view(who)

    written = []
    with ServiceSet(named_by=(), build=release.node_build(release.LAST)) as lab:
        primary, *replicas = lab.settle()
        for who in replicas:
            upgrade(who)
            assert_nobody_has(lab, SERVICE_IP)
        lab.begin_fault("handover", primary)
        successor = lab.primary(*replicas)
        assert lab.settle()[0] == successor
        assert_nobody_has(lab, SERVICE_IP)
        await_risk(lab, "differs", [successor], lab.address(primary)[0])
        upgrade(primary)
        outlast_frozen_host(lab, *lab.roles())
        await_risk(lab, "differs", lab.roles())
        assert written == [1, 2, 3] and lab.ask_service("GET", "upgrades") == b"3"

"""The sentinel port of a replica set. Valkey's sentinels give the expected shapes."""
import contextlib
import re
import resource
import select
import signal
import socket
import threading
import time

import pytest

from lab import PORT, Connection, Down, Refusal, Wires, fields, wait_until
from lab.replica_set import MEMBERS, NAME, PASSWORD, ReplicaSet
from lab.resp import request
from lab.sentinels import OFFSET, Anonymous, SentinelSet, StockSentinels, row_of, typed
from lab.shared import Interfaces
from lab.tls import TLS_PORT, Certificates

ADDRESS = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)


def blurred(reply):
    """Replaces IDs and numbers, and so addresses too."""
    kind, value = reply
    if isinstance(value, list):
        return kind, [blurred(each) for each in value]
    return kind, re.sub(r"\d+", "N", re.sub(r"[0-9a-f]{40}", "ID", value))


def subscriber(lab, who, *words):
    connection = lab.connect_sentinel(who)
    connection.call(*(words or ("PSUBSCRIBE", "*")))
    return connection


def events_until(connection, channel, part=""):
    """The channels and texts of the messages, up to the first one of that channel with that part."""
    seen = []
    while not seen or seen[-1][0] != channel or part not in seen[-1][1]:
        seen.append(tuple(word.decode() for word in connection.receive()[-2:]))
    return seen


def place(lab, who):
    return "{} {}".format(*lab.address(who))


def replica_text(lab, who, primary):
    return f"slave {lab.endpoint(who)} {place(lab, who)} @ {NAME} {place(lab, primary)}"


# ---- beside Valkey ----

SAME = [f"SENTINEL GET-MASTER-ADDR-BY-NAME {NAME}", f"sentinel get-primary-addr-by-name {NAME}",
        "SENTINEL GET-MASTER-ADDR-BY-NAME other", f"SENTINEL CKQUORUM {NAME}", "SENTINEL MYID",
        *(f"SENTINEL {word} other" for word in ("MASTER", "REPLICAS", "SLAVES", "SENTINELS", "CKQUORUM", "FAILOVER")),
        f"SENTINEL MASTER {NAME.upper()}", f"SENTINEL FAILOVER {NAME} NOW", "SENTINEL", "SENTINEL NONE", "SENTINEL MASTER",
        "SENTINEL MASTERS x", "ROLE", "ROLE x", "PING", "PING a", "PING a b", "AUTH", "AUTH default x", "AUTH a b c",
        "HELLO 4", "HELLO x", "HELLO 3 NONE", "HELLO 3 AUTH a", "HELLO 3 SETNAME", "CLIENT", "CLIENT NONE", "CLIENT ID",
        "CLIENT SETNAME a", "CLIENT SETNAME", "CLIENT SETINFO LIB-NAME a", "CLIENT TRACKING ON OPTIN",
        "CLIENT TRACKING", "CLIENT NO-EVICT ON", "CLIENT NO-TOUCH ON", "CLIENT MAINT_NOTIFICATIONS on", "INFO replication", "SUBSCRIBE",
        "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUBSCRIBE a", "SUBSCRIBE a", "PUNSUBSCRIBE", "PSUBSCRIBE a", "PING", "PING a", "ROLE",
        "SENTINEL MYID", "UNSUBSCRIBE b", "UNSUBSCRIBE", "PUNSUBSCRIBE a", "PING"]
ONE_ROW = ["HELLO", f"SENTINEL MASTER {NAME}", f"SENTINEL PRIMARY {NAME}"]
ROWS = ["SENTINEL MASTERS", "SENTINEL PRIMARIES", *(f"SENTINEL {word} {NAME}" for word in ("REPLICAS", "SLAVES", "SENTINELS"))]


def conversation(lab):
    """The replies of a replica's sentinel by protocol, and the events of a failover."""
    primary = lab.ready()
    who = next(each for each in lab.members if each != primary)
    replies = {}
    for protocol in 2, 3:
        with lab.connect_sentinel(who) as connection:
            commands = [f"HELLO {protocol} AUTH default x SETNAME a", *ONE_ROW, *ROWS, "INFO sentinel", *SAME]
            connection.send(*map(str.split, commands))
            replies[protocol] = [(command, typed(connection)) for command in commands][1:]
    with lab.connect_sentinel(who) as old, lab.connect_sentinel(who) as new, lab.connect_sentinel(who) as operator:
        old.send(["SUBSCRIBE", "+switch-master"], ["PSUBSCRIBE", "+slav[e]"])
        new.send(["HELLO", 3], ["SUBSCRIBE", "+switch-master"], ["PSUBSCRIBE", "+slav[e]"])
        for connection in old, old, new, new, new:
            typed(connection)
        operator.send(["AUTH", "default", PASSWORD], ["SENTINEL", "FAILOVER", NAME])
        assert [operator.receive(), operator.receive()] == [b"OK", b"OK"]
        return replies, [blurred(typed(connection)) for connection in (old, new) for _ in range(3)]


def check_row(command, ours, stocks):
    """Our row has the same fields, in the same order and with values of the same form."""
    (kind, words), (stock_kind, stock_words) = blurred(ours), blurred(stocks)
    row, stock_row = dict(zip(words[::2], words[1::2])), dict(zip(stock_words[::2], stock_words[1::2]))
    assert kind == stock_kind and list(row) == list(stock_row), command
    differing = {field[1] for field in row if row[field] != stock_row[field]}
    assert differing == ({"server", "modules"} if command == "HELLO" else set()), command


def test_replies_and_events_have_the_shapes_of_valkeys():
    with StockSentinels(down_after_ms=30000) as lab:  # a false s_down would change the flags
        stocks, stock_events = conversation(lab)
    with SentinelSet() as lab:
        replies, events = conversation(lab)
    assert events == stock_events
    for protocol in 2, 3:
        for (command, ours), (_, stock) in zip(replies[protocol], stocks[protocol]):
            if command in ONE_ROW:
                check_row(command, ours, stock)
            elif command in ROWS:
                assert (ours[0], len(ours[1])) == (stock[0], len(stock[1])), command
                for row, stock_row in zip(ours[1], stock[1]):
                    check_row(command, row, stock_row)
            elif command == "INFO sentinel":
                lines, stock_lines = (blurred(each)[1].splitlines() for each in (ours, stock))
                assert ours[0] == stock[0] and set(lines) <= set(stock_lines)
                assert (lines[0], lines[-1]) == (stock_lines[0], stock_lines[-1])
            else:
                assert (blurred(ours) == blurred(stock)) if re.search("ID|ADDR", command, re.I) else ours == stock, command


# ---- failovers ----

def check_failover(lab):
    """Many connections, so that a port's queues and lcores would each get some."""
    primary, *replicas = lab.settle()
    with contextlib.ExitStack() as stack:
        for who in MEMBERS:
            for _ in range(12):
                connection = stack.enter_context(lab.connect_sentinel(who))
                assert connection.call(*ADDRESS) == place(lab, primary).encode().split()
        listeners = [stack.enter_context(subscriber(lab, who)) for who in replicas]
        lab.kill(primary)
        winner = lab.await_named(*replicas)
        assert lab.ask(winner, "SET", "a", 1) == b"OK"
        for listener in listeners:
            assert events_until(listener, "+switch-master")[-1][1] == f"{NAME} {place(lab, primary)} {place(lab, winner)}"
            assert ("+slave", replica_text(lab, primary, winner)) in events_until(listener, "+sdown", replica_text(lab, primary, winner))
    return primary, winner


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("two", "three", "queues", "kernel")
def test_every_member_names_the_primary_and_announces_its_successor():
    with SentinelSet() as lab:
        former, winner = check_failover(lab)
        for who in set(MEMBERS) - {former}:
            row = row_of(lab.ask_sentinel(who, "SENTINEL", "MASTER", NAME))
            assert row["config-epoch"] == lab.state(winner)["sync_epoch"]
            assert {(each["ip"], int(each["port"])) for each in lab.rows(who, "SENTINELS")} == set(lab.sentinels()) - {lab.sentinel(who)}


def test_members_on_shared_interfaces_do_the_same():
    with SentinelSet(network=Interfaces) as lab:
        check_failover(lab)


def test_a_replica_is_down_until_it_serves_clients_again():
    with SentinelSet() as lab:
        primary = lab.ready()
        lost, other = (who for who in MEMBERS if who != primary)
        with subscriber(lab, other, "PSUBSCRIBE", "[-+]sdown") as listener:
            lab.kill(lost)
            events_until(listener, "+sdown", replica_text(lab, lost, primary))
            row = next(row for row in lab.rows(other, "REPLICAS") if row["name"] == lab.endpoint(lost))
            assert (row["flags"], row["master-link-status"]) == ("s_down,slave,disconnected", "err")
            assert lab.ask_sentinel(other, "SENTINEL", "CKQUORUM", NAME).startswith(b"OK 2 usable")
            lab.lose_folder(lost)
            lab.start(lost)
            assert events_until(listener, "-sdown", f"slave {lab.endpoint(lost)}")
            assert lab.ask(lost, "DBSIZE") == 0


def test_a_primary_that_shuts_down_announces_its_successor():
    with SentinelSet("--shutdown-on-sigterm", "failover") as lab:
        primary, *replicas = lab.settle()
        with subscriber(lab, primary, "SUBSCRIBE", "+switch-master") as listener:
            lab.kill(primary, signal.SIGTERM)
            winner = lab.primary(*replicas)
            assert events_until(listener, "+switch-master")[-1][1] == f"{NAME} {place(lab, primary)} {place(lab, winner)}"


def test_a_primary_gives_its_replicas_a_head_start_with_go_redis():
    """A slow machine only lengthens the wait. PING makes the node read its clock after we have."""
    with SentinelSet() as lab:
        primary = lab.ready()
        with lab.connect_sentinel(primary) as client:
            begun = time.monotonic()
            client.call("PING")
            client.send(("CLIENT", "SETINFO", "LIB-NAME", "go-redis(,go1.25)"), ADDRESS)
            assert [client.receive(), client.receive()] == [b"OK", place(lab, primary).encode().split()]
            assert time.monotonic() - begun > 0.019


def is_turned_away(lab, who):
    try:
        return not lab.ask_sentinel(who, "PING")
    except Down as down:
        return "timed out" not in str(down)


@pytest.mark.shapes("kernel")
def test_a_member_without_a_primary_closes_its_clients_and_keeps_its_subscribers():
    with SentinelSet(network=Wires) as lab:
        primary, *replicas = lab.settle()
        with subscriber(lab, primary) as listener, lab.connect_sentinel(primary) as idle:
            assert idle.call("PING") == b"PONG"
            for who in replicas:
                lab.strike("cut", who)
            wait_until(lambda: is_turned_away(lab, primary), "the primary's lease ends")
            with pytest.raises(Down, match="closed"):
                idle.call(*ADDRESS)
            listener.send(["PING", "kept"])
            while listener.receive() != [b"pong", b"kept"]:
                pass
            for who in replicas:
                lab.recover("cut", who)
            lab.await_named(*MEMBERS)
            assert events_until(listener, "+role-change")  # Lettuce may have asked in vain meanwhile


def test_every_member_names_the_primary_during_a_slow_command():
    with SentinelSet("--enable-debug-command", "yes") as lab:
        primary = lab.ready()
        with Connection(lab.address(primary), 60) as slow:
            slow.send(["DEBUG", "SLEEP", 3])  # longer than the lease and the wait for a primary
            while not select.select([slow.socket], [], [], 0.1)[0]:
                assert [lab.named(who) for who in MEMBERS] == 3 * [primary]
            assert slow.receive() == b"OK"


def test_a_thawed_primary_never_names_itself():
    with SentinelSet() as lab:
        primary, *replicas = lab.settle()
        with lab.connect_sentinel(primary) as connection:
            connection.call("PING")
            lab.strike("stop", primary)
            winner = lab.await_named(*replicas)
            connection.send(ADDRESS)
            lab.recover("stop", primary)
            with contextlib.suppress(Down):  # it may have needed too long to follow
                assert connection.receive() == place(lab, winner).encode().split()
        assert lab.await_named(*MEMBERS) == winner


@pytest.mark.asan
def test_failover_needs_a_user_who_may_run_cluster_failover():
    def fail_over(who, *login):
        with lab.connect_sentinel(who) as connection:
            assert not login or connection.call("AUTH", *login) == b"OK"
            connection.send(["SENTINEL", "FAILOVER", NAME])
            return connection.receive()

    with SentinelSet() as lab:
        for who in MEMBERS:
            lab.ask(who, "ACL", "SETUSER", "application", "on", ">secret", "+@all", "-@admin")
            lab.ask(who, "ACL", "SETUSER", "operator", "on", ">secret", "+cluster|failover")
            lab.ask(who, "ACL", "SETUSER", "former", "off", ">secret", "+@all")
        primary, replica, _ = lab.settle()
        for login in (), ("wrong",), ("operator", "wrong"), ("application", "secret"), ("former", "secret"), ("nobody", ""), ("", PASSWORD):
            assert fail_over(replica, *login).kind == "NOAUTH", login
        wait_until(lambda: any(b"operator" in entry for entry in lab.ask(replica, "ACL", "LOG")), "ACL LOG has the failure")
        assert lab.named(replica) == primary

        assert fail_over(replica, "operator", "secret") == b"OK"
        wait_until(lambda: lab.settle()[0] == replica, "the replica that was asked takes over")
        wait_until(lambda: {row["master-link-status"] for row in lab.rows(replica, "REPLICAS")} == {"ok"}, "both follow", tolerate=(Down,))
        assert fail_over(replica, PASSWORD) == b"OK"
        wait_until(lambda: lab.settle()[0] != replica, "the primary that was asked hands over")


def order_failover(lab, who):
    with lab.connect_sentinel(who) as operator:
        operator.call("AUTH", PASSWORD)
        return operator.call("SENTINEL", "FAILOVER", NAME)


@pytest.mark.parametrize("fault", ["stop", "cut"])
def test_a_replica_ignores_a_failover_that_was_ordered_while_it_was_away(fault):
    with SentinelSet("--cluster-manual-failover-timeout", "1000", network=Wires) as lab:
        primary = lab.ready()
        successor = min(set(MEMBERS) - {primary}, key=lambda who: lab.ask(who, "CLUSTER", "MYID"))
        with lab.connect_sentinel(primary) as operator:
            operator.call("AUTH", PASSWORD)
            lab.strike(fault, successor)
            assert operator.call("SENTINEL", "FAILOVER", NAME) == b"OK"
        wait_until(lambda: "SENTINEL FAILOVER to replica" in lab.log(primary), "the primary gives up", 60)
        lab.recover(fault, successor)
        lab.ask(lab.ready(), "SET", "a", 1)
        wait_until(lambda: lab.ask(successor, "GET", "a") == b"1", "the replica has caught up", 60, tolerate=(Down, Refusal))
        assert "Manual failover user request accepted" not in lab.log(successor)


def test_a_failover_leaves_nothing_in_the_stream_that_valkey_follows():
    with SentinelSet("--repl-diskless-sync-delay", "0", stock=1, version="valkey-9.1") as lab:
        primary = lab.ready()
        lab.ask("r1", "CONFIG", "SET", "masterauth", PASSWORD)
        lab.ask("r1", "REPLICAOF", *lab.address(primary))
        wait_until(lambda: lab.state("r1").get("master_link_status") == "up", "Valkey follows", 60)
        assert order_failover(lab, primary) == b"OK"
        wait_until(lambda: lab.settle()[0] != primary, "the primary hands over", 60)
        assert "CRITICAL" not in lab.log("r1")


def test_a_primary_refuses_a_failover_that_masteruser_may_not_start():
    with SentinelSet() as lab:
        for who in MEMBERS:
            lab.ask(who, "ACL", "SETUSER", "member", "on", ">secret", "~*", "+@all", "-cluster|failover")
        primary = lab.ready()
        lab.ask(primary, "CONFIG", "SET", "masteruser", "member", "masterauth", "secret")
        with pytest.raises(Refusal, match="masteruser may not run CLUSTER FAILOVER"):
            order_failover(lab, primary)
        lab.ask(primary, "ACL", "SETUSER", "member", "+cluster|failover")  # but not at the successor
        assert order_failover(lab, primary) == b"OK"
        wait_until(lambda: re.search("SENTINEL FAILOVER to replica .* has failed: NOPERM", lab.log(primary)), "the refusal is logged", 60)


def test_a_wrong_login_is_checked_once():
    """As on the data port, each attempt needs its own AUTH, and has one entry in ACL LOG."""
    with SentinelSet() as lab, lab.connect_sentinel(1) as connection:
        for user in "first", "last":
            connection.call("AUTH", user, "wrong")
            connection.send(*20 * [["SENTINEL", "FAILOVER", NAME]])
            assert [connection.receive().kind for _ in range(20)] == 20 * ["NOAUTH"]
            wait_until(lambda: any(user.encode() in entry for entry in lab.ask(1, "ACL", "LOG")), "ACL LOG has the failure")
        assert fields(lab.ask(1, "INFO", "stats"))["acl_access_denied_auth"] == "2"


def test_protected_mode_refuses_a_failover_without_a_password():
    with SentinelSet(password=None) as lab:
        _, replica, _ = lab.settle()
        with Connection(lab.address(replica), 60) as operator:
            operator.call("CONFIG", "SET", "protected-mode", "yes")
            with pytest.raises(Refusal, match="NOAUTH"):
                lab.ask_sentinel(replica, "SENTINEL", "FAILOVER", NAME)
            operator.call("CONFIG", "SET", "protected-mode", "no")
        assert lab.ask_sentinel(replica, "SENTINEL", "FAILOVER", NAME) == b"OK"


# ---- what it keeps to itself, and its limits ----

@pytest.mark.asan
def test_it_reveals_no_key_and_no_message_of_an_application():
    with SentinelSet("--notify-keyspace-events", "KEA") as lab, contextlib.ExitStack() as stack:
        primary, replica, _ = lab.settle()
        listeners = [stack.enter_context(subscriber(lab, who)) for who in (primary, replica)]
        application = stack.enter_context(Connection(lab.address(replica), 60))
        application.call("SUBSCRIBE", "+switch-master")
        lab.ask(primary, "SET", "secret", "secret")
        assert lab.ask(primary, "PUBLISH", "+switch-master", "secret") == 0
        assert application.receive()[-1] == b"secret"
        for listener in listeners:
            listener.send(["PING", "end"])
            while (message := listener.receive()) != [b"pong", b"end"]:
                assert b"secret" not in b" ".join(message)

        connection = stack.enter_context(lab.connect_sentinel(primary))
        connection.call("AUTH", PASSWORD)
        names = {row[0].decode() for row in lab.ask(primary, "COMMAND")}
        assert "sentinel" not in names
        known = {"auth", "client", "hello", "info", "ping", "quit", "role", "subscribe", "psubscribe", "unsubscribe", "punsubscribe"}
        for name in names - known:
            connection.send([name, "secret"])
            assert str(connection.receive()).startswith(f"ERR unknown command '{name}'")
        info = connection.call("INFO", "everything")
        assert re.findall(rb"# (\w+)", info) == [b"Server", b"Clients", b"Sentinel"]
        assert fields(info)["redis_mode"] == "sentinel"


@pytest.mark.asan
@pytest.mark.shapes("kernel")
def test_bad_and_greedy_clients_get_errors_and_delay_nobody():
    with SentinelSet("--maxclients", "20") as lab, contextlib.ExitStack() as stack:
        def connect():
            return stack.enter_context(lab.connect_sentinel(1))

        for sent, error in ((b"*1\r\n$9000\r\n".ljust(8192), "too big request"),
                            (request(66 * ["a"]), "too big request"), (b"*1\r\n$2147483648\r\n", "invalid bulk length"),
                            (b"PING" + 65 * b" a" + b"\r\n", "too big request"), (b'PING "a\r\n', "unbalanced quotes")):
            connection = connect()
            connection.socket.sendall(sent)
            assert f"Protocol error: {error}" in str(connection.receive())
            with pytest.raises(Down, match="closed"):
                connection.receive()
        with pytest.raises(Down, match="closed"):
            connect().call("POST", "/", "HTTP/1.1")

        connection = connect()
        connection.send(["SUBSCRIBE", *range(64)])
        assert [connection.receive()[2] for _ in range(64)] == list(range(1, 65))
        for words in ("SUBSCRIBE", 0, 64), ("PSUBSCRIBE", 0):
            with pytest.raises(Refusal, match="allows 64 subscriptions"):
                connection.call(*words)

        greedy, count = connect(), 10000
        sender = threading.Thread(target=greedy.socket.sendall, args=(count * request(["SENTINEL", "REPLICAS", NAME]) + request(["QUIT"]),))
        sender.start()
        select.select([greedy.socket], [], [], 60)
        assert connect().call("PING") == b"PONG"
        assert b"".join(iter(lambda: greedy.socket.recv(1 << 20), b"")).count(b"slave-priority") == 2 * count
        sender.join()

        assert [connect().call("PING") for _ in range(18)] == 18 * [b"PONG"]
        assert str(connect().receive()) == "ERR max number of clients reached"
        assert lab.ask(1, "PING") == b"PONG"


WORD = 8000 * "x"


@pytest.mark.asan
@pytest.mark.parametrize("count, sent, held", [(600, 50 * request(["PING", WORD]), 32 << 10),
                                               (1200, request(["AUTH", WORD]) + request(["PING", WORD])[:-3], 2 * len(WORD))],
                         ids=["unread replies", "unfinished requests"])
def test_clients_that_hold_more_than_16_mb_together_are_reset(count, sent, held):
    """Each of them makes the node hold at least so many bytes."""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    with SentinelSet("--maxclients", "1500") as lab, contextlib.ExitStack() as stack:
        idle, listener = stack.enter_context(lab.connect_sentinel(1)), stack.enter_context(subscriber(lab, 1))
        assert idle.call("AUTH", PASSWORD) == b"OK"
        assert fields(idle.call("INFO", "clients"))["maxclients"] == "1500"
        ended = select.poll()
        for _ in range(count // 50):
            batch = [stack.enter_context(socket.socket()) for _ in range(50)]
            for careless in batch:
                careless.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
                careless.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, len(sent))
                careless.settimeout(0)
                careless.connect_ex(lab.sentinel(1))
                ended.register(careless, select.POLLHUP)
            for careless in batch:
                careless.settimeout(60)
                with contextlib.suppress(ConnectionError):
                    careless.sendall(sent)
        wait_until(lambda: count - len(ended.poll(0)) <= (16 << 20) // held, "the largest clients are reset", 60)
        assert 2 < int(fields(idle.call("INFO", "clients"))["connected_clients"]) <= 2 + (16 << 20) // held
        assert lab.ask(lab.primary(), "SET", "a", WORD) == b"OK"
        listener.send(["PING", "kept"])
        while listener.receive() != [b"pong", b"kept"]:
            pass


# ---- settings ----

@pytest.mark.shapes("kernel")
def test_with_tls_cluster_it_uses_tls_and_names_the_tls_ports():
    class Secure(SentinelSet):
        def address(self, who):
            return super().address(who)[0], TLS_PORT

    certificates = Certificates()
    with Secure(*certificates.directives(), "--tls-port", str(TLS_PORT), "--tls-cluster", "yes", "--tls-replication", "yes",
                "--tls-auth-clients", "no", tls=certificates.context(None)) as lab:
        with pytest.raises(Down), Anonymous(lab.sentinel(1), 60) as plain:
            plain.call("PING")
        with pytest.raises(Down, match="CERTIFICATE_REQUIRED|reset|EOF"), Anonymous((lab.address(1)[0], TLS_PORT + 10000), 60, lab.tls) as bus:
            bus.receive()
        primary = lab.ready()
        with lab.connect_sentinel(primary) as leaving:
            assert leaving.call("QUIT") == b"OK"
            with pytest.raises(Down, match="closed"):
                leaving.receive()
        assert order_failover(lab, primary) == b"OK"
        wait_until(lambda: lab.settle()[0] != primary, "the primary hands over", 60)
        check_failover(lab)


def test_members_are_named_by_hostname_and_with_our_own_difference_of_ports():
    def own_options(who):
        return ["--cluster-announce-hostname", f"db{who}.example"]

    with ReplicaSet("--sentinel-port", "7000", "--cluster-preferred-endpoint-type", "hostname", own_options=own_options) as lab:
        def ask(*words):
            with Anonymous((lab.address(2)[0], 7000), 60) as connection:
                return connection.call(*words)

        with pytest.raises(Down, match="closed|reset"):  # before CLUSTER INIT
            ask(*ADDRESS)
        primary = lab.found()[0]
        wait_until(lambda: ask(*ADDRESS) == [f"db{primary}.example".encode(), b"%d" % PORT] and
                   sorted((row["ip"], row["port"]) for row in map(row_of, ask("SENTINEL", "SENTINELS", NAME))) ==
                   [("db1.example", "7000"), ("db3.example", "7000")], "hostnames are shown", tolerate=(Down,))
        with pytest.raises(Refusal, match="Unable to listen"):
            lab.ask(2, "CONFIG", "SET", "port", 7000)


def test_sentinel_port_0_turns_it_off():
    with ReplicaSet("--sentinel-port", "0", count=1) as lab:
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((lab.address(1)[0], PORT + OFFSET), 60)

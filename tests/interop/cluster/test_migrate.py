"""MIGRATE with us as source: its replies against redis-server's, who waits meanwhile, and what becomes of keys when the target dies."""
import contextlib
import os
import re
import socket
import threading
import time

import pytest
import redis

from lab import Cluster, Connection, check, freeze, shape, wait_until

TAG = "{m}"
LATE_S = 1.0  # how long a silent target is waited for
LINKS = 64  # MIGRATE_LINKS_MAX connections to targets, as redis-server's MIGRATE_SOCKET_CACHE_ITEMS
COMMAND = re.compile(b"SELECT|RESTORE")
ACCEPTS = (b"+OK", b"+OK")  # SELECT, and one key


class Silent:
    """A target in the namespace that takes connections and bytes, and says nothing or what it is told to."""

    def __init__(self, address, says=(), then_close=False):
        self.listener = socket.create_server((address, 0))
        self.port = self.listener.getsockname()[1]
        self.says, self.then_close, self.taken = says, then_close, []
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return  # close() was called
            self.taken.append(connection)
            threading.Thread(target=self.talk, args=(connection,), daemon=True).start()

    def talk(self, connection):
        with contextlib.suppress(OSError):  # either side has closed it
            if self.then_close and not self.says:
                connection.recv(65536)
            self.answer(connection, self.says)
            if self.then_close:
                connection.shutdown(socket.SHUT_WR)  # with unread bytes, close() would reset it and could lose a reply

    @staticmethod
    def answer(connection, lines):
        """Sends each line when its command has begun to arrive."""
        received = b""
        for number, line in enumerate(lines, 1):
            while len(COMMAND.findall(received)) < number:
                if not (more := connection.recv(65536)):
                    return
                received += more
            connection.sendall(line + b"\r\n")

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        for connection in self.taken:
            connection.close()


def connect(lab, who):
    host, port = lab.address(who)
    return redis.Redis(host=host, port=port, socket_timeout=10)


def ask(client, *words):
    """The reply, an error as its text."""
    try:
        return client.execute_command(*words)
    except redis.ResponseError as e:
        return f"{type(e).__name__} {e}"


def same_replies(lab, ours, stock, target):
    """Ours and a redis-server, each with all slots and the same keys, are asked the same."""
    host, port = lab.address(target)
    silent, closing = Silent(host), Silent(host, then_close=True)
    refusing, half = Silent(host, [b"-NOAUTH first"] * 3 + [b"-NOAUTH last"]), Silent(host, ACCEPTS, then_close=True)
    keys = [f"{TAG}{n}" for n in range(3)]
    to, key = (host, port), f"{TAG}2"
    greetings = [to + (key, 0, 2000, "AUTH", "x"), to + (key, 0, 2000, "AUTH2", "x", "y"), to + (key, 7, 2000)]
    lines = [
        to + (key, 0, 2000), to + (f"{TAG}none", 0, 2000), to + (key, 0, 2000, "COPY"), to + (key, 0, 2000, "REPLACE"), to + ("", 0, 2000, "KEYS", *keys),
        to + ("", 0, -1, "REPLACE", "KEYS", *keys), to + ("", 0, 2000, "KEYS", f"{TAG}none"), to + ("", 0, 2000, "KEYS"), to + ("", 0, 2000),
        *greetings, to + (key, "x", 1), to + (key, 0, "x"),
        to + (key, 0, 1, "NOSUCH"), to + (key, 0, 1, "AUTH"), to + (key, 0, 1, "KEYS", f"{TAG}1"), to + ("", 0, 1, "KEYS", key, "{other}"), to + (key, 0),
        (host, 1, key, 0, 300), (host, "x", key, 0, 300), ("nowhere", 1, key, 0, 300), (host, silent.port, key, 0, 300),
        (host, closing.port, key, 0, 2000), (host, refusing.port, key, 0, 2000), (host, half.port, "", 0, 2000, "KEYS", key, f"{TAG}3"),
    ]
    for line in lines:
        for busy in (False, True):
            said = []
            for client in (ours, stock):
                goal = connect(lab, target)
                goal.flushall()
                if busy:
                    goal.set(key, "busy")
                client.mset({f"{TAG}{n}": "v" for n in range(4)})
                reply = ask(client, "MIGRATE", *line)
                said.append((reply, client.mget(*keys, f"{TAG}3"), goal.mget(*keys)))
            if line in greetings:  # the target refuses these, and redis-server writes to it all the same
                said[1] = (*said[1][:2], [None, None, b"busy" if busy else None])
            check(said[0] == said[1], f"MIGRATE {line}: ours {said[0]}, stock {said[1]}")
    for server in (silent, closing, refusing, half):
        server.close()


def only_writers_wait(lab, ours, host):
    """While a target keeps silent: readers and other keys are served, writers of the key wait, and go on when it is over.

    Returns the number of calls that were served meanwhile.
    """
    silent = Silent(host)
    done = {}

    def call(name, *words):
        client = connect(lab, 1)
        reply = ask(client, *words)
        done[name] = (time.monotonic(), reply)

    ours.mset({f"{TAG}a": "1", f"{TAG}b": "2"})
    begin = time.monotonic()
    threads = [threading.Thread(target=call, args=("migrate", "MIGRATE", host, silent.port, f"{TAG}a", 0, int(LATE_S * 1000)))]
    threads[0].start()
    wait_until(lambda: silent.taken, "the target is asked", 5)
    threads += [threading.Thread(target=call, args=(f"write{n}", "APPEND", f"{TAG}a", "x")) for n in range(3)]
    threads += [threading.Thread(target=call, args=("again", "MIGRATE", host, 1, f"{TAG}a", 0, 100))]
    for thread in threads[1:]:
        thread.start()
    served = 0
    while "migrate" not in done:
        value, late = ours.get(f"{TAG}a"), time.monotonic() - begin >= LATE_S
        check(value == b"1" or late, f"a reader sees the value that is being moved: {value}")
        check(ours.incr(f"{TAG}b") > 2, "another key is written")
        served += 2 * ("migrate" not in done and time.monotonic() - begin < LATE_S)
    for thread in threads:
        thread.join(10)
    check(done["migrate"][1] == "ResponseError IOERR error or timeout reading to target instance", f"a silent target: {done['migrate']}")
    check(done["migrate"][0] - begin < LATE_S + 2, "its timeout is kept")
    check(all(end - begin >= LATE_S for end, _ in done.values()), f"somebody did not wait: {done} from {begin}")
    check(ours.get(f"{TAG}a") == b"1xxx", f"all that waited ran: {done}")
    check(served > 0, "no call was served before the MIGRATE ended")
    silent.close()
    return served


def killed_client(lab, ours, host):
    """A client that is killed while it waits: its MIGRATE is brought to an end, its connection closes then, and the key is free."""
    silent = Silent(host)
    client = connect(lab, 1)
    link = client.connection_pool.get_connection("CLIENT")
    link.send_command("CLIENT", "ID")
    number = link.read_response()
    link.send_command("MIGRATE", host, silent.port, f"{TAG}a", 0, 500)
    wait_until(lambda: silent.taken, "the target is asked", 5)
    check(ours.client_kill_filter(_id=number) == 1, "CLIENT KILL")
    check(ours.set(f"{TAG}a", "after") is True, "SET waits for the end of it")
    said = []
    try:  # it may still hear how its MIGRATE ended, and nothing after that
        said.append(link.read_response())
    except redis.ResponseError as e:
        check("IOERR" in str(e), f"a killed client heard {e}")
    except redis.ConnectionError:
        pass
    check(not said, f"a killed client heard {said}")
    check(link._sock is None or link._sock.recv(1) == b"", "its connection is closed")
    check(ours.get(f"{TAG}a") == b"after", "the key is free")
    silent.close()


def cached_sockets(client):
    return client.info("stats")["migrate_cached_sockets"]


def idle_links_make_room(lab, ours, host):
    """One target more than there are connections: the one that has been idle for longest is closed."""
    targets = [Silent(host, ACCEPTS) for _ in range(LINKS + 1)]
    wait_until(lambda: cached_sockets(ours) == 0, "connections of earlier calls are closed", 15)
    for n, target in enumerate(targets):
        ours.set(f"{TAG}a", n)
        check(ask(ours, "MIGRATE", host, target.port, f"{TAG}a", 0, 5000) == b"OK", f"target {n}")
        check(cached_sockets(ours) == min(n + 1, LINKS), f"{cached_sockets(ours)} connections after target {n}")
    first, second = targets[0].taken[0], targets[1].taken[0]
    first.settimeout(5)
    check(first.recv(1) == b"", "the first is closed")
    second.setblocking(False)
    try:
        check(second.recv(1) is None, "the second is closed, too")
    except BlockingIOError:
        pass
    for target in targets:
        target.close()


def socket_beside(lab, ours):
    """A connection to the same data lcore, since each has its own connections to targets."""
    for _ in range(200):
        with Connection(lab.address(1), 10) as client:
            if (client.call("CLIENT", "ID") - ours.client_id()) % shape().data_lcores == 0:
                return client.socket.dup()
    raise AssertionError("no connection reaches that lcore")


def busy_links_are_waited_for(lab, ours, host):
    """As many targets as there are connections keep silent: one more MIGRATE waits until one of them answers, at most its timeout."""
    wait_until(lambda: cached_sockets(ours) == 0, "connections of earlier calls are closed", 15)
    targets = [Silent(host) for _ in range(LINKS)]
    last = Silent(host, ACCEPTS)
    clients = [socket_beside(lab, ours) for _ in targets]
    ours.mset({f"{TAG}{n}": n for n in range(LINKS + 1)})
    for n, (client, target) in enumerate(zip(clients, targets)):
        client.sendall(f"MIGRATE {host} {target.port} {TAG}{n} 0 8000\r\n".encode())
    wait_until(lambda: all(target.taken for target in targets), "all are asked", 5)
    beyond = ["MIGRATE", host, last.port, f"{TAG}{LINKS}", 0]
    said = ask(ours, *beyond, 300)
    check(said == "ResponseError IOERR error or timeout connecting to the client", f"no connection was free: {said}")
    check(not last.taken and ours.exists(f"{TAG}{LINKS}") == 1, "it was not sent")
    Silent.answer(targets[5].taken[0], ACCEPTS)
    check(ask(ours, *beyond, 5000) == b"OK", "one is free")
    for target in [last, *targets]:
        target.close()
    for client in clients:
        client.close()


def dying_target(lab, ours, target):
    """The target is killed with a transfer under way: what it acknowledged is gone here, the rest is not."""
    host, port = lab.address(target)
    keys = [f"{TAG}{n}" for n in range(200)]
    for key in keys:
        ours.set(key, os.urandom(40000))
    freeze(lab.processes[target])
    reply = []
    thread = threading.Thread(target=lambda: reply.append(ask(connect(lab, 1), "MIGRATE", host, port, "", 0, 20000, "REPLACE", "KEYS", *keys)))
    thread.start()
    time.sleep(0.2)
    check(ours.ping(), "everybody else is served")
    lab.kill(target)
    thread.join(15)
    check("IOERR" in str(reply), f"the target died: {reply}")
    check(ours.exists(*keys) == len(keys), "what was not acknowledged is here")
    lab.start(target)
    own_all_slots(lab, target)
    check(ask(ours, "MIGRATE", host, port, "", 0, 20000, "REPLACE", "KEYS", *keys) == b"OK", "it is back")
    check(ours.exists(*keys) == 0 and connect(lab, target).exists(*keys) == len(keys), "all keys are there")


def own_all_slots(lab, *nodes):
    for who in nodes:
        lab.cli(who, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
    wait_until(lambda: all(lab.info(who)["cluster_state"] == "ok" for who in nodes),
               f"{nodes} are ok", 10)


@contextlib.contextmanager
def source_and_targets():
    """Node 1, r1 and r2 each have all slots. Yields the cluster, a client of node 1, and r2's IP."""
    with Cluster(1, stock=2, options=("--maxclients", "300")) as lab:
        own_all_slots(lab, *lab.everybody())
        yield lab, connect(lab, 1), lab.address("r2")[0]


@pytest.mark.core
@pytest.mark.asan
def test_migrate_answers_as_redis_server_and_closes_idle_connections():
    with source_and_targets() as (lab, ours, host):
        same_replies(lab, ours, connect(lab, "r1"), "r2")
        idle_links_make_room(lab, ours, host)
        busy_links_are_waited_for(lab, ours, host)


@pytest.mark.core
@pytest.mark.asan
def test_a_silent_or_dying_target_blocks_only_writers_and_loses_no_key():
    with source_and_targets() as (lab, ours, host):
        only_writers_wait(lab, ours, host)
        killed_client(lab, ours, host)
        dying_target(lab, ours, "r2")


@pytest.mark.parametrize("who", ["r1", 1])
def test_a_shutdown_lets_migrate_finish_before_it_saves(who):
    with source_and_targets() as (lab, _, host), contextlib.closing(Silent(host)) as target:
        source = connect(lab, who)
        source.config_set("save", "3600 1")
        source.mset({f"{TAG}moves": 1, f"{TAG}stays": 2})
        with socket.create_connection(lab.address(who)) as mover:
            mover.sendall(f"MIGRATE {host} {target.port} {TAG}moves 0 20000\r\n".encode())
            wait_until(lambda: target.taken, "the target is asked", 5)
            if who == 1:
                lab.processes[who].terminate()
                wait_until(lambda: "shutdown_in_milliseconds" in source.info("server"), "it stops", 5)
            else:  # a signal would interrupt the read of Redis's MIGRATE
                mover.sendall(b"SHUTDOWN\r\n")
            Silent.answer(target.taken[0], ACCEPTS)
            assert lab.processes[who].wait(20) == 0
        lab.start(who)
        assert connect(lab, who).keys() == [f"{TAG}stays".encode()]

"""Commands about all lcores or all keys: INFO, CLIENT LIST, KEYS and RANDOMKEY. The replies are
those of redis-server. The first two stop no lcore, and none stops other clients while one lcore is
busy for long. Sums never go back, and a client that leaves in between harms nobody."""
import re
import select
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import NODE_IP, PORT, Connection, Node, RedisServer, check, say, shape, wait_until

CLIENTS, KEYS = 12, 500
BUSY_S = 3  # well above the 1 s for which an idle lcore may sleep
NEWCOMERS = 48
ASKED = ["INFO", "KEYS *", "CLIENT LIST", "RANDOMKEY", "KEYS key:1*", "INFO everything"]
GATHERED = ["INFO", "CLIENT LIST", "INFO everything"]
GROWS = ["total_commands_processed", "total_connections_received", "total_net_input_bytes", "total_net_output_bytes", "total_reads_processed",
         "total_writes_processed", "keyspace_hits", "keyspace_misses", "used_memory_peak", "calls", "busy_cycles", "rx_packets", "remote_calls_sent"]
TALK = [  # replies that have one order, whatever a server's tables look like
    "KEYS none*", "KEYS key:7", "KEYS", "KEYS a b", "RANDOMKEY x", "CLIENT LIST x", "CLIENT LIST TYPE x", "CLIENT LIST ID", "CLIENT LIST ID x",
    "CLIENT LIST TYPE replica", "CLIENT LIST ID 1000000", "INFO nosuch", "INFO cluster", "INFO modules",
]


def raw(address, sent):
    """The bytes that answer; the client has said all it has to say."""
    with socket.create_connection(address, 10) as s:
        s.sendall(sent)
        s.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: s.recv(65536), b""))


def fill(client):
    client.flushall()
    pipe = client.pipeline(transaction=False)
    for n in range(KEYS):
        pipe.set(f"key:{n}", n)
    pipe.execute()


def replies(ours, theirs, port):
    for client in (ours, theirs):
        client.flushall()
    here, there = (NODE_IP, PORT), ("127.0.0.1", port)
    for hello in (b"", b"HELLO 3\r\n"):
        check(raw(here, hello + b"RANDOMKEY\r\n")[-5:] == raw(there, hello + b"RANDOMKEY\r\n")[-5:], "RANDOMKEY of no keys")
    for client in (ours, theirs):
        fill(client)
    for words in TALK:
        for hello in ("", "HELLO 3\r\n"):
            answers = [raw(address, f"{hello}{words}\r\nECHO end\r\n".encode()).split(b"\r\n$3\r\nend")[0] for address in (here, there)]
            if hello:  # HELLO names the server and its version
                answers = [answer[answer.index(b"modules\r\n*0\r\n") + 13:] for answer in answers]
            check(answers[0] == answers[1], f"{hello}{words}: {answers}")
    check(sorted(ours.keys("*")) == sorted(theirs.keys("*")) and sorted(ours.keys("key:?5")) == sorted(theirs.keys("key:?5")), "KEYS")
    names = [re.findall(r"(?m)^(\w+):", say(client, "INFO keyspace").decode()) for client in (ours, theirs)]
    check(names[0] == names[1] and ours.info("keyspace")["db0"]["keys"] == KEYS, f"INFO keyspace: {names}")
    shown = [re.sub(rb"(addr|laddr|fd|name|age|idle|id|qbuf|qbuf-free|argv-mem|rbs|rbp|obl|oll|omem|tot-mem)=\S*", rb"\1", say(client, "CLIENT LIST"))
             for client in (ours, theirs)]
    fields = [line.replace(b" watch=0", b"").split()[:17]  # Redis 7.4 added it
              for line in (shown[0].splitlines()[0], shown[1].splitlines()[0])]
    check(fields[0] == fields[1], f"CLIENT LIST: {fields}")
    drawn = {ours.randomkey() for _ in range(300)}
    check(len(drawn) > 150 and drawn <= set(theirs.keys("*")), f"RANDOMKEY: {len(drawn)} different ones")


def own_client(clients):
    """Its own line says what it is doing."""
    for client in clients:
        own = [row for row in client.client_list() if int(row["id"]) == client.client_id()]
        check(len(own) == 1 and own[0]["cmd"] == "client|list" and own[0]["flags"] == "N" and own[0]["idle"] == "0", f"its own line: {own}")
    watcher, writer = clients[0], clients[1]
    watcher.execute_command("CLIENT", "SETNAME", "watcher")
    pipe = watcher.pipeline()
    pipe.watch(*(f"w{n}" for n in range(9)))
    check([r["flags"] for r in writer.client_list() if r["name"] == "watcher"] == ["N"], "who only watches")
    writer.set("w5", 1)
    check([r["flags"] for r in writer.client_list() if r["name"] == "watcher"] == ["d"], "whose watched key has changed")
    pipe.reset()


def nobody_stands_still(lab, clients):
    """Without a barrier; from the first moment on that a node has several lcores."""
    before = lab.dpdk()
    for _ in range(5):
        for client in clients:
            for words in GATHERED:
                check(say(client, words), words)
    after = lab.dpdk()
    moved = {name: int(after[name] - before[name]) for name in ("barriers", "standstill_cycles")}
    check(moved == {"barriers": 0, "standstill_cycles": 0}, f"somebody stood still: {moved}")
    for words in ("MULTI", "INFO", "KEYS key:7", "CLIENT LIST", "RANDOMKEY"):
        say(clients[0], words)
    got = say(clients[0], "EXEC")
    check(len(got) == 4 and b"# Dpdk" in got[0] and got[1] == [b"key:7"] and got[2].count(b"\n") >= len(clients) and got[3], f"inside MULTI: {got}")
    check(clients[0].eval("return {redis.call('KEYS', 'key:7'), redis.call('RANDOMKEY') ~= false, #redis.call('INFO')}", 0)[:2] == [[b"key:7"], 1], "EVAL")


def sums_grow(lab, clients):
    """While all lcores are at work, asked on all of them."""
    stop, faults = threading.Event(), []

    def load(client):
        n = 0
        while not stop.is_set():
            pipe = client.pipeline(transaction=False)
            for _ in range(20):
                n += 1
                pipe.set(f"key:{n % KEYS}", "x" * (n % 100))
                pipe.get(f"none:{n}")
            pipe.execute()

    def ask(mine):
        last = dict.fromkeys(GROWS, 0.0)
        while not stop.is_set():
            for client in mine:
                told = client.info("everything")
                faults.extend(f"{name}: {told[name]} after {last[name]}" for name in GROWS if told[name] < last[name])
                last = {name: told[name] for name in GROWS}

    with ThreadPoolExecutor(6) as pool:
        jobs = [pool.submit(load, client) for client in clients[:4]] + [pool.submit(ask, clients[at:at + 4]) for at in (4, 8)]
        time.sleep(3)
        stop.set()
    for job in jobs:
        job.result()
    check(not faults, f"{faults[:5]}")
    check(lab.alive(), "the node is gone")


def ping_from_newcomers(sleeper):
    """Opens connections side by side. Returns after how many seconds each got its PONG, for those that got it before the sleeper's reply."""
    links, start, served = [socket.socket() for _ in range(NEWCOMERS)], time.monotonic(), []
    for link in links:
        link.setblocking(False)
        link.connect_ex((NODE_IP, PORT))
    connecting, asking = set(links), set()
    while True:
        answered, connected, _ = select.select([sleeper, *asking], list(connecting), [], 20)
        check(answered or connected, "DEBUG SLEEP does not end")
        if sleeper in answered:
            return served
        for link in answered:
            check(link.recv(100) == b"+PONG\r\n", "PING")
            served.append(time.monotonic() - start)
        for link in connected:
            link.sendall(b"PING\r\n")
        connecting, asking = connecting - set(connected), asking - set(answered) | set(connected)


def beside_a_busy_lcore(lab):
    """A command that asks all lcores waits for the busy one, and other clients do not. Returns the times of ping_from_newcomers()."""
    def ask(words):
        asking.wait()
        check(say(lab.redis(), words), words)
        return time.monotonic() - start

    fill(lab.redis())
    asking = threading.Event()
    with Connection((NODE_IP, PORT), 20) as sleeper, ThreadPoolExecutor(len(ASKED)) as pool:
        asked = pool.map(ask, ASKED)
        start = time.monotonic()
        try:
            sleeper.send(("DEBUG", "SLEEP", BUSY_S))
            time.sleep(0.2)  # no command can tell that the lcore has begun to sleep
        finally:
            asking.set()
        served = ping_from_newcomers(sleeper.socket)
        check(sleeper.receive() == b"OK" and time.monotonic() - start >= BUSY_S, "DEBUG SLEEP ended early")
        asked = list(asked)
    check(max(asked) >= BUSY_S, f"who asks all waits for the busy one: {asked}")
    check(len(served) >= NEWCOMERS // 4, f"only {len(served)} of {NEWCOMERS} clients were served beside a busy lcore")
    return served


def leavers(clients):
    """Who disconnects while its command is on its way; what it was to get is given back."""
    used = clients[0].info("memory")["used_memory"]
    for n in range(300):
        s = socket.create_connection((NODE_IP, PORT), 10)
        s.sendall((ASKED[n % len(ASKED)] + "\r\n").encode() * 3)
        if n % 2:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")  # by RST
        s.close()
    wait_until(lambda: len(clients[0].client_list()) <= len(clients), "the clients that have left are gone")
    more = clients[0].info("memory")["used_memory"] - used
    check(more < 200000, f"{more} bytes more are used")
    check(raw((NODE_IP, PORT), b"KEYS key:7\r\nINFO keyspace\r\n").startswith(b"*1\r\n$5\r\nkey:7\r\n$"), "a FIN behind the commands ends no reply")
    check(raw((NODE_IP, PORT), b"CLIENT REPLY OFF\r\nKEYS *\r\nINFO\r\nCLIENT LIST\r\nCLIENT REPLY ON\r\n") == b"+OK\r\n", "CLIENT REPLY OFF")


def connect(lab):
    clients = [lab.redis() for _ in range(CLIENTS)]
    check(all(client.ping() for client in clients), "PING")
    fill(clients[0])
    return clients


@pytest.fixture
def several_lcores(monkeypatch):
    """Replaces the shape one, in which a test would assert nothing."""
    if shape().data_lcores == 1:
        monkeypatch.setenv("POLLIS_SHAPE", "three")


@pytest.mark.shapes("two", "three")
def test_gathered_replies_are_those_of_redis_server(tmp_path):
    with Node() as lab:
        stock = RedisServer(str(tmp_path))
        with stock as theirs, lab.redis() as ours:
            replies(ours, theirs, stock.port)
        own_client(connect(lab))


@pytest.mark.shapes("two", "three")
def test_sums_never_fall_and_leaving_clients_leak_nothing():
    with Node() as lab:
        clients = connect(lab)
        sums_grow(lab, clients)
        leavers(clients)


@pytest.mark.shapes("two")
@pytest.mark.usefixtures("several_lcores")
def test_gathering_stops_no_other_lcore():
    with Node("--enable-debug-command", "yes") as lab:
        nobody_stands_still(lab, connect(lab))
        beside_a_busy_lcore(lab)

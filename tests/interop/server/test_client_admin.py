"""What operators do to clients and to the configuration, over all data lcores: CLIENT PAUSE, KILL, LIST, UNBLOCK, LATENCY, ACL.

Connections land on whichever lcore the flow belongs to, so each check uses enough of them to meet every one.
"""
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from lab import NODE_IP, PORT, Connection, Node, RedisServer, check, wait_until

pytestmark = pytest.mark.shapes("three")

CLIENTS = 12
PAUSE_MS = 400
ENDLESS_MS = 600000  # only UNPAUSE ends this pause


def every(clients, *command):
    return [c.execute_command(*command) for c in clients]


def connect(lab):
    clients = [lab.redis() for _ in range(CLIENTS)]
    every(clients, "PING")
    return clients


def blocked(client):
    return client.info("clients")["blocked_clients"]


def check_held_back(clients, mode, *command):
    """No client gets its reply early in a pause, which ends by itself."""
    def reply_ms(client):
        client.execute_command(*command)
        return (time.monotonic() - start) * 1000

    start = time.monotonic()
    clients[0].execute_command("CLIENT", "PAUSE", PAUSE_MS, *mode)
    with ThreadPoolExecutor(len(clients)) as pool:
        earliest = min(pool.map(reply_ms, clients))
    check(earliest > PAUSE_MS * 3 / 4, f"{command[0]} was answered {earliest:.0f} ms into a pause of {PAUSE_MS} ms")


def check_pause(lab, clients):
    every(clients, "SET", "k", "old")
    clients[0].execute_command("CLIENT", "PAUSE", ENDLESS_MS, "WRITE")
    check(every(clients, "GET", "k") == [b"old"] * CLIENTS, "reads are answered while writes are paused")
    with ThreadPoolExecutor(CLIENTS) as pool:
        writes = [pool.submit(client.set, "k", "last") for client in clients[1:]]
        wait_until(lambda: blocked(clients[0]) == len(writes), "every write is paused")
        check(not any(write.done() for write in writes) and clients[0].get("k") == b"old", "a write was not paused")
        clients[0].execute_command("CLIENT", "UNPAUSE")
        check(all(write.result() for write in writes) and clients[0].get("k") == b"last", "UNPAUSE did not wake everybody")
    check_held_back(clients, ["WRITE"], "SET", "k", "new")
    # Of more than one slot, and of all lcores: neither slips through at the barrier.
    check_held_back(clients[:4], ["WRITE"], "MSET", *(f"m{i}" for i in range(20)))
    check_held_back(clients, [], "PING")
    # Pipelined behind what waits: in order.
    pipe = clients[1].pipeline(transaction=False)
    clients[0].execute_command("CLIENT", "PAUSE", 200, "WRITE")
    check(pipe.set("p", "1").get("p").incr("p").get("p").execute() == [True, b"1", 2, b"2"], "a paused pipeline lost its order")
    check(lab.alive(), "the node is gone")


def check_kill(clients):
    rows = clients[0].client_list()
    check(len(rows) == CLIENTS, f"CLIENT LIST shows {len(rows)} of {CLIENTS}")
    check(all(r["tcp"] == "ESTABLISHED" and 0 < int(r["rtt"]) < 1000000 and int(r["cwnd"]) >= int(r["mss"]) > 500 and int(r["retrans"]) >= 0 for r in rows),
          f"figures of connections: {rows[0]}")
    ids = [c.client_id() for c in clients]
    check(len(set(ids)) == CLIENTS and {int(r["id"]) for r in rows} == set(ids), "ids are not unique, or not those listed")
    text = clients[0].execute_command("CLIENT", "LIST", "ID", *ids[:3])
    shown = text if isinstance(text, list) else text.decode().splitlines()
    check(len(shown) == 3, f"LIST ID: {shown}")
    check(not clients[0].execute_command("CLIENT", "LIST", "TYPE", "replica"), "LIST TYPE replica shows normal clients")
    check(clients[0].execute_command("CLIENT", "KILL", "TYPE", "replica") == 0, "KILL TYPE replica killed somebody")
    check(clients[0].execute_command("CLIENT", "KILL", "ID", ids[-1]) == 1, "KILL ID")
    address = next(r["addr"] for r in rows if int(r["id"]) == ids[-2])
    check(clients[0].execute_command("CLIENT", "KILL", "ADDR", address, "ID", ids[-2]) == 1, "KILL ADDR and ID")
    check(clients[0].execute_command("CLIENT", "KILL", "ADDR", address) == 0, "KILL ADDR of one that is gone")
    check(clients[0].execute_command("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes") == CLIENTS - 3, "KILL TYPE normal")
    wait_until(lambda: len(clients[0].client_list()) == 1, "the killed clients are gone")


def check_wait(lab, client):
    """WAIT with no replica waits for its timeout: UNBLOCK ends it, as a timeout or as an error."""
    for word, expected in (("TIMEOUT", 0), ("ERROR", "UNBLOCKED client unblocked via CLIENT UNBLOCK")):
        other, out = lab.redis(), []

        def wait(other=other, out=out):
            try:
                out.append(other.execute_command("WAIT", 1, 30000))
            except redis.ResponseError as e:
                out.append(str(e))
        who = other.client_id()
        thread = threading.Thread(target=wait)
        thread.start()
        wait_until(lambda: blocked(client), "WAIT blocks")
        check(client.execute_command("CLIENT", "UNBLOCK", who, word) == 1, "UNBLOCK found nobody")
        thread.join(5)
        check(out == [expected], f"WAIT after UNBLOCK {word}: {out}")
        check(other.client_id() == who, f"UNBLOCK {word} closed the connection")
        check(client.execute_command("CLIENT", "UNBLOCK", who) == 0, "UNBLOCK twice")
        check(client.info("clients")["blocked_clients"] == 0, "blocked_clients stays")
        other.close()


def check_latency(client):
    check(client.execute_command("LATENCY", "LATEST") == [], "something was sampled though nothing is monitored")
    client.config_set("latency-monitor-threshold", 30)
    client.execute_command("DEBUG", "SLEEP", "0.055")  # 55 ms by our clock, whatever rounding does
    latest = client.execute_command("LATENCY", "LATEST")
    check(len(latest) == 1 and latest[0][0] == b"command" and 50 <= latest[0][2] <= latest[0][3], f"LATENCY LATEST: {latest}")
    check(client.execute_command("LATENCY", "HISTORY", "command")[-1][1] >= 50, "LATENCY HISTORY")
    stats = client.execute_command("INFO", "latencystats")
    debug = stats.get("latency_percentiles_usec_debug") if isinstance(stats, dict) else None
    check(debug and float(debug["p50"]) >= 50000, f"latencystats: {stats}")
    check(client.execute_command("LATENCY", "RESET") == 1 and client.execute_command("LATENCY", "LATEST") == [], "LATENCY RESET")


def test_client_pause_holds_back_the_commands_of_its_mode():
    with Node() as lab:
        check_pause(lab, connect(lab))


def test_client_list_and_kill_reach_every_client():
    with Node() as lab:
        check_kill(connect(lab))


def test_a_slow_command_is_a_latency_event():
    with Node("--enable-debug-command", "yes") as lab:
        check_latency(lab.redis())


def test_client_unblock_ends_a_wait(tmp_path):
    with Node("--cluster-enabled", "yes", "--dir", str(tmp_path)) as lab:
        check_wait(lab, lab.redis())


def test_config_rewrite_keeps_comments_and_writes_what_was_set(tmp_path):
    """The file keeps comments and order; what was set is written, behind CONFIG SET on another connection, too."""
    folder = str(tmp_path / "config")
    os.mkdir(folder)
    path = f"{folder}/node.conf"
    with open(path, "w", encoding="ascii") as f:
        f.write("# ours, to stay\nmaxclients 500\n\nhz 10 \n# end\n")
    with Node("--config", path) as lab:
        clients = [lab.redis() for _ in range(6)]
        clients[0].config_set("hz", 50)
        clients[1].config_set("slowlog-max-len", 7)
        check(all(c.execute_command("CONFIG", "REWRITE") for c in clients), "CONFIG REWRITE")
        # In one pipeline: what was set just before is in the file when the reply is here.
        for i in range(5):
            pipe = clients[i].pipeline(transaction=False)
            pipe.execute_command("CONFIG", "SET", "timeout", 1000 + i)
            pipe.execute_command("CONFIG", "REWRITE")
            pipe.execute_command("PING")
            check(pipe.execute()[2], "the pipeline behind CONFIG REWRITE")
            with open(path, encoding="ascii") as f:
                text = f.read()
            check(f"timeout {1000 + i}\n" in text, f"the last CONFIG SET is not in the file: {text}")
        check(text.startswith("# ours, to stay\nmaxclients 500\n\nhz 50\n# end\n"), f"comments or order are lost: {text}")
        check(text.count("# Generated by CONFIG REWRITE") == 1 and "slowlog-max-len 7\n" in text, text)
        check(os.listdir(folder) == ["node.conf"], f"temporary files are left: {os.listdir(folder)}")
        check(clients[0].info("server")["config_file"] == path, "INFO config_file")
        os.rename(folder, folder + "-gone")
        try:
            clients[0].execute_command("CONFIG", "REWRITE")
            check(False, "CONFIG REWRITE into a folder that is gone is OK")
        except redis.ResponseError as e:
            check(str(e).startswith("Rewriting config file: No such file"), str(e))
        finally:
            os.rename(folder + "-gone", folder)
    os.makedirs(lab.folder)  # the file names the first node's working directory
    with Node("--config", path) as second:
        os.rmdir(lab.folder)
        check(second.redis().config_get("hz") == {"hz": "50"}, "the node does not read what it wrote")


def check_waiting_commands(address):
    def waits_in(*words):
        with Connection(address, 20) as client:
            number = client.call("CLIENT", "ID")
            client.send(words)
            wait_until(lambda: b" flags=b " in admin.call("CLIENT", "LIST", "ID", number), f"{words[0]} waits")
            assert f" cmd={words[0].lower()} ".encode() in admin.call("CLIENT", "LIST", "ID", number)
            admin.call("CLIENT", "KILL", "ID", number)

    with Connection(address, 20) as admin:
        waits_in("BLPOP", "jobs", 0)
        waits_in("XREAD", "BLOCK", 0, "STREAMS", "events", "$")
        waits_in("WAIT", 1, 0)
        admin.call("CLIENT", "PAUSE", ENDLESS_MS, "WRITE")
        waits_in("SET", "key", "value")
        waits_in("FLUSHALL")
        admin.call("CLIENT", "UNPAUSE")


def test_client_list_names_the_command_that_a_client_waits_in(tmp_path):
    stock = RedisServer(str(tmp_path))
    with stock:
        check_waiting_commands(("127.0.0.1", stock.port))
    with Node():
        check_waiting_commands((NODE_IP, PORT))

"""What an operator watches, beside redis-server: the same talk moves the same counters by as much, and the log has the lines that people look for."""
import os
import re
import socket
import tempfile
import time

import pytest

from lab import NODE_IP, PORT, Node, RedisServer, check, say, wait_until

TALK = [
    "SET a 1", "GET a", "GET none", "INCR a", "LPUSH a 1", "NOSUCH", "GET", "CONFIG GET hz", "CONFIG GET", "CONFIG NOSUCH x", "CONFIG",
    "CLIENT SETNAME me", "CLIENT LIST", "CLIENT NOSUCH", "OBJECT ENCODING a", "OBJECT FREQ a", "MEMORY USAGE a", "COMMAND COUNT", "COMMAND",
    "TYPE a", "TTL a", "EXISTS a none", "STRLEN a", "STRLEN none", "DUMP a", "TOUCH a none", "LRANGE none 0 1", "HGET none f", "MGET a none",
    "SORT none", "ZSCORE none m", "SISMEMBER none m", "BITCOUNT a", "GETEX a", "GETRANGE a 0 1", "EXPIRE none 1", "RENAME none b", "SETNX a 1",
    "PUBSUB CHANNELS", "SLOWLOG LEN", "LATENCY LATEST", "ACL WHOAMI", "MULTI", "CONFIG GET hz", "EXEC", "DEL a",
]
DELTAS = ["total_commands_processed", "total_error_replies", "keyspace_hits", "keyspace_misses", "total_connections_received"]
# Each is noted by SLOWLOG.
SECRETS = ["CONFIG SET masterauth secret", "CONFIG SET hz 11 masterauth secret", "AUTH secret", "AUTH default secret", "HELLO 2 AUTH default secret",
           "MIGRATE 127.0.0.1 1 a 0 1 AUTH secret", "MIGRATE 127.0.0.1 1 a 0 1 AUTH2 me secret", "ACL SETUSER me >secret"]
LOGGED = [  # what redis-server logs, level and words
    r"# Possible SECURITY ATTACK detected\.",
    r"# Client id=\d+ addr=.* scheduled to be closed ASAP for overcoming of output buffer limits\.",
    r"# Closing client that reached max query buffer length: id=\d+ addr=",
    r"\* DB saved on disk",
    r"\* Background saving terminated with success",
]
AT_START = [r"# Configuration loaded", r"\* Running mode=standalone, port=", r"\* Loading RDB produced by version ", r"\* RDB age \d+ seconds",
            r"\* Done loading RDB, keys loaded: \d+, keys expired: 0\.", r"\* DB loaded from disk", r"\* Ready to accept connections"]


def raw_info(client, *sections):
    """A dict of texts, whatever the values look like."""
    text = say(client, ["INFO", *sections]).decode()
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)


def counted(client):
    """What a talk changes: deltas of counters, and calls of each command."""
    say(client, "CONFIG RESETSTAT")
    before = raw_info(client, "stats")
    for words in TALK:
        say(client, words)
    after = raw_info(client, "everything")
    calls = {name: re.sub(r"usec=\d+,usec_per_call=[\d.]+,", "", value) for name, value in after.items() if name.startswith("cmdstat_")}
    errors = {name: value for name, value in after.items() if name.startswith("errorstat_")}
    latencies = sorted(name for name in after if name.startswith("latency_percentiles_"))
    return {"deltas": {name: int(after[name]) - int(before[name]) for name in DELTAS}, "calls": calls, "errors": errors, "latencies": latencies}


def check_same(what, ours, theirs):
    check(ours == theirs, f"{what}:\n  here         {ours}\n  redis-server {theirs}")


def check_counters(ours, theirs):
    here, there = counted(ours), counted(theirs)
    for what, value in there.items():
        if isinstance(value, dict):
            here[what], value = [{name: of.get(name) for name in of if one.get(name) != other.get(name)} for of, one, other in
                                 ((here[what], here[what], value), (value, here[what], value))]
        check_same(what, here[what], value)


def traffic(client, size):
    """How many bytes one SET and one GET of a value of this size move."""
    before = raw_info(client, "stats")
    client.execute_command("SET", "t", "x" * size)
    client.execute_command("GET", "t")
    after = raw_info(client, "stats")
    return [int(after[name]) - int(before[name]) for name in ("total_net_input_bytes", "total_net_output_bytes")]


def check_traffic(ours, theirs):
    """Replies to INFO are longer or shorter: what comes in is the same, and what goes out by as much more for a larger value."""
    small, large = [[traffic(client, size) for client in (ours, theirs)] for size in (100, 100100)]
    check_same("bytes in", small[0][0], small[1][0])
    check_same("bytes in", large[0][0], large[1][0])
    more = [large[i][1] - small[i][1] for i in (0, 1)]
    check(abs(more[0] - more[1]) <= 100, f"bytes out for a value of 100000 more: {more}")


def check_slowlog(ours, theirs):
    noted = []
    for client in (ours, theirs):
        say(client, "CONFIG SET slowlog-log-slower-than 0")
        say(client, "SLOWLOG RESET")
        for words in SECRETS:
            say(client, words)
        entries = say(client, "SLOWLOG GET 20")
        say(client, ["CONFIG", "SET", "slowlog-log-slower-than", "10000", "masterauth", ""])
        noted.append([entry[3] for entry in entries])
        ids = [entry[0] for entry in entries]
        check(ids == list(range(ids[0], ids[0] - len(ids), -1)), f"ids {ids}")
    check_same("SLOWLOG", noted[0], noted[1])


def check_lists(ours, theirs):
    for client in (ours, theirs):
        say(client, "SET a 1")
    check_same("cmd= of CLIENT LIST", *(re.findall(rb"cmd=(\S+)", say(client, "CLIENT LIST")) for client in (ours, theirs)))
    check_same("MEMORY STATS", *(say(client, "MEMORY STATS")[::2] for client in (ours, theirs)))
    for asked in ("config", "config|get", "nosuch"):
        names = []
        for client in (ours, theirs):
            say(client, "CONFIG RESETSTAT")
            for words in ("CONFIG GET hz", "CONFIG SET hz 10", "GET a"):
                say(client, words)
            names.append(sorted(say(client, ["LATENCY", "HISTOGRAM", asked])[::2]))
        check_same(f"LATENCY HISTOGRAM {asked}", *names)


def offend(host, port, client):
    """Clients that a server cuts off."""
    with socket.create_connection((host, port), 10) as attacker:
        attacker.sendall(b"POST / HTTP/1.1\r\nHost: x\r\n\r\n")
        check(attacker.recv(100) == b"", "who posts hears nothing")
    client.config_set("client-output-buffer-limit", "normal 1mb 0 0")
    client.set("large", "x" * 500000)
    with socket.socket() as deaf:
        deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        deaf.connect((host, port))
        try:
            for _ in range(100):
                deaf.sendall(b"GET large\r\n" * 10)
                time.sleep(0.01)
        except OSError:
            pass
    client.config_set("client-output-buffer-limit", "normal 0 0 0")
    client.config_set("client-query-buffer-limit", "1mb")
    with socket.create_connection((host, port), 10) as endless:
        try:
            endless.sendall(b"*2\r\n$3\r\nGET\r\n$3000000\r\n" + b"x" * 2500000)
            endless.recv(10)
        except OSError:
            pass
    client.config_set("client-query-buffer-limit", "1gb")
    client.delete("large")
    client.set("b", "1")
    client.execute_command("BGSAVE")


def wait_for_lines(log, patterns, who):
    def missing():
        text = log()
        return [p for p in patterns if not re.search(r"(?m)^\d+:[MSC] .* " + p, text)]

    wait_until(lambda: not missing(), lambda: f"{who} logs {missing()}:\n{log()[-3000:]}")


def follow(host, port, client):
    """Replicas that need everything, that go on, and that have another history; they leave at once."""
    for words, counter in (("? -1", "sync_full"), ("{id} {next}", "sync_partial_ok"), ("0" * 40 + " 1", "sync_partial_err")):
        with socket.create_connection((host, port), 10) as replica:
            now = raw_info(client, "replication")
            words = words.format(id=now["master_replid"], next=int(now["master_repl_offset"]) + 1)
            replica.sendall(f"PSYNC {words}\r\n".encode())
            wait_until(lambda: raw_info(client, "stats")[counter] != "0", f"{host}: {counter} counts PSYNC {words}")


def check_reset(ours, theirs):
    """What is 0 at redis-server after CONFIG RESETSTAT is 0 here, but for rates: ours count this very question."""
    zeros = []
    for client in (ours, theirs):
        say(client, "CONFIG RESETSTAT")
        fields = {**raw_info(client, "stats"), "rdb_saves": raw_info(client, "persistence")["rdb_saves"]}
        zeros.append({name for name, value in fields.items() if value in ("0", "0.00")})
    check_same("not 0 after CONFIG RESETSTAT", sorted(name for name in zeros[1] - zeros[0] if not name.startswith("instantaneous_")), [])


def check_subscribers(lab, client):
    """redis.conf: the soft limit must be exceeded continuously. Who has caught up in between stays, who has not is cut off."""
    client.config_set("client-output-buffer-limit", "pubsub 32mb 1mb 2")
    message = "x" * 2000000
    with socket.create_connection((NODE_IP, PORT), 10) as reads, socket.socket() as sleeps:
        sleeps.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        sleeps.connect((NODE_IP, PORT))
        for one in (reads, sleeps):
            one.sendall(b"SUBSCRIBE news\r\n")
        check(reads.recv(100).startswith(b"*3") and sleeps.recv(100).startswith(b"*3"), "subscribed")
        for _ in range(2):
            client.publish("news", message)
            left = len(message) + len("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$2000000\r\n\r\n")
            while left > 0:
                got = len(reads.recv(min(left, 65536)))
                check(got > 0, "a subscriber that had read everything was cut off")
                left -= got
            wait_until(lambda: b"0" in re.findall(rb"sub=1 .* omem=(\d+)", say(client, "CLIENT LIST")),
                       "omem is 0 for the subscriber that has read everything")  # its last ACK may be on its way
            time.sleep(3.5)
        client.publish("news", "end")
        check(reads.recv(100).endswith(b"end\r\n"), "it hears the next message")
    cut = re.findall(r"Client id=.* sub=1 .* scheduled to be closed ASAP", lab.log())
    check(len(cut) == 1, f"one subscriber did not read: {cut}")
    client.config_set("client-output-buffer-limit", "pubsub 32mb 8mb 60")


def check_info_is_whole(client):
    """All commands called once, and many percentiles: more than 32 KB, and the last section is there."""
    client.config_set("latency-tracking-info-percentiles", "1 5 10 25 50 75 90 95 99 99.9 99.99 100")
    alone = {"shutdown", "monitor", "psync", "sync", "quit", "debug", "wait", "replconf", "migrate", "subscribe", "psubscribe", "ssubscribe",
             "unsubscribe", "punsubscribe", "sunsubscribe"}  # whose replies are several, or none
    for name in say(client, "COMMAND LIST"):
        words = name.decode().split("|")
        if words[0] not in alone and words[-1] not in ("pause", "kill", "reply"):
            say(client, [*words, "a", "1", "1"])
    whole = say(client, "INFO ALL")
    check(len(whole) > 32768 and b"# Keyspace" in whole and b"# Dpdk" in whole and whole.endswith(b"\r\n"), f"{len(whole)} bytes: {whole[-200:]}")


def test_the_log_warns_before_the_packet_buffers_are_used_up():
    """A warning before the packet buffers are used up: clients that read nothing hold them."""
    with Node("--rx-mbufs", "4096", memory=512) as lab:
        client = lab.redis()
        client.set("v", "x" * 1000)
        total, deaf = lab.dpdk()["data_mbufs"], []
        for _ in range(60):
            one = socket.socket()
            one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
            one.connect((NODE_IP, PORT))
            one.sendall(b"GET v\r\n" * 400)
            deaf.append(one)
            if "Packet buffers are running low" in lab.log():
                break
            time.sleep(0.05)
        wait_until(lambda: "# Packet buffers are running low: " in lab.log(),
                   lambda: f"{lab.dpdk()['data_mbufs_in_use']} of {total} in use: {lab.log()[-1000:]}")
        check(client.get("v") is not None, "clients are still served")
        for one in deaf:
            one.close()
        wait_until(lambda: "mbufs are free again" in lab.log(),
                   lambda: f"free again: {lab.dpdk()['data_mbufs_in_use']} of {total}", 10)


def restart_and_look(folder):
    """What is said at the next start, by both."""
    for name in ("ours", "stock"):
        check(os.path.exists(f"{folder}/{name}/dump.rdb"), f"{name} saved")
    with Node("--dir", f"{folder}/ours", memory=512) as lab:
        wait_for_lines(lab.log, AT_START, "the node")
    log = f"{folder}/stock/second.log"
    with RedisServer(f"{folder}/stock", "--logfile", log):
        wait_for_lines(lambda: open(log, encoding="utf-8").read(), AT_START, "redis-server")


@pytest.mark.parametrize("compare", [check_counters, check_traffic, check_slowlog, check_lists])
def test_statistics_equal_those_of_redis_server(compare):
    with tempfile.TemporaryDirectory() as folder, Node(memory=512) as lab, RedisServer(folder) as theirs:
        compare(lab.redis(), theirs)


def test_only_a_subscriber_that_stays_over_the_soft_limit_is_cut_off():
    with Node(memory=512) as lab:
        check_subscribers(lab, lab.redis())


def test_a_long_info_is_complete():
    with tempfile.TemporaryDirectory() as folder, Node("--dir", folder, memory=512) as lab:
        check_info_is_whole(lab.redis())


def test_log_lines_and_resetstat_equal_those_of_redis_server():
    with tempfile.TemporaryDirectory(prefix="pollis-monitoring") as folder:
        os.mkdir(f"{folder}/ours")
        os.mkdir(f"{folder}/stock")
        log = f"{folder}/stock.log"
        with Node("--dir", f"{folder}/ours", memory=512) as lab:
            stock = RedisServer(f"{folder}/stock", "--logfile", log)
            with stock as theirs:
                ours = lab.redis()
                for client in (ours, theirs):
                    counted(client)  # so that there is something to reset
                offend(NODE_IP, PORT, ours)
                offend("127.0.0.1", stock.port, theirs)
                wait_for_lines(lambda: open(log, encoding="utf-8").read(), LOGGED, "redis-server")
                wait_for_lines(lab.log, LOGGED, "the node")
                cut = raw_info(ours, "stats")
                follow(NODE_IP, PORT, ours)
                follow("127.0.0.1", stock.port, theirs)
                check_reset(ours, theirs)
                check((cut["client_query_buffer_limit_disconnections"], cut["client_output_buffer_limit_disconnections"]) == ("1", "1"), f"{cut}")
        restart_and_look(folder)

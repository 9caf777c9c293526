"""Why clients' connections ended: all of enum client_end but CLIENT_OPEN are fields of INFO dpdk, and each way to end one counts for its own."""
import socket

from lab import NODE_IP, PORT, Node, check, wait_until


def closed(*sent):
    """Sends this, and reads until the node closes the connection."""
    with socket.create_connection((NODE_IP, PORT), 10) as one:
        try:
            for words in sent:
                one.sendall(words)
            while one.recv(65536):
                pass
        except ConnectionError:
            pass


def leave(_):
    socket.create_connection((NODE_IP, PORT), 10).close()


def kill(client):
    with socket.create_connection((NODE_IP, PORT), 10) as one:
        check(client.client_kill_filter(addr="%s:%d" % one.getsockname()) == 1, "CLIENT KILL")
        check(one.recv(1) == b"", "a killed client hears nothing")


def too_deaf(client):
    client.set("large", "x" * 500000)
    client.config_set("client-output-buffer-limit", "normal 1mb 0 0")
    before = ends(client)
    with socket.create_connection((NODE_IP, PORT), 10) as one:
        one.sendall(b"GET large\r\n" * 100)
        wait_until(lambda: ends(client) != before, "a client that does not read is disconnected")
    client.config_set("client-output-buffer-limit", "normal 0 0 0")


def too_long(client):
    client.config_set("client-query-buffer-limit", "1mb")
    closed(b"*2\r\n$3\r\nGET\r\n$3000000\r\n" + b"x" * 2500000)
    client.config_set("client-query-buffer-limit", "1gb")


WAYS = {
    "client_end_peer": leave,
    "client_end_quit": lambda _: closed(b"QUIT\r\n"),
    "client_end_protocol": lambda _: closed(b"*1\r\n+PING\r\n"),
    "client_end_killed": kill,
    "client_end_output": too_deaf,
    "client_end_input": too_long,
    "client_end_no_memory": lambda _: closed(b"*2\r\n$3\r\nGET\r\n$500000000\r\n", b"x" * 70000000),  # more than the node has
}


def ends(client):
    return {name: count for name, count in client.info("dpdk").items() if name.startswith("client_end_")}


def test_each_end_of_a_connection_is_counted_by_its_reason():
    with Node("--memory-overdraft", "16mb", memory=512) as lab:
        client = lab.redis()
        for name, way in WAYS.items():
            before = ends(client)
            check(before.keys() == WAYS.keys() | {"client_end_unconfirmed", "client_end_evicted"}, f"fields: {sorted(before)}")
            way(client)
            wait_until(lambda: ends(client) != before, f"{name} is counted", every=0.01)
            after = ends(client)
            grown = {n: after[n] - before[n] for n in after if after[n] != before[n]}
            check(grown == {name: 1}, f"{name}: {grown}")
        wait_until(lambda: "Closing client for lack of memory" in lab.log(), "the log names who was cut off")

"""Beyond maxclients: everybody hears why, also who sends a command at once, beside redis-server and by the same client."""
import socket

from lab import KERNEL_IP, NODE_IP, PORT, Node, RedisServer, check

ALLOWED, MORE = 10, 200
MESSAGE = b"-ERR max number of clients reached\r\n"


def ask(address):
    """A connection that has sent PING before it looks for anything."""
    link = socket.create_connection(address, timeout=5)
    try:
        link.sendall(b"PING\r\n")
    except ConnectionError:
        pass  # it was closed before that; what it was told is still there
    return link


def heard(link):
    try:
        return link.recv(1000)
    except ConnectionError as e:
        return type(e).__name__
    finally:
        link.close()


def flood(address):
    served = [ask(address) for _ in range(ALLOWED)]
    for link in served:
        check(link.recv(100) == b"+PONG\r\n", "within the limit")
    refused = [ask(address) for _ in range(MORE)]
    said = [heard(link) for link in refused]
    check(said == [MESSAGE] * MORE, f"{address}: {sum(text != MESSAGE for text in said)} of {MORE} heard something else: {set(said)}")
    for link in served:
        link.close()


def test_clients_beyond_maxclients_are_told_why(tmp_path):
    with Node("--maxclients", str(ALLOWED), memory=512):
        server = RedisServer(str(tmp_path), "--maxclients", str(ALLOWED + 1), "--bind", KERNEL_IP, "127.0.0.1", "--protected-mode", "no")
        with server:  # its own client stays connected, and takes one place
            flood((KERNEL_IP, server.port))
        flood((NODE_IP, PORT))

"""A primary that a test plays: it listens on the kernel's side of a lab, answers a replica's greeting, and sends what the test wants.

    with tempfile.TemporaryDirectory() as home:
        write_conf(home)                                # of a node that is its replica
        with Node("--cluster-enabled", "yes", "--dir", home):
            primary = Primary()
            primary.asked()                             # greeted, then ("?", -1)
            primary.whole(rdb(b"REDIS0010", string(b"key", b"value")), offset=1000)
            primary.say("SET", "k", "v")
"""
import contextlib
import re
import socket

from lab import KERNEL_IP, NODE_IP, PORT, check, wait_until
from lab.resp import request

PRIMARY, REPLICA = "a" * 40, "b" * 40
PRIMARY_PORT = 7001
HISTORY, MARK = "c" * 40, "d" * 40
SECONDS = 10
NO_CHECKSUM = bytes(8)


def length(n):
    return bytes([n]) if n < 64 else bytes([0x40 | n >> 8, n & 255]) if n < 16384 else b"\x80" + n.to_bytes(4, "big")


def text(words):
    return length(len(words)) + words


def string(key, value):
    return b"\0" + text(key) + text(value)


def rdb(magic, *items):
    """A file of one database, without a checksum."""
    return magic + b"\xfe\0" + b"".join(items) + b"\xff" + NO_CHECKSUM


class Primary:
    """Listens as one, and answers what a replica says until it asks for its sync."""

    def __init__(self):
        self.listener = socket.create_server((KERNEL_IP, PRIMARY_PORT))
        self.listener.settimeout(SECONDS)
        self.link, self.buffer, self.greeting = None, b"", []

    def words(self):
        """The next command."""
        while True:
            found = re.match(rb"\n*\*(\d+)\r\n", self.buffer)
            if found:
                words = re.findall(rb"\$\d+\r\n([^\r]*)\r\n", self.buffer[found.end():])[:int(found.group(1))]
                if len(words) == int(found.group(1)):
                    self.buffer = self.buffer[found.end() + sum(len(w) + len(str(len(w))) + 5 for w in words):]
                    return [word.decode() for word in words]
            more = self.link.recv(65536)
            check(more, "our replica closed the link")
            self.buffer += more

    def hang_up(self):
        """Ends the link with a FIN. A close() with unread ACKs would send a reset instead, and the
        replica could then lose the last commands."""
        with contextlib.suppress(OSError):
            self.link.shutdown(socket.SHUT_WR)
            while self.link.recv(65536):
                pass
        self.link.close()

    def asked(self):
        """Its PSYNC: id and offset. What it said before is in self.greeting."""
        if self.link is not None:
            self.hang_up()
        self.link, _ = self.listener.accept()
        self.link.settimeout(SECONDS)
        self.buffer, self.greeting = b"", []
        while (words := self.words())[0] != "PSYNC":
            check(not self.buffer, f"behind {words} came more before it was answered: {self.buffer}")
            if words == ["CLUSTER", "MYID"]:
                self.link.sendall(f"$40\r\n{PRIMARY}\r\n".encode())
                continue
            if words == ["HELLO"]:
                self.link.sendall(b"*2\r\n$7\r\nmodules\r\n*0\r\n")
                continue
            self.greeting.append(words)
            self.link.sendall(b"+PONG\r\n" if words[0] == "PING" else b"+OK\r\n")
        return words[1], int(words[2])

    def acknowledged(self, offset):
        """Waits for it."""
        heard = []

        def arrived():
            heard[:] = self.words()
            return heard == ["REPLCONF", "ACK", str(offset)]

        wait_until(arrived, lambda: f"an ACK of {offset}: the last was {heard}", SECONDS, every=0)

    def whole(self, payload, offset=1000):
        self.link.sendall(f"+FULLRESYNC {HISTORY} {offset}\r\n$EOF:{MARK}\r\n".encode() + payload + MARK.encode())

    def say(self, *words):
        """One command of the stream."""
        self.link.sendall(request(words))


def write_conf(folder):
    with open(f"{folder}/nodes.conf", "w", encoding="ascii") as f:
        f.write(f"{PRIMARY} {KERNEL_IP}:{PRIMARY_PORT}@{PRIMARY_PORT + 10000} master - 0 0 1 connected 0-16383\n"
                f"{REPLICA} {NODE_IP}:{PORT}@{PORT + 10000} myself,slave {PRIMARY} 0 0 1 connected\nvars currentEpoch 1 lastVoteEpoch 0\n")

#!/usr/bin/python3
"""handshakes.py ADDRESS PORT RATE - makes RATE full TLS handshakes a second, for scripts/bench.

Each connection sends one PING and closes. When standard input ends, the rate reached is printed.
"""
import itertools
import socket
import ssl
import struct
import sys
import threading
import time

THREADS = 4  # so that one slow handshake does not delay the next


def ping(context: ssl.SSLContext, address: tuple[str, int]) -> None:
    with socket.create_connection(address, timeout=10) as plain:
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        with context.wrap_socket(plain) as secure:
            secure.sendall(b"PING\r\n")
            if secure.recv(16) != b"+PONG\r\n":
                raise ConnectionError("no PONG")


def main() -> None:
    address, rate = (sys.argv[1], int(sys.argv[2])), float(sys.argv[3])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ecdh_curve("prime256v1")  # openssl.cnf may prefer a group that costs 5 times more
    begun, due, done = time.monotonic(), itertools.count(), itertools.count()

    def work() -> None:
        for number in due:
            time.sleep(max(0, begun + number / rate - time.monotonic()))
            ping(context, address)
            next(done)

    for _ in range(THREADS):
        threading.Thread(target=work, daemon=True).start()
    print("started", file=sys.stderr, flush=True)
    sys.stdin.read()
    print(next(done) / (time.monotonic() - begun))


main()

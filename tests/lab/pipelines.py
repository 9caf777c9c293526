"""Long pipelines as bytes, and all that a server answers to them. In FORMS, K is a key and V a value; & joins commands that belong together."""
import re
import socket
import threading

from lab import check

END = b"*2\r\n$4\r\nECHO\r\n$7\r\nthe end\r\n"
FORMS = re.split(r"[|\n]", """set K V|set K V|set K V|get K|get K|get K|incr K|append K V|getrange K 0 3|strlen K|del K|del K K K
exists K K|mget K K K|mset K V K V
rpush K V V|lpop K|lrange K 0 -1|llen K|lindex K 0|hset K f V g V|hget K f|hlen K|hincrby K n 2|sadd K V|scard K|zadd K 1 V|zscore K V|zrange K 0 -1
expire K 1000|persist K|type K|set K V nx|set K V get|getdel K|setex K 1000 V|rename K K|msetnx K V K V|ping|echo V|nonsense V|get|set K|lpush K V|dbsize
multi & set K V & incr K & get K & exec|multi & get K & discard|sismember K V|unlink K K""")


def answers(address: tuple[str, int], data: bytes) -> bytes:
    """All that the server says to this, sent as fast as it is taken."""
    with socket.create_connection(address, timeout=30) as s:
        threading.Thread(target=s.sendall, args=(data + END,), daemon=True).start()
        out = bytearray()
        while not out.endswith(b"$7\r\nthe end\r\n"):
            piece = s.recv(1 << 16)
            check(piece, f"the connection ended after {len(out)} bytes")
            out += piece
        return bytes(out)


def check_same(ours: bytes, stock: bytes) -> None:
    if ours != stock:
        at = next((i for i, (a, b) in enumerate(zip(ours, stock)) if a != b), min(len(ours), len(stock)))
        check(False, f"byte {at}: {ours[max(at - 60, 0):at + 60]!r}, redis-server {stock[max(at - 60, 0):at + 60]!r}")

"""The node acknowledges a long script's request while it runs. Its reply must not have an older TCP timestamp than that ACK: the client's kernel
would drop it (RFC 7323 5.3, PAWS), and wait for a retransmission."""
from lab import Node, check

RUNS = 20


def dropped_by_paws():
    with open("/proc/thread-self/net/netstat", encoding="ascii") as file:
        names, values = (line.split() for line in file if line.startswith("TcpExt:"))
    return int(dict(zip(names, values))["PAWSEstab"])


def test_the_reply_to_a_long_script_is_not_dropped_as_too_old():
    with Node() as lab:
        client = lab.redis()
        for _ in range(RUNS):
            client.eval("for _ = 1, 10000 do redis.call('incr', KEYS[1]) end", 1, "counter")
        check(dropped_by_paws() == 0, f"the kernel has dropped {dropped_by_paws()} segments as too old")
    print(f"no reply of {RUNS} long scripts was dropped as too old")

"""The sentinel port through the kernel's sockets."""
import contextlib
import socket

from lab import stays, wait_until
from lab.process import run
from lab.replica_set import NAME
from lab.resp import request
from lab.sentinels import SentinelSet
from lab.shared import Interfaces


def test_the_kernel_holds_little_for_clients_that_never_read():
    """Its send buffers would grow to megabytes, and the port's budget does not count them."""
    with SentinelSet(network=Interfaces) as lab, contextlib.ExitStack() as stack:
        def queued():
            lines = run("ss", "-N", lab.network.namespace(1).name, "-Htn", "state", "established",
                        "sport", "=", str(lab.sentinel(1)[1])).stdout.splitlines()
            return [int(line.split()[1]) for line in lines]

        for _ in range(10):
            careless = stack.enter_context(socket.create_connection(lab.sentinel(1), 60))
            careless.sendall(1000 * request(["SENTINEL", "REPLICAS", NAME]))
        wait_until(lambda: sum(size > 0 for size in queued()) == 10, lambda: f"the replies pile up: {queued()}")
        stays(lambda: max(queued()) <= 80 << 10, "a socket holds 16 KB and one large segment at most", 0.5)

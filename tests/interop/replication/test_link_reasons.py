"""A replica names the true reason for a missing link, and only while it holds."""
import socket
import struct

import pytest

from lab import KERNEL_IP, NODE_IP, PORT, Node, check, wait_until
from lab.expect import stays
from lab.fake_primary import HISTORY, PRIMARY_PORT, SECONDS, Primary
from lab.resp import Connection

REPEATED_AFTER_S = 10


def test_a_reset_during_the_handshake_is_no_lack_of_mbufs():
    """A busy script makes the node see the connection and its reset together. Until the script runs, the kernel drops the
    node's SYNs, because the queue of the listener is full."""
    address = (KERNEL_IP, PRIMARY_PORT)
    with (Node("--busy-reply-threshold", "1") as node, Connection((NODE_IP, PORT)) as script,
          socket.create_server(address, backlog=0) as listener, socket.create_connection(address)):
        client = node.redis()
        listener.settimeout(SECONDS)
        client.execute_command("REPLICAOF", *address)
        wait_until(lambda: client.execute_command("ROLE")[3] == b"connecting", "the node connects")
        script.send(("EVAL", "while true do end", 0))
        wait_until(lambda: b"BUSY" in node.cli("PING"), "the script runs")
        listener.accept()[0].close()
        with listener.accept()[0] as link:
            link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        node.cli("SCRIPT", "KILL")
        with listener.accept()[0]:
            ends = {name: count for name, count in client.info("replication").items() if name.startswith("master_link_end_") and count}
        check(ends == {"master_link_end_closed": 1}, f"the primary has closed the link: {ends}")


@pytest.mark.long
def test_an_old_reason_is_not_logged_again_during_a_full_sync():
    with Node("--replicaof", f"{KERNEL_IP} {PRIMARY_PORT}") as node:
        wait_until(lambda: "no link" in node.log(), "the log names a closed port")
        wait_until(lambda: node.log().count("no link") == 2, "it is repeated while attempts fail", 3 * REPEATED_AFTER_S)
        primary = Primary()
        primary.asked()
        primary.link.sendall(f"+FULLRESYNC {HISTORY} 1000\r\n$1000\r\nREDIS0010".encode())
        stays(lambda: node.log().count("no link") == 2, "the log has no further warning", REPEATED_AFTER_S + 2)

"""A primary that ends: what it sent before its FIN is applied, however much, as a stock replica does. Then ours asks for what comes behind that.

When redis-server is killed, its kernel still delivers what was written, and the replica that wins the election must have it.
"""
import contextlib
import tempfile

import pytest
import redis

from lab import Node, check
from lab.fake_primary import HISTORY, Primary, rdb, string, write_conf
from lab.resp import request

COUNTS = (1, 100, 50000, 1, 20000)


@pytest.mark.core
@pytest.mark.asan
def test_the_stream_before_a_fin_is_applied_to_its_end():
    with tempfile.TemporaryDirectory() as home:
        write_conf(home)
        with Node("--cluster-enabled", "yes", "--cluster-node-timeout", "60000", "--dir", home) as lab:
            player, replica = Primary(), redis.Redis(connection_pool=lab.redis(single_connection_client=True).connection_pool)
            replica.execute_command("READONLY")
            player.asked()
            player.whole(rdb(b"REDIS0010", string(b"key", b"value")), offset=1000)
            while player.words()[:2] != ["REPLCONF", "ACK"]:
                pass
            offset = 1000
            for life, count in enumerate(COUNTS):
                stream = b"".join(request(["SET", f"k{i}", life]) for i in range(count)) + request(["SET", "last", life])
                player.link.sendall(stream)
                player.link.shutdown(1)  # SHUT_WR: the FIN is right behind the last byte
                with contextlib.suppress(ConnectionResetError):
                    while player.link.recv(65536):  # until our replica hangs up, too
                        pass
                offset += len(stream)
                asked = player.asked()
                check(asked == (HISTORY, offset + 1), f"after {count} commands and a FIN it asks for {asked}, not for {offset + 1}")
                player.link.sendall(b"+CONTINUE\r\n")
                check(replica.get("last") == b"%d" % life, f"the last of {count + 1} commands is applied: {replica.get('last')}")
            print(f"last words: the stream was applied to its end each time that the primary closed behind it, up to {max(COUNTS)} commands at once")

"""SIGTERM during a BGSAVE: the keys are written once if they have not changed, and no write is lost."""
import signal

import pytest

from lab import Node, check, wait_until

KEYS = 200
LIBRARY = "#!lua name=late\nredis.register_function('late', function() return 1 end)"


def contents(client):
    return (client.execute_command("DEBUG", "DIGEST"), client.execute_command("FUNCTION", "LIST"),
            client.xinfo_groups("stream"))


@pytest.mark.parametrize("meanwhile", [
    ("GET", "0"),
    ("SET", "0", "new"),
    ("FUNCTION", "LOAD", LIBRARY),
    ("SWAPDB", 0, 1),
    ("XREADGROUP", "GROUP", "group", "new", "STREAMS", "stream", "0"),
], ids=lambda command: command[0])
def test_a_background_save_becomes_the_last_one_only_if_it_has_all_writes(tmp_path, meanwhile):
    with Node("--dir", str(tmp_path), "--save", "3600 1", "--enable-debug-command", "yes") as lab:
        client = lab.redis()
        client.mset({str(i): i for i in range(KEYS)})
        client.xgroup_create("stream", "group", mkstream=True)
        client.copy("stream", "stream", destination_db=1)
        client.config_set("rdb-key-save-delay", 10000)
        client.bgsave()
        client.config_set("rdb-key-save-delay", 0)
        wait_until(lambda: client.info("persistence")["current_save_keys_processed"] > 0, "the save has begun")
        client.execute_command(*meanwhile)
        before = contents(client)
        lab.process.send_signal(signal.SIGTERM)
        check(lab.process.wait(timeout=60) == 0, lab.log())
        again = "Saving the final RDB snapshot" in lab.log()
        check(again == (meanwhile[0] != "GET"), f"a second save only after a write: {lab.log()}")
        lab.start()
        check(contents(lab.redis()) == before, "the file has all writes")

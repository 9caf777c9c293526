"""CLUSTER commands are answered while nodes.conf cannot be written."""
import pathlib

import pytest

from lab import Cluster, Connection, Refusal, wait_until
from lab.migration import VALKEY

ERROR = "ERR error saving the cluster node config: Is a directory"


def block_file(lab, who):
    """A folder takes its place."""
    file = pathlib.Path(lab.path(who, "nodes.conf"))
    lab.strike("stop", who)
    file.unlink(missing_ok=True)
    file.mkdir()
    lab.recover("stop", who)
    return file


def test_saveconfig_reports_a_failed_write_as_valkey_does():
    with Cluster(1, 1, ["--cluster-config-save-behavior", "best-effort"], version=VALKEY) as lab:
        for who in "r1", 1:
            lab.ask(who, "CLUSTER", "SAVECONFIG")
            file = block_file(lab, who)
            for _ in range(2):
                with pytest.raises(Refusal, match=ERROR):
                    lab.ask(who, "CLUSTER", "SAVECONFIG")
            file.rmdir()
            wait_until(lambda: lab.ask(who, "CLUSTER", "SAVECONFIG") == b"OK", "the save succeeds", tolerate=(Refusal,))
            assert "myself" in file.read_text()


def test_each_command_that_waits_for_the_save_gets_one_reply():
    """CLUSTER HELP makes the replaced replies long."""
    with Cluster(1) as lab, Connection(lab.address(1), 40) as node:
        node.call("CLUSTER", "SAVECONFIG")
        file = block_file(lab, 1)
        node.send(("CLUSTER", "ADDSLOTS", 1), ("CLUSTER", "HELP"), ("CLUSTER", "BUMPEPOCH"), ("ECHO", "pipeline"),
                  ("MULTI",), ("CLUSTER", "ADDSLOTS", 2), ("CLUSTER", "MYID"), ("EXEC",),
                  ("CLIENT", "REPLY", "SKIP"), ("CLUSTER", "ADDSLOTS", 3), ("CLUSTER", "ADDSLOTS", 4), ("ECHO", "end"))
        first, _, bump, echo, _, _, _, transaction, last, end = (node.receive() for _ in range(10))
        assert all(str(reply).startswith(ERROR) for reply in (first, bump, transaction, last))
        assert (echo, end) == (b"pipeline", b"end")
        assert len(node.call("CLUSTER", "MYID")) == 40
        file.rmdir()
        wait_until(lambda: file.is_file() and " 1-4\n" in file.read_text(), "the changes are saved")

"""A fatal signal leaves a report in the log, as in Valkey, and the keeper does not wait for it."""
import ctypes
import json
import os
import pathlib
import re
import signal

import pytest

from lab import NODE_IP, PORT, Connection, Down, Node, RedisServer, Refusal, shape, stays, wait_until

NODE = (NODE_IP, PORT)
CRASHED, END = "crashed by signal: 11", "BUG REPORT END"


def crash(process, thread=None):
    """Any thread may take a signal from kill(), so this names one."""
    assert ctypes.CDLL(None).tgkill(process.pid, thread or process.pid, int(signal.SIGSEGV)) == 0
    assert process.wait(60) == -signal.SIGSEGV


@pytest.mark.parametrize("enabled", ("yes", "no"))
def test_valkey_reports_a_crash_by_default(enabled, tmp_path):
    server = RedisServer(str(tmp_path), "--logfile", "log", "--crash-memcheck-enabled", "no",
                         version="valkey-9.1")
    with server as client:
        assert client.config_get("crash-log-enabled") == {"crash-log-enabled": "yes"}
        client.config_set("crash-log-enabled", enabled)
        crash(server.process)
    for phrase in (CRASHED, "------ STACK TRACE ------", END):
        assert (phrase in (tmp_path / "log").read_text(errors="replace")) == (enabled == "yes")


@pytest.mark.core
def test_a_report_names_the_thread_and_the_command_but_no_data():
    with Node("--busy-reply-threshold", "10", memory=512) as node, \
            Connection(NODE, 30) as runner, Connection(NODE, 30) as other:
        home = (runner.call("CLIENT", "ID") - 1) % shape().data_lcores + 1
        runner.send(("EVAL", "redis.call('set', KEYS[1], 'secret') while true do end", 1, "secret"))
        wait_until(lambda: other.send(("PING",)) or isinstance(other.receive(), Refusal), "BUSY")
        lcore, = (task for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()
                  if re.match(rf"(rte|dpdk)-worker-?{home}$", (task / "comm").read_text()))
        name = (lcore / "comm").read_text().strip()
        crash(node.process, int(lcore.name))
        wait_until(lambda: END in node.log(), "the report is complete")
        log = node.log()
        version = re.search(r"Pollis version=(\S+),", log)[1]
        assert re.search(rf"(?m)^{node.process.pid}:M .* # Pollis {re.escape(version)} {CRASHED}", log)
        assert f"Thread: {name} ({lcore.name}), command: eval\n" in log
        assert len(re.findall(r"# #\d+ \S+ \(pollis\+0x", log)) > 5
        assert "secret" not in log


def configure(node, *settings):
    """The control lcore may apply the log's settings after the reply. It then changes the title."""
    node.redis().config_set(*settings, "proc-title-template", "configured")
    title = pathlib.Path(f"/proc/{node.process.pid}/cmdline")
    wait_until(lambda: title.read_bytes().startswith(b"configured"), "the settings apply")


def test_config_set_turns_the_report_off():
    with Node(memory=512) as node:
        configure(node, "crash-log-enabled", "no")
        crash(node.process)
        stays(lambda: "BUG REPORT" not in node.log(), "nothing is reported", 0.5)


def test_config_set_turns_it_on_in_the_format_of_the_log_and_without_a_keeper():
    with Node("--crash-log-enabled", "no", "--keeper-timeout", "0", memory=512) as node:
        configure(node, "crash-log-enabled", "yes", "log-format", "json")
        crash(node.process)
        wait_until(lambda: END in node.log(), "the report is complete")
        assert json.loads(node.log().splitlines()[-1])["pid"] == node.process.pid


def test_the_keeper_acts_while_the_log_file_blocks(tmp_path):
    """Opening a FIFO blocks until it has a reader."""
    path = tmp_path / "log"
    with Node("--dir", str(tmp_path), "--logfile", "log", memory=512,
              prepare=lambda node: path.symlink_to(node.log_path)) as node, \
            Connection(NODE, 30) as client:
        client.call("CONFIG", "SET", "loglevel", "nothing")
        path.unlink()
        os.mkfifo(path)
        crash(node.process)
        with pytest.raises(Down, match="reset"):
            client.receive()
        with open(os.open(path, os.O_RDWR | os.O_NONBLOCK), "rb", buffering=0) as log:
            assert b"BUG REPORT START" in wait_until(log.read, "the report arrives only now")

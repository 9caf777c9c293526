"""The commands of the README's first screen, on a host that has a neighbour."""
import ctypes
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess

import pytest

from lab import BUILD, PORT, ROOT, Connection, Down, Refusal, check, keeper, run, wait_until
from lab.localhost import Localhost
from lab.manual import code_blocks
from lab.network import CLONE_NEWNS
from lab.shared import HOST_IP, HOST_IP6, Host, inside


def commands_of_the_readme():
    screen = pathlib.Path(ROOT, "README.md").read_text().partition("\n## ")[0]
    found = re.findall(r"^    (\S.*)|`([^`]+)`", screen, re.M)
    return [shlex.split(line or quoted, comments=True) for line, quoted in found]


def command_with(word):
    return next(argv for argv in commands_of_the_readme() if word in argv)


def on(host, *argv):
    """Not through "ip netns exec", whose mounts would hide the namespaces that a command makes."""
    return subprocess.run(["nsenter", f"--net=/run/netns/{host.name}", *argv], cwd=ROOT, text=True,
                          env={**os.environ, "POLLIS_BUILD": BUILD}, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=240, check=False)


def output(host, *argv):
    done = on(host, *argv)
    check(done.returncode == 0, f"{argv}: {done.stdout}")
    return done.stdout


def network_of(host):
    return [output(host, "ip", *what.split()) for what in ("-br link", "-4 -br address", "-4 route")]


@pytest.fixture
def host():
    """The script has fixed names in /run, so the test has a /run of its own."""
    check(ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0, "unshare failed: root is needed")
    run("mount", "--make-rprivate", "/")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    with Host() as machine:
        try:
            yield machine
        finally:
            on(machine, "scripts/quickstart", "--stop")


def test_a_plain_redis_cli_reaches_the_first_node_and_a_neighbour_does_not(host):
    wait_until(lambda: "DOWN" not in network_of(host)[0], "the link is up")
    before = network_of(host)
    start, client = command_with("--local"), ("redis-cli", "SET", "a", "b")
    output(host, *start)
    check(output(host, *client) == "OK\n", "a local client")
    check(not host.has_program(), "the NIC is untouched")
    check(network_of(host) == before, "no link is added")
    for address in (HOST_IP, HOST_IP6):
        with pytest.raises(Down, match="refused"):
            Connection((address, PORT), 20)
    check("already running" in on(host, *start).stdout, "a second start is refused")
    output(host, *command_with("--stop"))
    check(network_of(host) == before, f"nothing is left: {network_of(host)}")
    check(on(host, *client).returncode != 0, "the node has ended")


def test_the_local_node_needs_no_root(host):
    with Localhost() as user:
        for folder, file in (("scripts", f"{ROOT}/scripts/quickstart"), ("app", user.program)):
            os.mkdir(f"{user.folder}/{folder}")
            shutil.copy(file, f"{user.folder}/{folder}")
        script = ("env", "POLLIS_BUILD=.", f"XDG_RUNTIME_DIR={user.folder}", f"{user.folder}/scripts/quickstart")
        started, stopped = user.run([*script, "--local"]), user.run([*script, "--stop"])
        check(started.returncode == 0 and "\nhello\n" in started.stdout, str(started))
        check(stopped.returncode == 0 and user.run(["redis-cli", "PING"]).returncode != 0, str(stopped))


def test_a_node_is_stopped_after_a_build_has_renamed_its_program(host, tmp_path):
    (tmp_path / "app").mkdir()
    program = shutil.copy(f"{BUILD}/app/pollis", tmp_path / "app")
    output(host, "env", f"POLLIS_BUILD={tmp_path}", "scripts/quickstart", "--local")
    pid = pathlib.Path("/run/pollis-local/pid").read_text().strip()
    os.rename(program, tmp_path / "app" / "renamed")
    output(host, "scripts/quickstart", "--stop")
    if on(host, "redis-cli", "PING").returncode == 0:
        run("kill", pid)
        pytest.fail("the node still runs")


@pytest.mark.long
def test_a_server_that_has_the_port_is_left_alone(host):
    with inside(host.space), socket.create_server(("127.0.0.1", PORT)):
        done = on(host, "scripts/quickstart", "--local")
        check(done.returncode == 1 and "--local 7000" in done.stdout, done.stdout)
        check("hello" in output(host, "scripts/quickstart", "--local", "7000"), "another port")


@pytest.mark.long
def test_the_readme_from_the_cluster_to_the_failover(host):
    commands = commands_of_the_readme()
    for argv in commands[:commands.index(command_with("--stop"))]:
        if argv != ["scripts/test"]:
            text = output(host, *argv)
            check(argv != ["scripts/quickstart"] or text.splitlines()[-1].startswith("OK: 3 shards, 6 nodes"), text)
    check("hello" in output(host, "scripts/quickstart", "--single"), "--single runs beside them")
    output(host, *command_with("--stop"))
    check(set(os.listdir("/run/netns")) == {host.name, host.peer.name}, "the namespaces are gone")
    wait_until(lambda: not keeper.keepers_in(f"/run/netns/{host.name}"), "the keeper has left")


@pytest.mark.long
@pytest.mark.alone  # on a busy machine, a timeout of 100 ms causes other failovers
@pytest.mark.parametrize("option", ["--replica-set", "--one-shard"])
def test_one_shard_survives_a_frozen_primary(host, option):
    blocks = code_blocks("start/one-shard.md")["Trying it on one machine"]
    start, freeze, stop = (shlex.split(line, comments=True) for line in blocks[0].splitlines())
    check(start == ["scripts/quickstart", "--replica-set"], str(start))
    text = output(host, start[0], option)
    check("\nhello\n" in text and (option not in start or "shop\n10.78.0.11\n6379\n" in text), text)
    text = output(host, *freeze)
    check("cause confirmed_silence" in text and re.search(r"gap of [\d.]+ ms.*\n.*lost: 0 of [1-9]", text), text)
    plain_client = re.compile(r"plain client of redis://10\.78\.0\.10 saw a gap of [\d.]+ ms, and lost 0 of [1-9]")
    check(bool(plain_client.search(text)) == (option in start), text)
    text = wait_until(lambda: output(host, "scripts/cluster", "--failover"), "the shard is whole again", tolerate=(AssertionError,))
    check(re.search(r"lost: 0 of [1-9]", text) and bool(plain_client.search(text)) == (option in start), text)
    output(host, *stop)
    check(set(os.listdir("/run/netns")) == {host.name, host.peer.name}, "the namespace is gone")


@pytest.mark.long
def test_the_readme_serves_other_machines_with_a_password(host):
    _, *options = command_with("--interface")
    password = options[options.index("--requirepass") + 1]
    host.start(argv=[f"{BUILD}/app/pollis", *options])
    check(output(host, "redis-cli", "--no-auth-warning", "-a", password, "SET", "a", "b") == "OK\n",
          "a local client")
    with Connection((HOST_IP, PORT), 20) as client:
        with pytest.raises(Refusal, match="NOAUTH"):
            client.call("GET", "a")
        client.call("AUTH", password)
        check(client.call("GET", "a") == b"b", "a client on another machine")

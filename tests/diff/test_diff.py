"""The node's replies against those of stock servers. README.md says what is compared."""
import contextlib
import operator
import subprocess
import sys

import pytest

import examples
import together
import verdict
from compare import command_info
from known import Known
from lab import NODE_IP, PORT, ROOT, SHAPES, Missing, Node, RedisServer, drawn_from, shape, stock
from wire import Wire, parse


def run(*argv):
    """Return the exit status and the output, which pytest also shows after a failure."""
    done = subprocess.run(list(map(str, argv)), text=True, stdout=subprocess.PIPE, check=False)
    print(done.stdout)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stdout.strip())
    return done.returncode, done.stdout


def diff(*options):
    return run(f"{ROOT}/scripts/lab", "diff", "--no-progress", *options)[0]


def seed():
    """Each shape gets other commands."""
    return drawn_from() + list(SHAPES).index(shape().name)


@pytest.fixture
def current_servers():
    for version in stock.CURRENT:
        stock.find(version)


@pytest.mark.core
@pytest.mark.asan
@pytest.mark.shapes("three")
def test_random_commands_against_debian():
    assert diff("--seed", seed(), "--calls", 30000) == 0


def test_random_commands_against_all_versions(current_servers):
    assert diff("--stock", "all", "--seed", seed(), "--calls", 30000) == 0


def test_random_commands_of_current_servers(current_servers):
    servers = (word for version in stock.CURRENT for word in ("--stock", version))
    assert diff(*servers, "--seed", seed(), "--calls", 30000) == 0


@pytest.mark.parametrize("judges", [("all",), stock.CURRENT], ids=["all", "current"])
@pytest.mark.parametrize("calls", [
    8000,
    pytest.param(200000, marks=[pytest.mark.long, pytest.mark.shapes("three"), pytest.mark.timeout(900)]),
])
def test_random_commands_in_cluster_mode(current_servers, judges, calls):
    servers = (word for version in judges for word in ("--stock", version))
    assert diff("--cluster", *servers, "--seed", seed(), "--calls", calls) == 0


@pytest.mark.asan
@pytest.mark.shapes("three")
@pytest.mark.parametrize("calls", [400, pytest.param(20000, marks=pytest.mark.long)])
def test_busy_and_paused_servers(current_servers, calls):
    assert diff("--stalled", "--stock", "valkey-9.1", "--stock", stock.DEBIAN, "--seed", seed(), "--calls", calls) == 0


@pytest.mark.shapes("queues")
def test_several_clients_against_debian():
    cluster = ["--cluster"] if shape().name == "queues" else []
    assert diff("--together", "--seed", 1000 * seed(), "--calls", 2000, *cluster) == 0


@pytest.mark.parametrize("mode", [(), ("--cluster",)], ids=["standalone", "cluster"])
def test_several_clients_against_all_versions(current_servers, mode):
    assert diff("--together", "--stock", "all", "--seed", 1000 * seed(), "--calls", 2000, *mode) == 0


def test_only_the_order_of_unsubscribed_channels_is_masked():
    def heard(*channels):
        return together.masked(b"".join(b"*3\r\n$11\r\nunsubscribe\r\n$%d\r\n%s\r\n:%d\r\n"
                                        % (len(name), name, left) for name, left in channels))

    assert heard((b"old", 1), (b"news", 0)) == heard((b"news", 1), (b"old", 0))
    assert heard((b"old", 1), (b"news", 0)) != heard((b"news", 0), (b"old", 1))
    assert heard((b"old", 1), (b"news", 0)) != heard((b"old", 1), (b"old", 0))


def test_cluster_commands_against_debian():
    assert run(sys.executable, f"{ROOT}/tests/diff/cluster_commands.py")[0] == 0


def test_cluster_commands_against_all_versions(current_servers):
    assert run(sys.executable, f"{ROOT}/tests/diff/cluster_commands.py", "--stock", "all")[0] == 0


@pytest.mark.parametrize("protocol", [b"2", b"3"])
def test_every_row_of_command_info(current_servers, protocol, tmp_path):
    """A random call names several commands, and has no judge if the servers disagree on one."""
    with Node(), contextlib.ExitStack() as stack:
        wires = [Wire((NODE_IP, PORT))]
        for version in stock.CURRENT:
            (tmp_path / version).mkdir()
            client = stack.enter_context(RedisServer(str(tmp_path / version), version=version))
            wires.append(Wire(("127.0.0.1", int(client.config_get("port")["port"]))))
        for wire in wires:
            wire.call(b"HELLO", protocol)
        judged = {}
        for _, name in parse(wires[0].call(b"COMMAND", b"LIST"))[1]:
            ours, valkey, redis = (command_info(parse(wire.call(b"COMMAND", b"INFO", name)))
                                   for wire in wires)
            if valkey == redis and valkey[1] != [("_", None)]:
                judged[name] = ours, valkey
    assert len(judged) > 200
    _, theirs = judged[b"move"]
    theirs[1][0][1] = (":", -3)  # the arity of Valkey 9.2, which has REPLACE
    assert {name: pair for name, pair in judged.items() if pair[0] != pair[1]} == {}


def test_known_differences_exist_and_fixed_ones_do_not(current_servers):
    assert diff("--known") == 0


def test_a_difference_that_is_not_left_out_fails(current_servers):
    """LSET with a huge index is a bug of both current servers, so this difference will stay."""
    status, output = run(f"{ROOT}/scripts/lab", "diff", "--stock", "all", "--send-known",
                         "--only", "lset|rpush", "--calls", 5000, "--differences", 1)
    assert status == 1 and "stopped at so many differences" in output


def test_an_entry_that_does_not_differ_is_reported(tmp_path):
    entries = [Known("equal", ["SET k v", "GET k"]), Known("differs", ["CONFIG GET port"])]
    with Node(), RedisServer(str(tmp_path)) as client:
        stocks = {stock.DEBIAN: ("127.0.0.1", int(client.config_get("port")["port"]))}
        assert [examples.replay([known], stocks, (NODE_IP, PORT)) for known in entries] == [1, 0]


@pytest.mark.parametrize("debian, valkey, redis, accepted", [
    ("a", "a", "a", "a"),
    ("a", "b", "b", "b"),
    ("a", "a", "b", "ab"),
    ("a", "b", "c", "abc"),
])
def test_which_replies_pass(debian, valkey, redis, accepted):
    answers = dict(zip(verdict.ALL, (debian, valkey, redis)))
    assert [ours for ours in "abcd" if verdict.passes(answers, ours, operator.eq)] == list(accepted)

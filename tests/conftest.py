"""What pytest does around every live test. Each runs in a process of its own (pytest.ini)."""
import gc
import os
import re
import signal
import tempfile
import threading
import time
import zlib

import pytest

import long_parts
from lab import SHAPES, Missing, drawn_from, drivers
from lab.network import isolate

STALL_S = 5
REPEATS, RARE_REPEATS = 4, 8  # --all runs 1 in so many repeats; rare: on kernel sockets, and in each shape of the card
CARD_SHAPES = [name for name, shape in SHAPES.items() if shape.on_card]
ON_TAPS = re.compile(r"diff/|interop/(?!network/test_drivers|operations/test_startup_errors)")  # of the core tests


def pytest_addoption(parser):
    parser.addoption("--shape", choices=SHAPES, default=os.environ.get("POLLIS_SHAPE"),
                     help="run every test in this shape, and in no other")
    parser.addoption("--part", choices=long_parts.PARTS, help="run only tests of this long part")


def pytest_configure(config):
    """A shell's background job ignores SIGINT, and the programs under test would inherit that."""
    if not hasattr(config, "workerinput"):  # xdist's workers may run this outside their main thread
        signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_report_header():
    return f"POLLIS_SEED={drawn_from()}"


def pytest_generate_tests(metafunc):
    marker = metafunc.definition.get_closest_marker("shapes")
    forced = metafunc.config.getoption("shape")
    names = [forced] if forced else ["one", *(marker.args if marker else ())]
    marks = {name: [getattr(pytest.mark, name)] for name in names}
    if "one" in marks and "two" in marks:
        marks["one"].append(pytest.mark.also_in_two)
    if not (forced or metafunc.definition.nodeid.startswith("interop/lcores/")
            or any(map(metafunc.definition.get_closest_marker, ("long", "alone")))):
        for name in marks.keys() & {"three", "queues"}:
            marks[name].append(pytest.mark.repeat)
        if metafunc.definition.get_closest_marker("repeats_on_kernel"):
            marks.setdefault("kernel", [pytest.mark.kernel, pytest.mark.repeat])
    if not forced and metafunc.definition.get_closest_marker("core") and ON_TAPS.match(metafunc.definition.nodeid):
        for name in CARD_SHAPES:
            marks.setdefault(name, [getattr(pytest.mark, name), pytest.mark.repeat])
    shapes = [pytest.param(name, marks=own) for name, own in marks.items()]
    metafunc.parametrize("node_shape", shapes, indirect=True)


def id_of(item):
    return item.nodeid.partition("@")[0]  # without xdist's group


def pytest_itemcollected(item):
    """Leaves most repeats to --long. The test's name alone decides, so --all always runs the same ones."""
    count = RARE_REPEATS if any(map(item.get_closest_marker, (*CARD_SHAPES, "kernel"))) else REPEATS
    if item.get_closest_marker("repeat") and zlib.crc32(id_of(item).encode()) % count != 1:
        item.add_marker("long_shape")


def pytest_collection_modifyitems(config, items):
    """Starts the tests with the longest time limits first, so that none runs alone at the end."""
    def limit(item):
        marker = item.get_closest_marker("timeout")
        return marker.args[0] if marker else float(item.config.getini("timeout"))

    if part := config.getoption("part"):
        config.hook.pytest_deselected(items=[item for item in items if long_parts.part_of(id_of(item)) != part])
        items[:] = [item for item in items if long_parts.part_of(id_of(item)) == part]
    items.sort(key=lambda item: (limit(item), bool(item.get_closest_marker("starts_first"))),
               reverse=True)


def pytest_collection_finish():
    gc.freeze()  # or the collector of each forked test would copy all pages of this process


@pytest.fixture(autouse=True)
def node_shape(request, monkeypatch):
    """Sets the shape in the environment, where lab.shape() and child processes find it."""
    monkeypatch.setenv("POLLIS_SHAPE", request.param)


@pytest.fixture(autouse=True)
def few_drivers(request, monkeypatch):
    """Tests of operations and long tests start their nodes with all drivers, as users do."""
    if "operations/" not in request.node.nodeid and not any(
            map(request.node.get_closest_marker, ("long", "all_drivers"))):
        monkeypatch.setenv(drivers.SWITCH, "1")


@pytest.fixture(autouse=True)
def private_network(request):
    """Keeps a test away from the machine's network, also outside of a Node or Cluster block."""
    if not request.node.get_closest_marker("downloads"):
        isolate()


@pytest.fixture(autouse=True)
def private_directory(monkeypatch):
    """A server that is given no directory must not load the dump.rdb of another test's."""
    with tempfile.TemporaryDirectory(prefix="pollis-cwd-") as folder:
        os.chmod(folder, 0o755)
        monkeypatch.chdir(folder)
        yield


@pytest.fixture(autouse=True)
def processor_time(record_property):
    """Notes in the report what the test and its servers cost. The sum decides how long a run takes."""
    yield
    record_property("processor_seconds", round(sum(os.times()[:4]), 1))


@pytest.fixture(autouse=True)
def stall_watch(record_property):
    """Notes in the report when the whole machine paused, as virtual machines do."""
    def watch():
        before = time.monotonic()
        while not done.wait(1):
            now = time.monotonic()
            if now - before > STALL_S:
                record_property("stalled", round(now - before))
            before = now

    done = threading.Event()
    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    yield
    done.set()
    watcher.join()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """Turns lab.Missing into a skip."""
    report = (yield).get_result()
    if call.excinfo and call.excinfo.errisinstance(Missing):
        report.outcome = "skipped"
        report.longrepr = (str(item.path), item.location[1], f"Skipped: {call.excinfo.value}")
    forbid_skip_in_ci(report)


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report():
    forbid_skip_in_ci((yield).get_result())


def forbid_skip_in_ci(report):
    if report.skipped and os.environ.get("CI"):
        report.outcome = "failed"
        report.longrepr = f"CI must run every test: {report.longrepr}"

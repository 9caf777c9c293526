"""app/tools/hugepages on a machine with two NUMA nodes, whose files a mount namespace stands in for."""
import subprocess

import pytest

from lab import ROOT, check
from lab.needs import meminfo

CARD = "0000:98:00.0"
MOUNTS = {"nodes": "/sys/devices/system/node", "cards": "/sys/bus/pci/devices", "vm": "/proc/sys/vm", "run": "/run"}


@pytest.fixture
def machine(tmp_path):
    """Returns a function that runs the script, and gives its output and the pages of node 0, node 1 and all."""
    size = f"hugepages/hugepages-{meminfo('Hugepagesize')}kB"
    counters = [f"nodes/node0/{size}/nr_hugepages", f"nodes/node1/{size}/nr_hugepages", "vm/nr_hugepages"]
    for name, text in {**dict.fromkeys(counters, "3"), "nodes/has_memory": "0-1",
                       f"cards/{CARD}/numa_node": "1", "run/other": ""}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text + "\n")
    mounts = " && ".join(f"mount -n --bind {tmp_path / name} {place}" for name, place in MOUNTS.items())

    def script(*words):
        done = subprocess.run(["unshare", "--mount", "sh", "-c", f'{mounts} && exec "$@"', "sh",
                               f"{ROOT}/app/tools/hugepages", *words], capture_output=True, text=True, check=False)
        return done.stdout + done.stderr, [int((tmp_path / name).read_text()) for name in counters]

    return script


def five_pages():
    return str(5 * meminfo("Hugepagesize") // 1024)


@pytest.mark.parametrize("place", ["1", CARD])
def test_pages_are_reserved_on_the_nics_node_and_released_there(machine, place):
    said, pages = machine("reserve", five_pages(), place)
    check(pages == [3, 8, 3] and "on NUMA node 1" in said and "spread" not in said, f"{pages}: {said}")
    said, pages = machine("release")
    check(pages == [3, 3, 3], f"{pages}: {said}")


def test_without_a_node_it_warns_that_the_pages_are_spread(machine):
    said, pages = machine("reserve", five_pages())
    check(pages == [3, 3, 8] and "spread over the NUMA nodes" in said, f"{pages}: {said}")


@pytest.mark.parametrize("place", ["2", "0000:99:00.0", "eth0"])
def test_an_unknown_node_is_refused(machine, place):
    said, pages = machine("reserve", five_pages(), place)
    check(pages == [3, 3, 3] and "there is no" in said, f"{pages}: {said}")

"""scripts/lab cards: all its scenarios on each emulated card."""
import subprocess

import pytest

from lab import ROOT, Missing, check, die_with_parent, run_script


@pytest.mark.long
@pytest.mark.alone  # on busy cores the guest does not boot in time
@pytest.mark.downloads  # Debian's kernel, unless it is installed; the script then leaves the network
@pytest.mark.timeout(3000)  # the first one builds a node
@pytest.mark.parametrize("card, lcores", [("virtio", 3), ("e1000", 1), ("e1000e", 1), ("vmxnet3", 1)])
def test_the_node_serves_on_an_emulated_card(card, lcores):
    done = subprocess.run([f"{ROOT}/scripts/lab", "cards", "--card", card, "--lcores", str(lcores)],
                          check=False, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          preexec_fn=die_with_parent)
    print(done.stdout)
    if done.returncode == Missing.EXIT_STATUS:
        raise Missing(done.stdout.splitlines()[-1])
    check(done.returncode == 0, f"scripts/lab cards: exit status {done.returncode}")


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.downloads
@pytest.mark.timeout(3000)
def test_the_service_starts_on_a_card_without_an_iommu():
    run_script("lab", "cards", "--card", "e1000", "--lcores", "1", "--driver", "uio_pci_generic", "--story", "service")


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.downloads
@pytest.mark.timeout(3000)
def test_the_log_names_what_is_on_the_far_numa_node():
    run_script("lab", "cards", "--card", "virtio", "--lcores", "1", "--story", "numa")


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.downloads
@pytest.mark.timeout(3000)
@pytest.mark.parametrize("kernel", ("6.1", "6.12"))
def test_the_node_shares_an_emulated_card_with_the_kernel(kernel):
    run_script("lab", "cards", "--interface", "--kernel", kernel)

"""scripts/lab platforms: the node is built and tested for each platform."""
import pytest

from lab import run_script

pytestmark = [pytest.mark.long, pytest.mark.alone, pytest.mark.downloads, pytest.mark.timeout(3600)]


@pytest.mark.parametrize("name", ["installed", "debian-13", "newest-dpdk", "arm64", "clang"])
def test_the_core_tests_pass_on_another_platform(name):
    run_script("lab", "platforms", name)


def test_the_commands_of_the_readme_pass_on_debian_13():
    run_script("lab", "platforms", "--readme")


def test_the_sources_compile_for_the_newest_dpdk_and_arm64():
    run_script("lab", "platforms", "--compile")


def test_the_node_needs_nothing_newer_than_glibc_2_34():
    run_script("lab", "platforms", "--compile-glibc")

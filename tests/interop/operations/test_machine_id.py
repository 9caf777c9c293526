"""INFO's machine_id, by which the tools tell whether two nodes would fail together."""
import pathlib
import re
import uuid

from lab import Node
from lab.boot_id import booted_as
from lab.resp import fields


def machine_id(**options):
    with Node(**options) as node:
        return fields(node.cli("INFO", "server"))["machine_id"]


def test_nodes_share_a_machine_id_if_they_share_a_kernel(tmp_path):
    boot_id = pathlib.Path("/proc/sys/kernel/random/boot_id").read_text()
    ours = machine_id()
    assert re.fullmatch(r"[0-9a-f]{16}", ours)
    assert ours not in boot_id.replace("-", "")
    assert machine_id(prefix_command=booted_as(tmp_path, boot_id)) == ours
    assert machine_id(prefix_command=booted_as(tmp_path, f"{uuid.uuid4()}\n")) not in (ours, "")
    assert machine_id(prefix_command=booted_as(tmp_path, "")) == ""

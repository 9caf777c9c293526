"""The node that scripts/quickstart builds is hardened, as read from the program itself."""
import re

import pytest

from lab import ROOT, require, run

NODE = f"{ROOT}/build/release/app/pollis"
LANDING = {"X86-64": r"\bendbr64\b", "AArch64": r"\b(bti|paciasp)\b"}


@pytest.mark.core
def test_the_node_is_hardened():
    require("readelf", "objdump")
    elf = run("readelf", "--wide", "--file-header", "--program-headers", "--dynamic", NODE).stdout
    assert re.search(r"Type: +DYN", elf) and "TEXTREL" not in elf
    assert "GNU_RELRO" in elf and "BIND_NOW" in elf
    assert re.search(r"GNU_STACK .* RW +0", elf)

    # Debian's Lua is hardened anyway, so the evidence must come from a function of ours.
    code = run("objdump", "--disassemble=main", "--no-show-raw-insn", NODE).stdout
    landing, = (pattern for machine, pattern in LANDING.items() if machine in elf)
    assert re.search(landing, code)
    assert "__stack_chk_fail" in code
    assert "__memmove_chk" in run("readelf", "--wide", "--dyn-syms", NODE).stdout

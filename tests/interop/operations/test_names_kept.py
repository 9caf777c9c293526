"""What release a8c1ccd listed is there still: fields of INFO, directives, commands. Monitoring, files and scripts of users name them."""
from lab import ROOT, Node, check


def test_released_fields_directives_and_commands_still_exist():
    with open(f"{ROOT}/tests/golden/pollis-a8c1ccd-names.txt", encoding="ascii") as file:
        released = {tuple(line.split()) for line in file}
    with Node() as lab:
        fields = [line.split(":")[0] for section in ("everything", "dpdk") for line in lab.cli("INFO", section).decode().splitlines() if ":" in line]
        directives = lab.redis().config_get("*")
        commands = lab.cli("COMMAND", "LIST").decode().split()
    there = {(kind, name) for kind, names in (("info", fields), ("config", directives), ("commands", commands)) for name in names}
    check(len(released) > 700 and released <= there, f"gone since a8c1ccd: {sorted(released - there)}")
    print(f"names: all {len(released)} fields, directives and commands of a8c1ccd are there")

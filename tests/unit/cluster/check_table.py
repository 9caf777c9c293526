#!/usr/bin/python3
"""cluster/README.md against the tree: every function, file, case and story it names is there, and no rule of "What a node does" is left out."""
import glob
import os
import re
import sys
from collections.abc import Iterator

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
RULE = re.compile(r"\*\*(.+?)\.?\*\*")


def read(path: str) -> str:
    with open(os.path.join(ROOT, path), encoding="utf-8") as f:
        return f.read()


def wrong_cases(cell: str) -> Iterator[str]:
    """cell: "role: a_case; another; slots: a_third" """
    if not cell:
        yield "no test"
    test = None
    for case in cell.split("; "):
        name, _, rest = case.rpartition(": ")
        test = name or test
        path = f"tests/unit/cluster/test_{test}.c"
        if not os.path.exists(os.path.join(ROOT, path)):
            yield f"no {path}"
        elif f"START_TEST({rest})" not in read(path):
            yield f"no case {rest} in {path}"


def wrong(row: list[str]) -> Iterator[str]:
    _, _, files, cases, stories = row
    for file in files.split(", "):
        if not os.path.exists(os.path.join(ROOT, f"cluster/{file}.c")):
            yield f"no cluster/{file}.c"
    yield from wrong_cases(cases)
    for story in filter(None, stories.split(", ")):
        if not os.path.exists(os.path.join(ROOT, f"tests/scenario/{story}.txt")):
            yield f"no story {story}"


def wrong_rules(listed: set[str]) -> Iterator[str]:
    text = read("cluster/RULES.md")
    required = RULE.findall(text.split("## What a node does")[1].split("\n## ")[0])
    yield from (f'the rule "{name}" has no row' for name in required if name not in listed)
    yield from (f'no rule "{name}"' for name in sorted(listed - set(RULE.findall(text))))


def wrong_names(prose: str) -> Iterator[str]:
    code = "".join(read(path) for path in glob.glob("cluster/*/*.c", root_dir=ROOT))
    for name in re.findall(r"`([a-z]\w+)\(\)`", prose):
        if f"\n{name}(" not in code:
            yield f"no function {name}()"
    for path in re.findall(r"`([\w/]+\.[ch])`", prose):
        if not os.path.exists(os.path.join(ROOT, "cluster", path)):
            yield f"no cluster/{path}"


def main() -> None:
    prose, table = read("cluster/README.md").split("## Where is it")
    lines = [line for line in table.splitlines() if line.startswith("| ")]
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[1:]]
    faults = [f"row {row[0]}: {fault}" for row in rows for fault in wrong(row)]
    faults += wrong_rules({name for row in rows for name in row[0].split("; ")})
    faults += wrong_names(prose)
    used = {story for row in rows for story in row[4].split(", ")}
    faults += [f"story {name} is of no row" for name in sorted(file[:-4] for file in os.listdir(os.path.join(ROOT, "tests/scenario"))
                                                               if file.endswith(".txt")) if name not in used]
    print("\n".join(faults) or f"{len(rows)} rows, every name is there")
    sys.exit(len(faults) > 0)


if __name__ == "__main__":
    main()

#!/usr/bin/python3
"""The table in cluster/README.md against the tree: every file, case and story it names is there, and no row of table A is left out."""
import os
import re
import sys
from collections.abc import Iterator

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
ROWS = range(1, 44)  # of table A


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


def main() -> None:
    lines = [line for line in read("cluster/README.md").splitlines() if line.startswith("| ")]
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines[1:]]
    faults = [f"row {row[0]}: {fault}" for row in rows for fault in wrong(row)]
    told = {int(number) for row in rows if not row[0].startswith(("E2", "Q")) for number in re.findall(r"\d+", row[0])}
    faults += [f"row {number} of table A is not told" for number in ROWS if number not in told]
    used = {story for row in rows for story in row[4].split(", ")}
    faults += [f"story {name} is of no row" for name in sorted(file[:-4] for file in os.listdir(os.path.join(ROOT, "tests/scenario"))
                                                               if file.endswith(".txt")) if name not in used]
    print("\n".join(faults) or f"{len(rows)} rows, every name is there")
    sys.exit(len(faults) > 0 or len(rows) < len(ROWS) // 2)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Writes the driver profiles as a C table, without their comments.

usage: embed_profiles.py FOLDER OUTPUT DEPFILE
"""
import pathlib
import sys


def literal(line: str) -> str:
    return '"' + "".join(chr(b) if 32 <= b < 127 and chr(b) not in '"\\?' else f"\\{b:03o}"
                         for b in line.encode()) + '"'


def entry(path: pathlib.Path) -> str:
    lines = [line.strip() for line in path.read_text(encoding="utf-8").splitlines()]
    text = "\n\t ".join(literal(line + "\n") for line in lines if line and line[0] != "#")
    return f"\t{{{literal(path.stem)},\n\t {text}}},\n"


def main() -> None:
    folder, output, depfile = map(pathlib.Path, sys.argv[1:])
    files = sorted(folder.glob("*.conf"))
    output.write_text('#include "app/net/port/profile.h"\n\n'
                      "const struct profile_text profiles_built_in[] = {\n"
                      + "".join(map(entry, files)) + "\t{NULL, NULL},\n};\n", encoding="ascii")
    # The folder is listed too, so that a new profile causes a rebuild.
    names = [str(path).replace(" ", "\\ ") for path in (output, folder, *files)]
    depfile.write_text(f"{names[0]}: {' '.join(names[1:])}\n", encoding="utf-8")


if __name__ == "__main__":
    main()

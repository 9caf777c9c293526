#!/usr/bin/env python3
"""Writes the object file of the BPF programs as a C array.

usage: embed_object.py OBJECT OUTPUT
"""
import pathlib
import sys
import textwrap


def main() -> None:
    source, output = map(pathlib.Path, sys.argv[1:])
    numbers = textwrap.fill(", ".join(map(str, source.read_bytes())))
    output.write_text('#include "app/net/port/xdp/program.h"\n\n'
                      f"_Alignas(8) const unsigned char xdp_object[] = {{\n{numbers}}};\n"
                      "const size_t xdp_object_size = sizeof(xdp_object);\n", encoding="ascii")


if __name__ == "__main__":
    main()

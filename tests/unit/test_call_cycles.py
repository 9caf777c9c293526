#!/usr/bin/python3
"""The folders of app do not call each other in a cycle.

usage: test_call_cycles.py BUILD

scripts/lib/tidy.py checks the includes, but a header of a lower folder can declare a function that a
higher folder defines. This test therefore reads the symbols of the node's object files. A folder
is one of a group, such as app/net/tcp, with its subfolders. Calls through function pointers, such
as hooks, are allowed.
"""
import graphlib
import json
import pathlib
import subprocess
import sys

APP = pathlib.Path(__file__).resolve().parents[2] / "app"


def objects(build):
    """Yields the folder and the path of each object file that is linked into the node."""
    for entry in json.loads((build / "compile_commands.json").read_text()):
        parts = pathlib.Path(entry["output"]).parts
        if parts[0] == "app" and parts[1] != "bench":
            source = (build / entry["file"]).resolve()
            app = build / "app" if source.is_relative_to(build / "app") else APP  # generated or not
            yield "/".join(source.relative_to(app).parts[:2]), build / entry["output"]


def symbols(paths, kind):
    out = subprocess.run(["nm", "--extern-only", "--format=just-symbols", kind, *paths],
                         check=True, stdout=subprocess.PIPE, text=True).stdout
    return set(out.split())


def calls(build):
    """Returns {caller: {callee: symbols}}."""
    folders = {}
    for folder, path in objects(build):
        folders.setdefault(folder, []).append(path)
    defined = {f: symbols(paths, "--defined-only") for f, paths in folders.items()}
    used = {f: symbols(paths, "--undefined-only") - defined[f] for f, paths in folders.items()}
    return {f: {g: used[f] & defined[g] for g in folders if used[f] & defined[g]} for f in folders}


def cycle(graph):
    """Returns one line for each edge of a cycle, or an empty list."""
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        path = error.args[1][::-1]
        return [f"app/{a} calls app/{b}: {' '.join(sorted(graph[a][b])[:10])}"
                for a, b in zip(path, path[1:])]
    return []


def main():
    graph = calls(pathlib.Path(sys.argv[1]).resolve())
    found = cycle(graph)
    assert not found, "\n".join(["a cycle of calls:", *found])
    # The symbols were really read, and one call upwards would be reported.
    assert "stack_input" in graph["node/loop"]["net/tcp"]
    graph["net/tcp"]["node/loop"] = {"planted"}
    assert "app/net/tcp calls app/node/loop: planted" in cycle(graph)
    print(f"no cycle of calls between {len(graph)} folders")


if __name__ == "__main__":
    main()

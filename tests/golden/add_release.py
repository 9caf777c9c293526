"""Records what a release promises, so that tests hold later versions to it.

Builds the commit in a temporary folder, and writes tests/golden/releases/COMMIT: its commands,
directives, INFO fields, scripts with their options and interpreters, and one file of each kind that
it stores. Needs root.
"""
import argparse
import json
import os
import pathlib
import re
import shutil
import sys
import tempfile

from lab import release
from lab.network import isolate


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/lab add-release", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="as it is to be named in tests/golden/releases")
    commit = parser.parse_args().commit
    folder = release.RELEASES / commit
    if not re.fullmatch("[0-9a-f]{7,40}", commit):
        parser.error("a release is named by the hash of its commit")
    if os.geteuid() != 0:
        sys.exit("add-release: needs root")
    if folder.exists():
        sys.exit(f"add-release: {folder} exists, and a recording never changes")
    with tempfile.TemporaryDirectory() as tree:
        try:
            build = release.build_commit(commit, tree, release.PROGRAMS)
        except AssertionError as error:
            sys.exit(f"add-release: {error}")
        isolate()
        names = release.names_of_node(build) | release.names_of_programs(tree, build)
        names = release.with_sources(names, tree)
        files = pathlib.Path(tree) / "stored-files"
        answers = release.store_files(build, files)
        shutil.copytree(files, folder / "files")
        (folder / "interpreters.txt").write_text(release.interpreters(tree))
    for leftover in (*folder.glob("files/*.lock"), *folder.glob("files/*.spare")):
        leftover.unlink()
    (folder / "names.txt").write_text("".join(f"{name}\n" for name in sorted(names)))
    (folder / "answers.json").write_text(json.dumps(answers, indent=1) + "\n")
    print(f"{folder}: {len(names)} names, and files that give {len(answers)} answers")


if __name__ == "__main__":
    main()

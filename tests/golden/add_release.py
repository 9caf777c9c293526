"""Records the files of a release, so that tests open them with later versions.

Builds the commit, and writes tests/golden/releases/COMMIT: one file of each
kind that it stores, and its answers about their contents. Needs root.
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
from lab.needs import Missing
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
    try:
        build = release.node_build(commit)
    except (AssertionError, Missing) as error:
        sys.exit(f"add-release: {error}")
    isolate()
    with tempfile.TemporaryDirectory() as tree:
        files = pathlib.Path(tree) / "stored-files"
        answers = release.store_files(build, files)
        shutil.copytree(files, folder / "files")
    for leftover in (*folder.glob("files/*.lock"), *folder.glob("files/*.spare")):
        leftover.unlink()
    (folder / "answers.json").write_text(json.dumps(answers, indent=1) + "\n")
    print(f"{folder}: files that give {len(answers)} answers")


if __name__ == "__main__":
    main()

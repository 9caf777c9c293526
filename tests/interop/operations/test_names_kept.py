"""What each release offered is still there, and what it stored still opens."""
import json
import os
import re
import shutil
import subprocess

import pytest

from lab import BUILD, ROOT, release

RELEASES = sorted(release.RELEASES.iterdir())


def check_kept(there, *kinds):
    assert {"a8c1ccd", "463d54ff", "a426d8bf", "3b2e5cea", "25b6b774", "8b6c63b5"} <= {
        folder.name for folder in RELEASES}
    for folder in RELEASES:
        released = {name for name in (folder / "names.txt").read_text().splitlines()
                    if name.split()[0] in kinds}
        assert len(released) > (50 if "source" in kinds else 100)
        gone = sorted(released - there)
        assert not gone, f"gone since {folder.name}: {gone}"


def test_released_fields_directives_and_commands_still_exist():
    check_kept(release.names_of_node(BUILD), "command", "config", "info", "cluster-info")


def test_released_scripts_and_options_still_exist():
    check_kept(release.names_of_programs(ROOT, BUILD), "program")


def test_released_scripts_run_under_their_interpreters_through_a_link_elsewhere(tmp_path):
    released = {line for folder in RELEASES for line in (folder / "interpreters.txt").read_text().splitlines()}
    assert len(released) > 30
    for script, *interpreter in map(str.split, sorted(released)):
        link = tmp_path / os.path.basename(script)
        link.unlink(missing_ok=True)
        link.symlink_to(f"{ROOT}/{script}")
        # A shell script may print its help before it needs the tree. Its trace shows where it looks.
        trace = ["-x"] if interpreter[-1].endswith("sh") else []
        done = subprocess.run([*interpreter, *trace, link, "--help"], cwd=tmp_path, capture_output=True,
                              text=True, check=False, timeout=60, stdin=subprocess.DEVNULL)
        assert done.returncode == 0 and "usage:" in done.stdout, f"{script}: {done.stderr}"
        for folder in re.findall(r"^\++ cd '?(.*?)'?$", done.stderr, re.MULTILINE):
            assert os.path.samefile(folder, ROOT), f"{script} looks for the tree in {folder}"


def test_released_names_that_only_the_sources_show_still_exist():
    check_kept(release.names_in_sources(ROOT), "source")


def ways_to_start(folder):
    """From dump.rdb, and from the append-only file alone if the release has one."""
    has = [name for name in ("appendonlydir", "users.acl") if (folder / "files" / name).exists()]
    yield pytest.param(folder, has[1:], id=f"{folder.name}-rdb")
    if has:
        yield pytest.param(folder, has, id=f"{folder.name}-aof")


@pytest.mark.parametrize("folder, extras", [way for folder in RELEASES for way in ways_to_start(folder)])
def test_the_files_of_a_release_open_whole(folder, extras, tmp_path):
    files = shutil.copytree(folder / "files", tmp_path / "files")
    if "appendonlydir" in extras:
        (files / "dump.rdb").unlink()
    expected = json.loads((folder / "answers.json").read_text())
    with release.client_of(BUILD, *release.storage_options(files, extras)) as client:
        assert client, "the node starts"
        found = release.answers(client)
    assert len(expected) >= 5 and {line: found.get(line) for line in expected} == expected

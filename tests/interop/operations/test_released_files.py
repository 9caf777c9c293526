"""What each release has stored still opens."""
import json
import shutil

import pytest

from lab import BUILD, release

RELEASES = sorted(release.RELEASES.iterdir())


def test_every_release_is_recorded():
    assert {"a8c1ccd", "463d54ff", "a426d8bf", "3b2e5cea", "25b6b774", "8b6c63b5", "ae027e9f"} <= {
        folder.name for folder in RELEASES}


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

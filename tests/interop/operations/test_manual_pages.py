"""The manual's links work, in the tree and in the package, and it knows the version."""
import pathlib
import re

from lab import BUILD, ROOT, release, run
from lab.manual import MANUAL, broken_links, links


def test_links_work_in_the_source_tree():
    pages = [page for top in ("app", "cluster", "drivers-config", "proto", "scripts", "tests")
             for page in pathlib.Path(ROOT, top).rglob("*.md")]
    assert [link for page in (pathlib.Path(ROOT, "README.md"), *pages) for link in broken_links(page)] == []


def test_links_work_in_the_package(tmp_path):
    run("app/packaging/debian/install-manual", str(tmp_path), cwd=ROOT)
    pages = list(tmp_path.rglob("*.md"))
    assert len(pages) > len(list(MANUAL.rglob("*.md")))
    assert [link for page in pages for link in broken_links(page)] == []
    assert [target for page in pages for target, _ in links(page) if not target.is_relative_to(tmp_path)] == []


def test_the_contents_list_every_page():
    assert {target for target, _ in links(MANUAL / "README.md")} == set(MANUAL.resolve().glob("*/*.md"))


def test_the_promises_name_checks_that_exist():
    page = (MANUAL / "operate/promises.md").read_text()
    for mention, files, definition in ((r"`(test_\w+)`", "interop/*/test_*.py", r"def (\w+)\("),
                                       (r"`(\w+)\(\)`", "sim/node/chaos/*.h", r"(\w+)\("),
                                       (r"[Bb]ench `([\w-]+)`", "bench/**/*.py", r'"([\w-]+)": Case\(')):
        source = "".join(path.read_text() for path in pathlib.Path(ROOT, "tests").glob(files))
        names = set(re.findall(mention, page))
        assert names and names <= set(re.findall(definition, source))


def test_the_version_is_newer_than_every_release():
    """After scripts/lab add-release, name the commit among the earlier releases, and begin a section for the next version."""
    notes, released = (MANUAL / "reference/release-notes.md").read_text().split("\n## Earlier releases\n")
    versions = re.findall(r"^## (.*)$", notes, re.M)[:1] + re.findall(r"^\| (\d\S*) \|", released, re.M)
    numbers = [tuple(map(int, version.split("."))) for version in versions]
    assert numbers == sorted(set(numbers), reverse=True)
    assert [folder.name for folder in release.RELEASES.iterdir() if folder.name not in released] == []
    assert f" v={versions[0]} " in run(f"{BUILD}/app/pollis", "--version").stdout
    assert pathlib.Path(ROOT, "app/packaging/debian/changelog").read_text().startswith(f"pollis ({versions[0]})")


def test_each_exemption_of_the_cluster_simulator_is_explained():
    summary = run(f"{BUILD}/tests/sim/cluster/sim_cluster", "--seeds", "0").stdout
    _, known, others = pathlib.Path(ROOT, "tests/sim/cluster/EXEMPTIONS.md").read_text().split("\n## ", 2)
    for kind, text in (("exemption", others), ("known failure", known)):
        names = re.findall(rf"^{kind} (\w+):", summary, re.M)
        assert sorted(names) == sorted(re.findall(r"^\| `(\w+)` \|", text, re.M))
    for name in names:
        assert f"known failure: {name}" in pathlib.Path(ROOT, f"tests/scenario/known_{name}.txt").read_text()


def test_each_excuse_of_the_node_simulator_is_explained():
    names = re.findall(r"\tx\((\w+)\)", pathlib.Path(ROOT, "tests/sim/node/excuses.h").read_text().lower())
    page = pathlib.Path(ROOT, "tests/sim/node/EXEMPTIONS.md").read_text()
    assert sorted(names) == sorted(re.findall(r"^\| `(\w+)` \|", page, re.M))

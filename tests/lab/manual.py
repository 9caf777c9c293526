"""Reads the manual: the links of its pages, and the code blocks that tests run."""
import pathlib
import re
import textwrap
from collections.abc import Iterator

from lab.expect import check
from lab.settings import ROOT

MANUAL = pathlib.Path(ROOT, "app/doc")
HEADING = re.compile(r"^#+ (.*)$", re.M)
LINK = re.compile(r"\]\(([^)#\s]*)(?:#([^)\s]*))?\)")
BLOCK = re.compile(r"(?<=\n\n)(?: {4}.*\n)+|^```.*\n[\s\S]*?^```$", re.M)


def anchors(page: pathlib.Path) -> set[str]:
    """As GitHub makes them from the headings."""
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-")
            for heading in HEADING.findall(page.read_text(encoding="utf-8"))}


def links(page: pathlib.Path) -> Iterator[tuple[pathlib.Path, str]]:
    """Yields the file and the anchor, or "", of each link that is not a URL."""
    for path, anchor in LINK.findall(BLOCK.sub("", page.read_text(encoding="utf-8"))):
        if "://" not in path:
            yield (page.parent / path).resolve() if path else page, anchor


def broken_links(page: pathlib.Path) -> list[str]:
    return [f"{page}: {target}#{anchor}" for target, anchor in links(page)
            if not target.exists() or (anchor and anchor not in anchors(target))]


def code_blocks(page: str) -> dict[str, list[str]]:
    """The indented and fenced blocks of a page of the manual, by the heading above them."""
    _, *parts = HEADING.split((MANUAL / page).read_text(encoding="utf-8"))
    return {heading: [textwrap.dedent(block) for block in BLOCK.findall(text)]
            for heading, text in zip(parts[::2], parts[1::2]) if BLOCK.search(text)}


def check_shown(block: str, output: str) -> None:
    """The output has the block's lines in a row. In the block, "..." stands for any text."""
    pattern = ".*".join(map(re.escape, block.strip().split("...")))
    check(re.search(f"^{pattern}$", output, re.M) is not None, f"the manual shows:\n{block}but this appears:\n{output}")

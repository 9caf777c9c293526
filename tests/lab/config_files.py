"""Servers whose settings come from FOLDER/main.conf alone.

Tests reach them through FOLDER/socket as the user of ADMIN, which works whatever port, bind and
requirepass say.
"""
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import redis

from lab.node import NODE_IP, Node, pollis_command
from lab.settings import OPEN, ROOT, shape

ADMIN = "user admin on >secret ~* &* +@all\n"
Call = Callable[..., Any]


def write_files(folder: Path, files: Mapping[str, str]) -> None:
    """Each character of a text is one byte."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text.encode("latin-1"))


def file_options(folder: Path) -> list[str]:
    return [str(folder / "main.conf"), "--unixsocket", str(folder / "socket")]


def node_command(folder: Path, admission: Sequence[str] = OPEN) -> Callable[[Node], list[str]]:
    """For the argument command of Node. The node starts in folder."""
    return lambda node: ["env", "-C", str(folder),
                         *pollis_command(node.name, node.device, shape().lcores(), node.memory),
                         *admission, "--config", *file_options(folder), "--ip", f"{NODE_IP}/24", *shape().options]


def admin(folder: Path) -> Call:
    """Connects, and returns a function that runs a command. An error reply becomes a str."""
    connection = redis.UnixDomainSocketConnection(
        path=str(folder / "socket"), username="admin", password="secret", socket_timeout=60)
    connection.connect()

    def call(*words: object) -> Any:
        connection.send_command(*(w if isinstance(w, bytes) else str(w).encode("latin-1")
                                  for w in words))
        try:
            return connection.read_response()
        except (redis.ResponseError, redis.AuthenticationError) as error:
            return str(error)

    return call


def table_names() -> list[str]:
    """The directives of the node's table. CONFIG GET * omits the hidden ones."""
    table = Path(ROOT, "app/db/config/config_table.c").read_text(encoding="utf-8")
    return re.findall(r'DIRECTIVE\(\s*"([^"]+)"', table)


def settings(call: Call) -> dict[str, str]:
    reply = [word.decode("latin-1") for word in call("CONFIG", "GET", "*", *table_names())]
    return dict(zip(reply[::2], reply[1::2]))


def manual_table(heading: str) -> dict[str, str]:
    """The reason for each name and alias under a heading of directives.md."""
    page = Path(ROOT, "app/doc/reference/directives.md").read_text(encoding="utf-8")
    rows = [row.split(" | ") for row in page.split(f"## {heading}\n")[1].split("\n## ")[0]
            .splitlines() if row.startswith("| `")]
    return {name: row[-1].removesuffix(" |") for row in rows
            for name in re.findall(r"`([^`]+)`", row[0])}


def offered_words(error: str) -> list[str]:
    """The values that an error of CONFIG SET lists."""
    return error.partition("one of the following: ")[2].replace(",", " ").split()

"""Lets a node believe that it runs on another machine."""
from __future__ import annotations

import os
import tempfile


def booted_as(folder: str | os.PathLike[str], boot_id: str) -> list[str]:
    """Returns the prefix for a command that sees this boot id, in a mount namespace of its own."""
    with tempfile.NamedTemporaryFile("w", dir=folder, prefix="boot_id", delete=False) as file:
        file.write(boot_id)
    return ["unshare", "--mount", "sh", "-c",
            'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"', file.name]

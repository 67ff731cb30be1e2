"""The metadata of one entry of a layer archive, and the validation of its name."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from labkit.base.errors import InvalidParameter

Kind = Literal["file", "dir", "symlink", "link", "char", "block", "fifo"]

WHITEOUT_PREFIX = ".wh."
"""An entry `.wh.NAME` deletes NAME from the lower layers (OCI image spec, layer.md)."""
OPAQUE_MARK = ".wh..wh..opq"
"""An entry with this name hides the lower layers' contents of its directory."""


@dataclass(slots=True)
class TarEntry:
    """A file, directory, link or device node. Names are relative to the root, without `./`.

    Bytes that are not UTF-8 are kept as surrogate escapes. `link` is the target of a symbolic link
    or, for kind `link`, the path of the entry that this one is a hard link to.
    """

    name: str
    kind: Kind = "file"
    mode: int = 0o644
    uid: int = 0
    gid: int = 0
    mtime_ns: int = 0
    size: int = 0
    """The apparent size in bytes, including holes."""
    link: str = ""
    major: int = 0
    minor: int = 0
    xattrs: Mapping[str, bytes] = field(default_factory=dict)


_MAX_PATH = 4096
# Relative, printable ASCII, no empty part, no part that begins with a dot or is too long.
_IS_CLEAN = re.compile(r"(?:[!-\-0-~][!-.0-~]{0,199}/)*[!-\-0-~][!-.0-~]{0,199}\Z").match


def clean_name(name: str) -> list[str]:
    """Return the path components of an entry's name, relative to the layer's root.

    Absolute names are taken as relative to the root, as in tar. Raises InvalidParameter for a name
    that escapes the root or is too long for a file system.
    """
    parts: list[str] = name.split("/")
    # Most names are clean already, and an archive may hold a million of them.
    if len(name) < 256 and _IS_CLEAN(name):
        return parts
    parts = []
    for part in name.split("/"):
        if part in ("", "."):
            continue
        if part == "..":
            if not parts:
                raise InvalidParameter(
                    f"cannot apply the layer: {name!r} leads out of it",
                    hint="the archive is corrupt or malicious; nothing outside the "
                    "layer was changed",
                )
            parts.pop()
            continue
        if len(os.fsencode(part)) > 255:
            raise InvalidParameter(
                f"cannot apply the layer: a name of {len(part)} characters is too long"
            )
        parts.append(part)
    if len(os.fsencode("/".join(parts))) >= _MAX_PATH:
        raise InvalidParameter("cannot apply the layer: a path is longer than 4095 bytes")
    return parts

"""What a handed-in file is: litter, an archive, a notebook or a document.

Hand in packs by these rules and the grader reads by them, so both see the same files.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from labkit.records.course.course_copy import STATE
from labkit.records.course.given_files import HANDOUT
from labkit.records.course.incident_files import CARRIED

HEAD_BYTES = 4096
"""How much of a file `looks_like_notebook` needs."""
EXPORTS = (".pdf", ".html", ".docx", ".odt")
"""The formats that students hand in instead of a notebook."""
CLOSED_ARCHIVES = (".7z", ".rar", ".zst")
"""The archives that Python's standard library cannot open."""
# A browser or Canvas numbers a duplicate before its last suffix: work.tar (1).gz, work.tar-1.gz.
ARCHIVE_SUFFIX = re.compile(
    r"\.(zip|tar|tgz|tbz2?|txz|7z|rar|tar( ?\(\d+\)|-\d+)?\.(gz|bz2|xz|zst))\Z", re.IGNORECASE
)
_LITTER = {
    *("__MACOSX", ".DS_Store", "Thumbs.db", "desktop.ini", ".Trash", ".cache", ".local"),
    *(".git", ".hg", ".svn", ".ipynb_checkpoints", ".virtual_documents"),
    *(HANDOUT, STATE, CARRIED),
    *("__pycache__", ".venv", ".tox", ".mypy_cache", ".pytest_cache", ".ruff_cache"),
}
_NOTEBOOK_KEYS = re.compile(rb'"(cell_type|nbformat|kernelspec)"\s*:|"cells"\s*:\s*\[\s*\{\s*"att')


def is_litter(parts: Sequence[str]) -> bool:
    """Return whether a path is a tool's own data, which nobody means to hand in."""
    return any(part in _LITTER or part.startswith("._") for part in parts)


def looks_like_notebook(head: bytes) -> bool:
    """Return whether a file begins like a notebook, even if the rest is damaged."""
    # Notepad saves with a byte order mark, or in UTF-16, and `json.loads` reads both.
    text = head[:HEAD_BYTES].replace(b"\0", b"").lstrip(b"\xef\xbb\xbf\xff\xfe \t\r\n")
    return text.startswith(b"{") and _NOTEBOOK_KEYS.search(text) is not None

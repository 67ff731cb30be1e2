"""Parsing of `--chmod`: an octal mode, or a symbolic one as in chmod(1)."""

from __future__ import annotations

import re

from labkit.base.errors import InvalidParameter

_OCTAL = re.compile(r"0?[0-7]{1,4}\Z")
_CLAUSE = re.compile(r"([ugoa]*)((?:[-+=](?:[rwxXst]*|[ugo]))+)\Z")
_ACTION = re.compile(r"([-+=])([rwxXst]*|[ugo])(?=[-+=]|\Z)")
_SHIFTS = {"u": 6, "g": 3, "o": 0}
_CLASS_MASKS = {"u": 0o4700, "g": 0o2070, "o": 0o1007}
_BITS = {"r": 4, "w": 2, "x": 1}


def check_mode(text: str) -> None:
    """Raise InvalidParameter unless `text` is an octal or symbolic mode."""
    if not _OCTAL.match(text) and not all(_CLAUSE.match(part) for part in text.split(",")):
        raise InvalidParameter(
            f"invalid chmod parameter: '{text}'. it should be octal string and between 0 and 07777",
            hint="a symbolic mode such as u=rwX,go=rX is accepted too",
        )


def changed_mode(text: str, before: int, *, is_folder: bool) -> int:
    """Return the mode `before` with the chmod expression `text` applied.

    `X` sets the execute bit for directories and for files that already have one. Raises
    InvalidParameter.
    """
    check_mode(text)
    if _OCTAL.match(text):
        return int(text, 8)
    mode = before & 0o7777
    for part in text.split(","):
        clause = _CLAUSE.match(part)
        assert clause is not None, part
        classes = set("ugo" if not clause[1] or "a" in clause[1] else clause[1])
        mask = sum(_CLASS_MASKS[user_class] for user_class in classes)
        for action, letters in _ACTION.findall(clause[2]):
            bits = _bits(letters, mode, can_search=is_folder or bool(mode & 0o111)) & mask
            if action == "=":
                # A directory keeps its set-ID bits unless the clause names them.
                mode &= ~(mask & ~(0o6000 & ~bits if is_folder else 0))
            mode = mode & ~bits if action == "-" else mode | bits
    return mode


def _bits(letters: str, mode: int, *, can_search: bool) -> int:
    """Return the bits that permission letters stand for, in all three user classes."""
    if letters in _SHIFTS:  # as in g=u: copy another class's bits
        return 0o111 * (mode >> _SHIFTS[letters] & 7)
    bits = 0o111 * sum(_BITS[letter] for letter in set(letters) if letter in _BITS)
    if "X" in letters and can_search:
        bits |= 0o111
    return bits | (0o6000 if "s" in letters else 0) | (0o1000 if "t" in letters else 0)

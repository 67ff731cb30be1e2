"""Regular expressions in Go's syntax, for Docker's name filters and the schemas of CRDs.

Python's `re` accepts another dialect, and a pattern such as `(.*)*x` would block the daemon's event
loop for hours. RE2 has Go's syntax, and does not backtrack.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence

from labkit.base.errors import InvalidParameter

_LENGTH_MAX = 10_000
_MEMORY_BYTES_MAX = 4 << 20


def _too_complex() -> InvalidParameter:
    return InvalidParameter(
        "invalid filter: the pattern is too complex; use fewer values, groups or repetitions"
    )


def matcher(pattern: str) -> Callable[[str], bool]:
    """Return Go's `regexp.MatchString` for one pattern. Raises ValueError if it is invalid."""
    import re2

    options = re2.Options()
    options.log_errors = False
    try:
        compiled = re2.compile(pattern.encode(), options)
    except re2.error as error:
        raise ValueError(error.args[0].decode(errors="replace")) from None
    return lambda text: compiled.search(text.encode(errors="replace")) is not None


class PatternSet:
    """Alternative patterns in one automaton. A pattern with a syntax error matches nothing.

    Raises InvalidParameter if the patterns together are too large to match quickly.
    """

    def __init__(self, patterns: Sequence[str]) -> None:
        import re2  # an idle daemon does without its memory

        if sum(map(len, patterns)) > _LENGTH_MAX:
            raise _too_complex()
        options = re2.Options()
        options.log_errors = False
        options.max_mem = _MEMORY_BYTES_MAX
        self._set = re2.Set.SearchSet(options)
        for pattern in patterns:
            with contextlib.suppress(re2.error, UnicodeEncodeError):
                self._set.Add(pattern)
        try:
            self._set.Compile()
        except re2.error:
            raise _too_complex() from None

    def search(self, text: str) -> bool:
        """Return whether a pattern matches anywhere in `text`, as Go's `regexp.MatchString`."""
        return bool(self._set.Match(text.encode(errors="replace")))

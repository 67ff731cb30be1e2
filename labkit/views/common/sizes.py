"""Numbers of bytes as the views' labels write them."""

from __future__ import annotations

_DECIMAL = (("GB", 10**9), ("MB", 10**6), ("kB", 10**3))
_BINARY = (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10))


def size_text(count: float, *, binary: bool = False) -> str:
    """Format a number of bytes with three significant digits: 2.5 MB, or 64 MiB if `binary`."""
    for unit, size in _BINARY if binary else _DECIMAL:
        if count >= size:
            number = count / size
            # `g` would write 1000 MiB with an exponent.
            return f"{number:.3g} {unit}" if number < 100 else f"{number:.0f} {unit}"
    return f"{count:.0f} B"

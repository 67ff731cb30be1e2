"""Parsing and formatting of sizes, CPU counts and durations, as Docker's go-units does.

Sizes are binary when parsed (`64m` is 64 MiB, as in Docker's flags) but decimal when printed
(`1.2MB`, as in Docker's tables). Durations follow Go's time.ParseDuration. Nothing here reads a
clock. Every command imports this module, so `decimal` and the patterns are loaded on first use.
"""

from __future__ import annotations

import re

from labkit.base.errors import InvalidParameter

_BYTES = r"(?i)(\d+(?:\.\d+)*) ?(?:([kmgtp])i?b?|b)?\Z"
_BINARY = {"k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40, "p": 1 << 50}
_DURATION_PART = r"(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|μs|ms|s|m|h)"
_UNIT_NS = {
    "ns": 1,
    "us": 1_000,
    "µs": 1_000,
    "μs": 1_000,
    "ms": 1_000_000,
    "s": 1_000_000_000,
    "m": 60_000_000_000,
    "h": 3_600_000_000_000,
}
_INT64_MAX = (1 << 63) - 1


def parse_bytes(text: str) -> int:
    """Parse a size such as `512`, `64m`, `1.5g` or `10KiB`; suffixes are powers of 1024.

    Raises InvalidParameter with the message of Docker's client.
    """
    from decimal import Decimal

    match = re.match(_BYTES, text.strip())
    if match is None or match.group(1).count(".") > 1:
        raise InvalidParameter(f"invalid size: '{text}'")
    factor = _BINARY.get((match.group(2) or "").lower(), 1)
    value = int(Decimal(match.group(1)) * factor)
    if value > _INT64_MAX:
        raise InvalidParameter(f"invalid size: '{text}'")
    return value


def parse_cpus(text: str) -> int:
    """Parse a decimal such as `1.5` into billionths of a CPU (NanoCPUs)."""
    from decimal import Decimal, InvalidOperation

    try:
        nano = Decimal(text) * 1_000_000_000
    except InvalidOperation:
        raise InvalidParameter(f"failed to parse {text} as a rational number") from None
    if not nano.is_finite():
        raise InvalidParameter(f"failed to parse {text} as a rational number")
    if nano != nano.to_integral_value():
        raise InvalidParameter("value is too precise")
    return int(nano)


def parse_duration_ns(text: str) -> int:
    """Parse a Go duration such as `300ms`, `1h30m`, `-1.5s` or `0` into nanoseconds."""
    rest, sign = text, 1
    if rest[:1] in ("+", "-"):
        sign = -1 if rest[0] == "-" else 1
        rest = rest[1:]
    if rest == "0":
        return 0
    if not rest:
        raise InvalidParameter(f'time: invalid duration "{text}"')
    from decimal import Decimal

    total = Decimal(0)
    position = 0
    while position < len(rest):
        match = re.compile(_DURATION_PART).match(rest, position)
        if match is None:
            problem = "missing unit in" if re.fullmatch(r"[\d.]*\d[\d.]*", rest) else "invalid"
            raise InvalidParameter(f'time: {problem} duration "{text}"')
        total += Decimal(match.group(1)) * _UNIT_NS[match.group(2)]
        position = match.end()
    if total > _INT64_MAX:
        raise InvalidParameter(f'time: invalid duration "{text}"')
    return sign * int(total)


def _significant(value: float, digits: int) -> str:
    """Format a number like Go's %.{digits}g, for the magnitudes that tables print."""
    return f"{value:.{digits}g}"


def format_size(count: float, *, digits: int = 4) -> str:
    """Format bytes in decimal units with `digits` significant digits: 4.26MB (HumanSize)."""
    units = ("B", "kB", "MB", "GB", "TB", "PB", "EB", "ZB", "YB")
    index = 0
    while count >= 1000 and index < len(units) - 1:
        count /= 1000
        index += 1
    return _significant(count, digits) + units[index]


def format_binary_size(count: float) -> str:
    """Format bytes in binary units with four significant digits: 1.944MiB (Docker's BytesSize)."""
    units = ("B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB", "ZiB", "YiB")
    index = 0
    while count >= 1024 and index < len(units) - 1:
        count /= 1024
        index += 1
    return _significant(count, 4) + units[index]


def format_age(seconds: float) -> str:
    """Format a duration as `docker ps` does: `About a minute`, `3 hours`."""
    whole_seconds = int(seconds)
    minutes = int(seconds / 60)
    hours = round(seconds / 3600)
    steps: tuple[tuple[bool, str], ...] = (
        (whole_seconds < 1, "Less than a second"),
        (whole_seconds == 1, "1 second"),
        (whole_seconds < 60, f"{whole_seconds} seconds"),
        (minutes == 1, "About a minute"),
        (minutes < 60, f"{minutes} minutes"),
        (hours == 1, "About an hour"),
        (hours < 48, f"{hours} hours"),
        (hours < 24 * 7 * 2, f"{hours // 24} days"),
        (hours < 24 * 30 * 2, f"{hours // 24 // 7} weeks"),
        (hours < 24 * 365 * 2, f"{hours // 24 // 30} months"),
    )
    for applies, text in steps:
        if applies:
            return text
    return f"{hours // 24 // 365} years"


def format_duration(nanoseconds: int) -> str:
    """Format a duration like Go's Duration.String: `1h30m0s`, `1.5s`, `250ms`, `0s`."""
    if nanoseconds == 0:
        return "0s"
    sign, rest = ("-", -nanoseconds) if nanoseconds < 0 else ("", nanoseconds)
    if rest < 1_000_000_000:
        for unit, size in (("ms", 1_000_000), ("µs", 1_000), ("ns", 1)):
            if rest >= size:
                return sign + f"{rest / size:.6f}".rstrip("0").rstrip(".") + unit
    seconds_total, fraction = divmod(rest, 1_000_000_000)
    minutes_total, seconds = divmod(seconds_total, 60)
    hours, minutes = divmod(minutes_total, 60)
    tail = str(seconds)
    if fraction:
        tail += "." + f"{fraction:09d}".rstrip("0")
    if hours:
        return f"{sign}{hours}h{minutes}m{tail}s"
    if minutes:
        return f"{sign}{minutes}m{tail}s"
    return f"{sign}{tail}s"


def time_before_ns(text: str, now_ns: int) -> int:
    """Return the time that lies a duration before now, for a filter that also takes times."""
    try:
        return now_ns - parse_duration_ns(text)
    except InvalidParameter:
        raise InvalidParameter(
            f'failed to parse value as time or duration: "{text}"',
            hint="give a duration such as 24h, a date such as 2026-01-31, or Unix seconds",
        ) from None

"""Parsing of tar header fields: text, octal and base-256 numbers, pax records and times."""

from __future__ import annotations

from typing import Final

from labkit.base.errors import InvalidParameter

_MAX_INT: Final = (1 << 63) - 1


def corrupt_archive_error(reason: str) -> InvalidParameter:
    return InvalidParameter(f"cannot read the layer archive: {reason}")


def text_field(field: bytes) -> str:
    return field.split(b"\0", 1)[0].decode("utf-8", "surrogateescape")


def number_field(field: bytes, what: str) -> int:
    """Parse an octal number, or GNU's base-256 form if the first bit is set."""
    if field[:1] >= b"\x80":
        value = int.from_bytes(bytes([field[0] & 0x7F]) + field[1:], "big")
        # The remaining bits are in two's complement, so the next one is the sign.
        if field[0] & 0x40:
            value -= 1 << (8 * len(field) - 1)
        return value
    digits = field.strip(b" \0")
    if not digits:
        return 0
    digits = digits.split(b"\0", 1)[0].rstrip(b" ")
    if not digits.isdigit():  # int() would take signs, blanks and underscores as well
        raise corrupt_archive_error(f"{what} is not a number")
    try:
        return int(digits, 8)
    except ValueError:
        raise corrupt_archive_error(f"{what} is not a number") from None


def checked_size(value: int, what: str) -> int:
    if not 0 <= value <= _MAX_INT:
        raise corrupt_archive_error(f"{what} is {value}")
    return value


def decimal(text: str, what: str) -> int:
    if not text.isascii() or not text.isdecimal() or len(text) > 19:
        raise corrupt_archive_error(f"{what} is not a number")
    return checked_size(int(text), what)


def pax_time_ns(text: str) -> int:
    """Parse a pax time such as `1700000000.25` or `-1.5` into exact nanoseconds."""
    sign = -1 if text.startswith("-") else 1
    seconds, _, fraction = text.lstrip("-").partition(".")
    if not (seconds or fraction) or not (seconds + fraction).isascii():
        raise corrupt_archive_error("a time is not a number")
    if not (seconds + fraction).isdecimal() or len(seconds) > 20:
        raise corrupt_archive_error("a time is not a number")
    return sign * (int(seconds or "0") * 1_000_000_000 + int((fraction + "0" * 9)[:9]))


def parse_pax(data: bytes) -> dict[str, bytes]:
    """Parse the `LENGTH KEY=VALUE` lines of a pax extended header; later records win."""
    records: dict[str, bytes] = {}
    position = 0
    while position < len(data):
        space = data.find(b" ", position, position + 20)
        digits = data[position:space] if space > 0 else b""
        if not digits.isdigit():
            raise corrupt_archive_error("a pax record has no length")
        end = position + int(digits)
        record = data[space + 1 : end]
        if end > len(data) or end <= space or record[-1:] != b"\n":
            raise corrupt_archive_error("a pax record has the wrong length")
        key, equals, value = record[:-1].partition(b"=")
        if not equals or not key:
            raise corrupt_archive_error("a pax record has no key")
        records[key.decode("utf-8", "surrogateescape")] = value
        position = end
    return records

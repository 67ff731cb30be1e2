"""`docker logs`: a container's output."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.base.errors import CommandError, InvalidParameter

if TYPE_CHECKING:
    from labkit.client import StreamResponse
    from labkit.commands.grammar.tree import Call
    from labkit.commands.surface import Surface


_JOINED_BYTES = 1 << 16
_TIME_FORMATS = (
    "%Y-%m-%dT%H:%M:%S",
    "%Y-%m-%dT%H:%M",
    "%Y-%m-%dT%H",
    "%Y-%m-%d",
)


def timestamp(text: str, *, flag: str = "") -> str | None:
    """Convert a time to the API's format: seconds since the epoch, with an optional fraction.

    Accepts `10m` (that long ago), RFC 3339, dates, and numbers; raises CommandError.
    """
    if not text:
        return None
    try:
        ago_ns = parse_duration_ns(text)
    except InvalidParameter:
        pass
    else:
        return str((time.time_ns() - ago_ns) // 1_000_000_000)
    if re.fullmatch(r"\d+(?:\.\d{1,9})?", text):
        return text
    parsed = _parse_datetime(text)
    if parsed is None:
        prefix = f'invalid value for "{flag}": ' if flag else ""
        raise CommandError(f'{prefix}failed to parse value as time or duration: "{text}"')
    return f"{int(parsed.timestamp())}.{_fraction(text):0<9}"


def _fraction(text: str) -> str:
    match = re.search(r":\d\d\.(\d{1,9})", text)
    return match.group(1) if match else ""


def _parse_datetime(text: str) -> datetime | None:
    body, zone = text, ""
    match = re.search(r"(Z|[+-]\d\d:\d\d)\Z", text)
    if match and "T" in text:
        body, zone = text[: match.start()], match.group(1).replace("Z", "+00:00")
    body = re.sub(r"\.\d{1,9}\Z", "", body)
    for time_format in _TIME_FORMATS:
        try:
            parsed = datetime.strptime(body, time_format)  # noqa: DTZ007 - the zone follows
        except ValueError:
            continue
        if zone:
            return datetime.fromisoformat(parsed.isoformat() + zone)
        return parsed.astimezone()
    return None


def logs(call: Call) -> None:
    """Show a container's log, and keep streaming it with --follow."""
    flags = call.flags
    container = call.client.request("GET", f"/containers/{call.args[0]}/json").json()
    query = {
        "stdout": True,
        "stderr": True,
        "follow": flags["follow"],
        "timestamps": flags["timestamps"],
        "details": flags["details"],
        "since": timestamp(flags["since"], flag="since"),
        "until": timestamp(flags["until"], flag="until"),
        "tail": flags["tail"],
    }
    with call.client.open("GET", f"/containers/{container['Id']}/logs", query=query) as response:
        write_lines(response, call.surface, tty=bool((container.get("Config") or {}).get("Tty")))


def joined(frames: Iterable[tuple[int, bytes]]) -> Iterator[tuple[int, bytes]]:
    """Join the consecutive frames of each channel, in a log that is not followed.

    A frame is one line, and a write to a terminal or a cell costs more than reading many.
    """
    for channel, group in groupby(frames, key=itemgetter(0)):
        buffer = bytearray()
        for _, data in group:
            buffer += data
            if len(buffer) >= _JOINED_BYTES:
                yield channel, bytes(buffer)
                buffer.clear()
        if buffer:
            yield channel, bytes(buffer)


def write_lines(
    answer: StreamResponse,
    surface: Surface,
    *,
    tty: bool,
    shown: Callable[[bytes], bytes] = lambda line: line,
) -> None:
    """Copy a log to the surface's stdout and stderr. Raises CommandError for an error frame."""
    if tty:
        for data in answer.chunks():
            surface.out_bytes(data)
        return
    for channel, data in answer.frames():
        if channel == 3:
            raise CommandError(f"error from daemon in stream: {data.decode(errors='replace')}")
        (surface.err_bytes if channel == 2 else surface.out_bytes)(shown(data))

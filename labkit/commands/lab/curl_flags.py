"""curl's flags -X, -d and -H, as the fields of a load run's request."""

from __future__ import annotations

import codecs
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode, describe_bom
from labkit.base.output.sanitize import for_terminal
from labkit.load.options import LoadBody
from labkit.load.request import BODY_MAX, header_lines

if TYPE_CHECKING:
    from labkit.commands.grammar.flags import Flags
    from labkit.commands.surface import Surface


def request_fields(flags: Flags, surface: Surface) -> LoadBody:
    """Return `method`, `data` and `headers`, as far as they were given. Raises InvalidParameter."""
    fields = LoadBody(method=flags["request"]) if flags.given("request") else LoadBody()
    parts: list[str] = []
    headers: list[str] = []
    for value in flags["data"]:
        if value.startswith("@"):
            parts.append(_body_in(value[1:], surface))
        else:
            parts.append(value)
    for value in flags["header"]:
        is_file = value.startswith("@")
        text = decode(_read("-H", value[1:], surface), value[1:]) if is_file else value
        headers += header_lines(text) if is_file else filter(None, [text])
    if parts:
        fields["data"] = "&".join(parts)
    return {**fields, "headers": headers} if headers else fields


def _body_in(name: str, surface: Surface) -> str:
    """Return a file without its line ends, as curl does. Other bytes than UTF-8 are kept."""
    data = _read("-d", name, surface)
    has_mark = data.startswith((codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    if has_mark:  # curl would send it as it is, and no server or {{id}} would work
        surface.err(f"{for_terminal(name)} is in {describe_bom(data)}: sending it as plain UTF-8\n")
    text = decode(data, name) if has_mark else data.decode(errors="surrogateescape")
    return text.replace("\r", "").replace("\n", "")


def _read(flag: str, name: str, surface: Surface) -> bytes:
    """Return a file's bytes, or for `-` those of stdin."""
    if name == "-" and surface.stdin is None:
        raise InvalidParameter(f"{flag} @-: there is no standard input here", hint=f"{flag} @FILE")
    try:
        if name == "-" and surface.stdin is not None:
            data = surface.stdin.read(BODY_MAX + 1)
        else:
            with Path(name).expanduser().open("rb") as file:
                data = file.read(BODY_MAX + 1)
    except OSError as error:
        raise InvalidParameter(
            f"{flag}: cannot read {name}: {error.strerror}", hint="after @ comes a file's name"
        ) from None
    if len(data) > BODY_MAX:
        raise InvalidParameter(f"{flag}: {name} is larger than 1 MiB", hint="use a smaller file")
    return data

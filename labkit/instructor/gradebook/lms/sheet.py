"""A CSV file whose cells can be replaced while all other text stays as it is.

The csv module cannot do that: it forgets which fields were quoted.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode_exactly

_MAX_BYTES = 16 << 20


@dataclass(frozen=True, slots=True)
class Field:
    """A cell's text without quotes and outer spaces, and its span in the file's text."""

    value: str
    start: int
    end: int


@dataclass(frozen=True)
class Sheet:
    """A CSV file. `rows` omits the rows that have no text."""

    text: str
    encoding: str
    delimiter: str
    rows: tuple[tuple[Field, ...], ...]

    def with_values(self, values: Mapping[Field, str]) -> bytes:
        """Return the file with numbers in the given cells, quoted if the old values were."""
        pieces, position = [], 0
        for field in sorted(values, key=lambda field: field.start):
            value = values[field]
            is_quoted = self.text.startswith('"', field.start) or self.delimiter in value
            pieces += [self.text[position : field.start], f'"{value}"' if is_quoted else value]
            position = field.end
        return "".join([*pieces, self.text[position:]]).encode(self.encoding)


def parse_sheets(data: bytes, name: str) -> Iterator[Sheet]:
    """Yield the file as read with each common delimiter. Raises InvalidParameter."""
    if data.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
        raise InvalidParameter(
            f"cannot read {name}: it is a workbook or a zip file, not CSV",
            hint="use the CSV file that the platform exports, or save it as CSV UTF-8",
        )
    if len(data) > _MAX_BYTES:
        raise InvalidParameter(f"cannot read {name}: it is larger than {_MAX_BYTES >> 20} MiB")
    try:
        text = decode_exactly(data, name)
    except InvalidParameter as error:
        hint = "save it as UTF-8; in Excel: File > Save As > CSV UTF-8"
        raise InvalidParameter(error.message, hint=hint) from None
    for delimiter in (",", *filter(text.__contains__, ";\t|")):
        yield Sheet(text, json.detect_encoding(data), delimiter, tuple(_rows(text, delimiter)))


def _rows(text: str, delimiter: str) -> Iterator[tuple[Field, ...]]:
    mark = re.escape(delimiter)
    pattern = re.compile(rf'( *"((?:[^"]++|"")*+)" *|[^{mark}\r\n]*)({mark}|\r\n|\r|\n|\Z)')
    row: list[Field] = []
    for match in pattern.finditer(text):
        value = match[1] if match[2] is None else match[2].replace('""', '"')
        row.append(Field(value.strip(), *match.span(1)))
        if match[3] != delimiter:
            if any(field.value for field in row):
                yield tuple(row)
            row = []

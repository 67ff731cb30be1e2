"""Export of a table as an .xlsx file.

Unlike CSV, it preserves non-ASCII names and numbers, and no text becomes a formula, regardless of
the reader's locale.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterable, Sequence
from datetime import datetime

_CELL_CHARACTERS = 32_767
_SHEET_NAME_CHARACTERS = 31
_WIDEST = 60
_NO_XML = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
_NOT_IN_NAMES = re.compile(r"[\[\]:*?/\\]")
_NO_DAY = datetime(1980, 1, 1)  # noqa: DTZ001 - the library takes no other


def spreadsheet(
    name: str, columns: Sequence[str], rows: Iterable[Sequence[str | float | None]]
) -> bytes:
    """Return the table as .xlsx content. The output is deterministic."""
    from xlsxwriter import Workbook

    table: list[Sequence[str | float | None]] = [columns, *rows]
    file = io.BytesIO()
    with Workbook(file, {"in_memory": True}) as book:
        book.set_properties({"created": _NO_DAY})
        sheet = book.add_worksheet(_sheet_name(name))
        bold = book.add_format({"bold": True})
        for at, row in enumerate(table):
            for column, value in enumerate(row):
                if isinstance(value, str):
                    text = _NO_XML.sub("�", value[:_CELL_CHARACTERS])
                    sheet.write_string(at, column, text, None if at else bold)
                elif value is not None:
                    sheet.write_number(at, column, value)
        for column in range(len(columns)):
            longest = max(len(str(row[column])) for row in table if column < len(row))
            sheet.set_column(column, column, min(longest + 2, _WIDEST))
        sheet.freeze_panes(1, 0)
        sheet.autofilter(0, 0, len(table) - 1, len(columns) - 1)
    return file.getvalue()


def _sheet_name(name: str) -> str:
    """Return a worksheet name without the characters that formulas reserve."""
    plain = _NOT_IN_NAMES.sub(" ", _NO_XML.sub(" ", name))[:_SHEET_NAME_CHARACTERS].strip("' ")
    return plain or "grades"

"""The values that an assigned magic returns: table rows or output lines."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from labkit.commands.surface import Table
from labkit.jupyter.magics.numbers import numbers_of
from labkit.jupyter.magics.tables import table_html

if TYPE_CHECKING:
    from matplotlib.axes import Axes


_IDENTITY = ("ID", "Id", "CONTAINER ID", "IMAGE ID", "Name", "Names", "NAME", "NAMES")


class Row(dict[str, Any]):
    """A row of a listing, keyed by template fields (`Names`, `Status`) and column titles.

    Sizes, times and percentages are also there as numbers, such as `size_bytes`.
    Its string form is the object's ID or name, so that `%docker rm {rows}` works.
    """

    def __str__(self) -> str:
        for key in _IDENTITY:
            if self.get(key):
                return str(self[key])
        return dict.__repr__(self)


class Rows(list[Row]):
    """The rows of a listing, displayed as the original table."""

    def __init__(self, table: Table) -> None:
        records: Iterable[Mapping[str, Any]] = table.records or [{} for _ in table.rows]
        super().__init__(
            Row({**dict(zip(table.columns, cells, strict=False)), **record})
            for cells, record in zip(table.rows, records, strict=False)
        )
        for row in self:
            row.update(numbers_of(row, table.columns))
        self.table = table

    @property
    def text(self) -> str:
        """The exact text that the Docker CLI prints."""
        return self.table.text

    def plot(self, column: str | None = None, *, ax: Axes | None = None) -> Axes:
        """Draw the rows with matplotlib and return the Axes.

        `%lab measure` ("cpu" or "memory") and `%lab load` are drawn over time, and `%lab elections`
        as a histogram. Other listings get a bar per row for `column`, by default the first column
        of numbers.
        """
        from labkit.jupyter.magics.charts import plot_rows

        return plot_rows(self, self.table.columns, column, ax)

    def __repr__(self) -> str:
        return self.table.text.rstrip("\n")

    def _repr_html_(self) -> str:
        return table_html(self.table)


class Lines(list[str]):
    """Output lines without newlines; `text` is the full output and `exit_code` the exit status."""

    def __init__(self, text: str, *, stderr: str = "", exit_code: int = 0) -> None:
        super().__init__(text.splitlines())
        self.text = text
        self.stderr = stderr
        self.exit_code = exit_code

    def __str__(self) -> str:
        return self.text.rstrip("\n")

    def __repr__(self) -> str:
        return self.text.rstrip("\n")

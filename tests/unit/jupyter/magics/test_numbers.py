"""The numbers beside the texts of a listing."""

import pytest

from labkit.commands.surface import Table
from labkit.jupyter.magics.results import Rows


@pytest.mark.parametrize(
    ("column", "text", "numbers"),
    [
        ("SIZE", "4.26MB", {"size_bytes": 4_260_000}),
        ("SIZE", "1e+03kB", {"size_bytes": 1_000_000}),
        ("SIZE", "12B (virtual 4MB)", {"size_bytes": 12}),
        ("SIZE", "N/A", {"size_bytes": None}),
        ("RECLAIMABLE", "2kB (50%)", {"reclaimable_bytes": 2000, "reclaimable_percent": 50}),
        ("MEM USAGE / LIMIT", "1.5KiB / 1GiB", {"memory_bytes": 1536, "memory_limit_bytes": 2**30}),
        ("CPU %", "0.25%", {"cpu_percent": 0.25}),
        ("CPU(cores)", "5m", {"cpu_cores": 0.005}),
        ("AGE", "5m3s", {"age_seconds": 303}),
        ("AGE", "<unknown>", {"age_seconds": None}),
        ("CREATED", "About an hour ago", {"age_seconds": 3600}),
        ("RESTARTS", "3 (20s ago)", {"restarts_count": 3}),
        ("P99", "250 ms", {"p99_seconds": 0.25}),
        ("TIME", "00:00:00", {"time_seconds": 0}),
        ("TIME", "2:05", {"time_seconds": 125}),
        ("TIME", "1-02:03:04", {"time_seconds": 93_784}),
        ("NAME", "5m", {}),
    ],
)
def test_a_row_has_its_text_and_its_numbers(column, text, numbers):
    assert list(Rows(Table.aligned((column,), [(text,)], []))) == [{column: text, **numbers}]

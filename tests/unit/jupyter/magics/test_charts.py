"""`Rows.plot()` draws what the rows hold."""

import pytest
from matplotlib.figure import Figure

from labkit.base.errors import InvalidParameter
from labkit.commands.surface import Table
from labkit.jupyter.magics.results import Rows

pytestmark = pytest.mark.long


def plot(columns, cells, records=(), column=None):
    axes = Figure().subplots()
    assert Rows(Table.aligned(columns, cells, list(records))).plot(column, ax=axes) is axes
    axes.figure.draw_without_rendering()
    return axes


def test_layers_become_bars_in_one_unit_and_dollars_stay_text():
    cells = [
        ("123456", "RUN echo $a^ $b", "1.5MB"),
        ("654321", "COPY", "500kB"),
        ("1", "CMD", "0B"),
    ]
    axes = plot(("IMAGE ID", "CREATED BY", "SIZE"), cells)
    assert [bar.get_width() for bar in axes.patches] == [1.5, 0.5]
    assert axes.get_xlabel() == "SIZE (MB)"


def test_a_measurement_shows_its_limit():
    sample = {"Name": "web", "cpu_percent": 24, "throttled_percent": 90, "memory_bytes": 2 << 20}
    limits = {"cpu_limit_percent": 25, "memory_limit_bytes": 8 << 20}
    records = [{**sample, **limits, "seconds": second} for second in (1, 2)]
    for column, expected, title in (
        (
            None,
            [24, 25, 90],
            "web used 24 % of a CPU on average, and was throttled at its limit of 25 %",
        ),
        ("memory", [2, 8], "web used up to 2.0 MiB, 25 % of its limit"),
    ):
        axes = plot(("SECONDS",), [("1",), ("2",)], records, column)
        assert [line.get_ydata()[0] for line in axes.lines] == expected
        assert axes.get_title() == title


def test_steadily_growing_memory_says_when_it_reaches_the_limit():
    def title(*used_mib):
        sample = {"Name": "leaky", "throttled_percent": 0, "memory_limit_bytes": 64 << 20}
        records = [
            {**sample, "seconds": n, "memory_bytes": mib << 20} for n, mib in enumerate(used_mib)
        ]
        return plot(("SECONDS",), [("1",)] * len(records), records, "memory").get_title()

    assert title(2, 4, 6).endswith("At this rate, it reaches the limit in 29 s")
    assert "rate" not in title(2, 8, 6)


def test_a_history_is_labelled_as_a_dockerfile_and_names_its_largest_layer():
    cells = [
        ('/bin/sh -c #(nop)  CMD ["sh"]', "0B"),
        ("/bin/sh -c apk add bash", "3MB"),
        ("RUN /bin/sh -c make # buildkit", "2MB"),
        ("/bin/sh -c #(nop) ADD file:728887a60564ed371…", "9MB"),
    ]
    axes = plot(("CREATED BY", "SIZE"), cells)
    labels = [label.get_text() for label in axes.get_yticklabels()]
    assert labels == ["RUN apk add bash", "RUN make", "base image"]
    assert axes.get_title("right") == "64 % of the image's 14 MB is one layer: base image"


def test_a_long_listing_keeps_its_largest_rows_and_says_so():
    axes = plot(("NAME", "PIDS"), [(f"web-{n}", str(n)) for n in range(50)])
    assert [bar.get_width() for bar in axes.patches] == list(range(30, 50))
    assert axes.get_xlabel() == "PIDS, the largest 20 of 50 rows"


def test_a_load_shows_failures_and_latency():
    buckets = [
        {"at": 10 + n, "answered": 5 - n, "failed": n, "slowest_ms": 3 + n} for n in range(3)
    ]
    load = {"service": "web", "started_at": 10, "answered": 12, "failed": 3, "buckets": buckets}
    axes = plot(("SERVICE",), [("web",)], [load])
    assert axes.get_title() == "web: 3 of 15 requests failed"
    assert list(axes.figure.axes[1].lines[0].get_ydata()) == [3, 4, 5]
    assert [bar.get_height() for bar in axes.patches] == [5, 4, 3, 0, 1, 2]


def test_a_column_without_numbers_is_refused_with_the_alternatives():
    with pytest.raises(InvalidParameter, match="cannot plot status") as refusal:
        plot(("NAME", "STATUS", "PIDS"), [("web", "Up", "3")], column="status")
    assert refusal.value.hint == "columns of numbers: PIDS"

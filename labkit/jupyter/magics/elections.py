"""`%lab elections` in a notebook: a table, or a histogram that ipywidgets sliders control."""

from __future__ import annotations

import io
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.lab.elections import TABLE, measure_elections
from labkit.jupyter.magics.results import Rows

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface, Table


def run(args: list[str], client: LabClient, surface: Surface) -> int:
    """Run `%lab elections`. Without a browser, `--sliders` shows the table. Raises LabkitError."""
    from labkit.views.common.display import has_frontend

    line = parse_command_line("%lab elections", TABLE, args, surface)
    if line is None:
        return 0
    flags, timeouts = line
    if flags["sliders"] and len(timeouts) > 1:
        raise InvalidParameter("%lab elections --sliders takes one timeout")
    table = measure_elections(
        client, timeouts or [150], servers=flags["servers"], latency_ms=flags["latency"],
        runs=flags["runs"],
    )  # fmt: skip
    if flags["sliders"] and has_frontend():
        from IPython.display import display

        display(election_sliders(client, table))
    else:
        surface.table(table)
    return 0


def election_sliders(client: LabClient, first: Table) -> Any:
    """Return a widget that shows the measurement `first`, and repeats it when a slider moves."""
    import ipywidgets
    from matplotlib import pyplot

    settings = first.records[0]
    sliders = {
        name: ipywidgets.IntSlider(
            settings[name], min=min(low, settings[name]), max=max(high, settings[name]),
            description=label, continuous_update=False, style={"description_width": "initial"},
        )
        for name, label, low, high in (
            ("timeout_ms", "Timeout (ms)", 20, 500),
            ("latency_ms", "Latency (ms)", 1, 50),
            ("servers", "Servers", 3, 9),
        )
    }  # fmt: skip
    chart = ipywidgets.Image(format="png", layout={"max_width": "800px"})
    status = ipywidgets.Label()

    def show(table: Table) -> None:
        figure: Any = Rows(table).plot().figure
        png = io.BytesIO()
        figure.savefig(png, format="png", dpi=130)
        pyplot.close(figure)  # otherwise the next cell would display it
        chart.value = png.getvalue()
        _, count, median, slowest, split = table.rows[0]
        status.value = f"{count} elections: median {median}, slowest {slowest}, {split} split votes"

    def measure(_: object) -> None:
        values = {name: slider.value for name, slider in sliders.items()}
        status.value = "Simulating…"
        try:
            timeouts = [values.pop("timeout_ms")]
            show(measure_elections(client, timeouts, runs=settings["runs"], **values))
        except (LabkitError, OSError) as error:
            status.value = f"{error}. The chart shows the previous settings."

    for slider in sliders.values():
        slider.observe(measure, "value")
    show(first)
    controls = ipywidgets.HBox(list(sliders.values()), layout={"flex_flow": "row wrap"})
    return ipywidgets.VBox([controls, status, chart])

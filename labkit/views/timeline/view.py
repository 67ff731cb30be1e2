"""The timeline's widget, which needs no kernel once it is shown."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.types import JsonDict
from labkit.records.help_policy import HelpPolicy
from labkit.views.common.base import View, view_module
from labkit.views.source.panel import panel_listings
from labkit.views.timeline.picture import describe, draw, explain_step, format_span

_NARROWER = {540: 380, 690: 580, 860: 760}
"""The width of the drawing for a pane of fewer than so many pixels."""


class TimelineView(View):
    """A static widget that shows a finished measurement. common/drawing.py describes its state."""

    _esm = view_module("drawing.js")

    def __init__(self, measurement: Mapping[str, Any], policy: HelpPolicy, **kwargs: Any) -> None:
        steps = measurement["steps"]
        choices = {
            str(number): {"say": explain_step(step), "code": step["code"]}
            for number, step in enumerate(steps)
        }
        state = {
            **measurement,
            "name": "Timeline",
            # JupyterLab saves a "… view" as it looks, which would lose the steps out of sight.
            "label": f"Timeline of {measurement['title']}",
            "variants": [
                _scale(measurement, "the start", measurement["focus_us"]),
                _scale(measurement, "whole command", (0, measurement["total_us"])),
            ],
            "text": describe(measurement),
            "choices": choices,
            "selected": "0",
            "error": "",
        }
        names = [name for step in steps for _, group in step["code"] for name in group]
        super().__init__(state=state, listings=panel_listings(names, policy), **kwargs)

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the measurement."""
        return draw(self.state), describe(self.state)


def _scale(measurement: Mapping[str, Any], name: str, span_us: tuple[float, float]) -> JsonDict:
    """Return the drawings whose bars cover `span_us`."""
    return {
        "label": f"{name}, {format_span(span_us)}",
        "svg": draw(measurement, span_us),
        "narrower": [
            [pane, draw(measurement, span_us, width)] for pane, width in _NARROWER.items()
        ],
    }

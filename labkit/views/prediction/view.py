"""The widget of a multiple-choice question."""

from __future__ import annotations

import anywidget
import traitlets

from labkit.views.common.base import view_module


class PredictionWidget(anywidget.AnyWidget):
    """A question with radio buttons; `chosen` is the answer, or empty."""

    _esm = view_module("prediction.js")

    question = traitlets.Unicode().tag(sync=True)
    choices = traitlets.List(traitlets.Unicode()).tag(sync=True)
    verdicts = traitlets.Dict(traitlets.Unicode()).tag(sync=True)
    chosen = traitlets.Unicode("").tag(sync=True)

"""Progress bars: one per layer for a pull, and one for the steps of a build."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from html import escape
from typing import Any

from labkit.base.dockerapi.quantities import format_size
from labkit.views.common.style import with_style

_DONE = ("Pull complete", "Already exists", "Pushed", "Layer already exists", "Mounted from")
# The statuses of a layer that is downloaded but not yet extracted.
_FETCHED = ("Verifying Checksum", "Download complete", "Extracting")
_STEP = re.compile(r"(?:Step |#\d+ \[(?:[\w.-]+ )? *)(\d+)/([1-9]\d*)(?: :|\])")
_LAST_STEP = re.compile(r"Successfully built|#\d+ exporting to image")
_PULLED = re.compile(r"Status: (?:Downloaded newer image|Image is up to date) for (\S+)")
_SHOWN_LAYERS = 60
# The lines of a service's progress that have a name, but no bar.
_SUMMARIES = ("overall progress", "verify")


@dataclass(slots=True)
class _Layer:
    status: str = ""
    current: int = 0
    total: int = 0
    transferred: int = 0
    counts_bytes: bool = True
    """False for a task of a service, whose bar counts its states."""

    @property
    def share(self) -> float:
        if self.status.startswith(_DONE):
            return 1.0
        return min(1.0, self.current / self.total) if self.total else 0.0

    @property
    def is_fetched(self) -> bool:
        return self.status.startswith(_FETCHED)


class LayerBars:
    """Per-layer progress built from the engine's JSON messages, as text and HTML."""

    def __init__(self) -> None:
        self._layers: dict[str, _Layer] = {}
        self._heads: list[str] = []
        self._tails: list[str] = []
        self._text: list[str] = []
        self._is_implicit = False
        """Whether another command, such as `docker run`, pulls the image that it needs."""

    @property
    def text(self) -> str:
        """Return the text that Docker's client prints without a terminal."""
        return "".join(self._text)

    @property
    def amount(self) -> str:
        """Return how far the layers are, in a few words."""
        layers = list(self._layers.values())
        if overall := self._layers.get("overall progress"):
            return overall.status
        if not layers:
            return ""
        done = sum(layer.status.startswith(_DONE) for layer in layers)
        text = f"{done} of {len(layers)} layers done"
        if transferred := sum(layer.transferred for layer in layers):
            text += f", {format_size(transferred, digits=3)} transferred"
        return text

    def feed(self, message: Mapping[str, Any]) -> None:
        """Process one progress message from the engine."""
        from labkit.commands.progress import plain_line

        self._text.append(plain_line(message))
        status, name = str(message.get("status", "")), str(message.get("id", ""))
        self._is_implicit = bool(message.get("stderr"))
        detail = message.get("progressDetail") or {}
        if name and not status.startswith("Pulling from"):
            layer = self._layers.setdefault(name, _Layer())
            layer.status = status
            layer.current = int(detail.get("current") or 0)
            layer.total = int(detail.get("total") or 0) or layer.total
            if detail.get("hidecounts"):
                layer.counts_bytes = False
            if status in ("Downloading", "Pushing"):
                layer.transferred = layer.current
        elif status:
            line = f"{name}: {status}" if name else status
            (self._tails if self._layers else self._heads).append(line)
        elif message.get("stream"):
            self._tails.append(str(message["stream"]).rstrip("\n"))

    def html(self) -> str:
        """Return the HTML of the layers' progress bars. A finished implicit pull is folded."""
        rows = [_line(text) for text in self._heads]
        rows += [_row(name, layer) for name, layer in list(self._layers.items())[:_SHOWN_LAYERS]]
        rows += [_line(text) for text in self._tails]
        lines = self._heads + self._tails
        # A warning may follow the status, and must then stay in sight.
        pulled = _PULLED.fullmatch(lines[-1]) if lines and self._is_implicit else None
        if pulled is None:
            return with_style("".join(rows))
        is_stand_in = any(line.startswith("Stand-in:") for line in lines)
        subject = "a substitute (stand-in) for the image" if is_stand_in else "the image"
        return folded_html(f"Pulled {subject} {pulled[1]}", "".join(rows))


def folded_html(summary: str, html: str) -> str:
    """Return one line of text that unfolds to `html`."""
    style = "cursor:pointer;display:list-item"
    return with_style(
        f"<details><summary class='lk-note' style='{style}'>{escape(summary)}</summary>{html}"
        "</details>"
    )


class StepBar:
    """A build's progress, parsed from its `#5 [2/7]` or `Step 2/7 :` lines."""

    def __init__(self) -> None:
        self.step = 0
        self.steps = 0
        self.is_over = False

    def feed(self, text: str) -> bool:
        """Process more build output and return whether the bar changed."""
        match = _STEP.match(text)
        if match:
            self.step, self.steps = int(match.group(1)), int(match.group(2))
            return True
        if _LAST_STEP.match(text) and self.steps and not self.is_over:
            self.is_over = True
            return True
        return False

    def html(self) -> str:
        """Render the bar of completed steps, or nothing once the build has finished."""
        if self.is_over:
            return ""
        percent = round(100 * (self.step - 1) / self.steps)
        label = f"step {self.step} of {self.steps}"
        return with_style(
            f"<div class='lk-layer'><code>build</code><span>{label}</span>"
            f"<span class='lk-bar' role='progressbar' aria-label='build' aria-valuemin='0' "
            f"aria-valuemax='100' aria-valuenow='{percent}' aria-valuetext='{label}'>"
            f"<i style='width:{percent}%'></i></span><span></span></div>"
        )


def _line(text: str) -> str:
    return f"<div class='lk-said'>{escape(text)}</div>"


def _row(name: str, layer: _Layer) -> str:
    """Return a layer's progress row: blue while downloading, green while extracting."""
    if name in _SUMMARIES:
        return _line(f"{name}: {layer.status}")
    percent = round(100 * layer.share)
    is_over = layer.share >= 1 and not layer.is_fetched
    kind = " lk-done" if is_over else " lk-fetched" if layer.is_fetched else ""
    status = "Loaded" if is_over and layer.status == "Loading layer" else layer.status
    size = format_size(layer.total) if layer.total and layer.counts_bytes else ""
    if size and not is_over and layer.current:
        size = f"{format_size(layer.current)} / {size}"
    return (
        f"<div class='lk-layer'><code>{escape(name)}</code><span>{escape(status)}</span>"
        f"<span class='lk-bar{kind}' role='progressbar' "
        f"aria-label='layer {escape(name, quote=True)}' aria-valuemin='0' aria-valuemax='100' "
        f"aria-valuenow='{percent}' aria-valuetext='{escape(status, quote=True)}, {percent} %'>"
        f"<i style='width:{percent}%'></i></span><span>{size}</span></div>"
    )

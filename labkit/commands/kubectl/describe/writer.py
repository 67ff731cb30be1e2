"""The tab-aligned writer and the value formats of `kubectl describe`."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any

from labkit.base.kubeapi.duration import human_duration
from labkit.base.types import Json
from labkit.commands.grammar.formatting import tabulate

_WIDE = 140
_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


class PrefixWriter:
    """A buffer of indented lines whose tab-separated cells are aligned, as by Go's tabwriter."""

    def __init__(self) -> None:
        self._lines: list[str] = []

    def __str__(self) -> str:
        return tabulate(self.raw, min_width=0, padding=2)

    @property
    def raw(self) -> str:
        """The lines with their tabs unexpanded, as kubectl prints a partial description."""
        return "".join(f"{line}\n" for line in self._lines)

    def line(self, level: int, text: str) -> None:
        """Add a line, indented by two spaces per level."""
        self._lines.append("  " * level + text)

    def field(self, level: int, name: str, value: Any) -> None:
        """Add a `Name:  value` line."""
        self.line(level, f"{name}:\t{value}")

    def fields(self, level: int, pairs: Iterable[tuple[str, Any]]) -> None:
        """Add a `Name:  value` line for each pair."""
        for name, value in pairs:
            self.field(level, name, value)

    def labels(self, level: int, name: str, labels: Json | None) -> None:
        """Add a field with one `key=value` label per line."""
        self._multiline_field(
            level, name, [f"{key}={(labels or {})[key]}" for key in sorted(labels or {})]
        )

    def _multiline_field(self, level: int, name: str, values: Sequence[str]) -> None:
        for number, value in enumerate(values or ["<none>"]):
            self.line(0 if number else level, f"{'' if number else f'{name}:'}\t{value}")

    def annotations(self, annotations: Json | None, indent: str = "") -> None:
        """Add the Annotations field, omitting last-applied-configuration.

        A long value goes on the lines below its key.
        """
        visible = {key: text for key, text in (annotations or {}).items() if key != _APPLIED}
        start = f"{indent}Annotations:\t"
        for key in sorted(visible):
            text = visible[key].removesuffix("\n")
            if len(key) + len(text) + 2 > _WIDE or "\n" in text:
                self._lines.append(f"{start}{key}:")
                for line in text.split("\n"):
                    short = line if len(line) <= _WIDE - 2 else f"{line[: _WIDE - 2]}..."
                    self._lines.append(f"\t  {short}")
            else:
                self._lines.append(f"{start}{key}: {text}")
            start = "\t"
        if not visible:
            self._lines.append(f"{start}<none>")

    def tolerations(self, level: int, tolerations: Sequence[Json]) -> None:
        """Add the Tolerations field, with lines such as `key=value:effect op=Exists for 300s`."""
        ordered = sorted(tolerations, key=lambda item: str(item.get("key") or ""))
        self._multiline_field(level, "Tolerations", [_toleration(item) for item in ordered])


def _toleration(item: Json) -> str:
    text = str(item.get("key") or "")
    if item.get("value"):
        text += f"={item['value']}"
    if item.get("effect"):
        text += f":{item['effect']}"
    if item.get("operator") == "Exists" and not item.get("value"):
        text += f"{' ' if text else ''}op=Exists"
    if item.get("tolerationSeconds") is not None:
        text += f" for {item['tolerationSeconds']}s"
    return text


def format_bool(value: Any) -> str:
    """Format a value as a Go boolean: `true` or `false`."""
    return "true" if value else "false"


def format_timestamp(text: str | None) -> str:
    """Format a timestamp in local time, such as `Thu, 24 Dec 2026 07:47:04 +0000`."""
    if not text:
        return "<unset>"
    return datetime.fromisoformat(text).astimezone().strftime("%a, %d %b %Y %H:%M:%S %z")


def format_age(text: str | None) -> str:
    """Format the time since a timestamp, such as `2m5s`."""
    if not text:
        return "<unknown>"
    return human_duration(time.time() - datetime.fromisoformat(text).timestamp())


def describe_metadata(value: Json) -> PrefixWriter:
    """Start a description with an object's name, namespace, labels and annotations."""
    metadata = value["metadata"]
    text = PrefixWriter()
    text.field(0, "Name", metadata["name"])
    if metadata.get("namespace"):
        text.field(0, "Namespace", metadata["namespace"])
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    return text

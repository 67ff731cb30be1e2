"""Cell formats that several tables share: ages, truncated lists and selectors."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from labkit.base.kubeapi.duration import human_duration
from labkit.base.kubeapi.label_selector import format_label_selector
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json

NONE, UNSET, UNKNOWN = "<none>", "<unset>", "<unknown>"


class AgeCell(NamedTuple):
    """A cell whose text depends on the time at which it is read."""

    at: float
    form: str = "{}"

    def text(self, now: float) -> str:
        """Return the cell's text at the time `now`."""
        return self.form.format(human_duration(now - self.at))


def since(stamp: str | None, form: str = "{}") -> AgeCell | str:
    """Return the cell for the time since a timestamp."""
    return AgeCell(seconds_of(stamp), form) if stamp else UNKNOWN


def age(it: Json) -> AgeCell | str:
    """Return the cell for an object's age."""
    return since(it["metadata"].get("creationTimestamp"))


def labels(found: Mapping[str, str] | None) -> str:
    """Format labels as `a=b,c=d`."""
    return ",".join(f"{name}={value}" for name, value in sorted((found or {}).items())) or NONE


def selector(found: Json | None) -> str:
    """Format a LabelSelector in the syntax of `--selector`."""
    return format_label_selector(found) or NONE


def containers(template: Json | None) -> tuple[str, str]:
    """Return the container names and the images of a pod template."""
    specs = ((template or {}).get("spec") or {}).get("containers") or ()
    return (
        ",".join(str(container.get("name", "")) for container in specs),
        ",".join(str(container.get("image", "")) for container in specs),
    )


def shortened(items: Sequence[str] | Iterable[str], most: int = 3, empty: str = UNSET) -> str:
    """Join the first few items, and append how many more there are."""
    all_items = list(items)
    if not all_items:
        return empty
    text = ",".join(all_items[:most])
    return f"{text} + {len(all_items) - most} more..." if len(all_items) > most else text


def name_of(it: Json) -> str:
    """Return an object's name."""
    return str(it["metadata"]["name"])


def spec_of(it: Json) -> Json:
    """Return an object's spec, or an empty mapping."""
    return it.get("spec") or {}


def status_of(it: Json) -> Json:
    """Return an object's status, or an empty mapping."""
    return it.get("status") or {}


def marked_default(it: Json, annotation: str) -> str:
    """Return a class's name, followed by "(default)" if the annotation marks it as the default."""
    annotations = annotations_of(it)
    return f"{name_of(it)} (default)" if annotations.get(annotation) == "true" else name_of(it)

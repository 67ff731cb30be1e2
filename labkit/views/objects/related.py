"""The objects related to a workload: Services, volume claims and configuration.

They are drawn below the workload's graph, and broken references are marked.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.objects.state import Moment, kind_of, name_of

__all__ = ["RelatedObject", "draw_related", "links_of"]


_X, _WIDTH, _HEIGHT, _GAP = 232, 196, 40, 8
_TO_X, _TO_WIDTH = 470, 456
_CHIP, _CHIPS_MAX = 76, 5
_COLOURS = {"ready": OKABE_ITO["green"], "waiting": OKABE_ITO["yellow"]}


class RelatedObject(NamedTuple):
    """A related object and what it resolves to."""

    key: str
    uid: str
    said: str
    """A description of the target, or of the problem."""
    is_missing: bool = False
    pods: Sequence[tuple[str, str]] = ()
    """Endpoints, each with `ready` or `waiting`."""

    @property
    def kind(self) -> str:
        """The object's Kubernetes kind."""
        return kind_of({"key": self.key})


def links_of(moment: Moment) -> Iterator[RelatedObject]:
    """Yield the related objects: Services first, then those that the pods use."""
    # Skip scaled-down ReplicaSets, whose references are no longer needed.
    family = [obj["facts"] for obj in moment.objects.values()
              if not obj["owner"] or obj["facts"].get("wanted", 1)]  # fmt: skip
    labels = [facts.get("labels") or {} for facts in family]
    for key, obj in sorted(moment.around.items()):
        if key.startswith("services/"):
            yield from _service(obj, labels, moment.around)
    uses: dict[str, bool] = {}
    for facts in family:
        for key, is_needed in (facts.get("uses") or {}).items():
            uses[key] = uses.get(key, False) or is_needed
    for key, is_needed in sorted(uses.items()):
        related = moment.around.get(key)
        if related is None:
            problem = "does not exist: the pods wait for it" if is_needed else "does not exist"
            yield RelatedObject(key, key, problem, is_needed)
        elif "phase" in related["facts"]:
            yield _claim(related)
        else:
            keys = related["facts"]["keys"]
            yield RelatedObject(key, related["uid"], f"{keys} key{'' if keys == 1 else 's'}")


def _service(
    service: JsonDict, labels: Sequence[Mapping[str, str]], related: Mapping[str, JsonDict]
) -> Iterator[RelatedObject]:
    selector = service["facts"]["selector"]
    endpoints = related.get(f"endpoints/{service['key'].partition('/')[2]}")
    addresses = endpoints["facts"] if endpoints is not None else {"ready": (), "waiting": ()}
    pods = [
        (name, readiness) for readiness in ("ready", "waiting") for name in addresses[readiness]
    ]
    is_ours = any(selector.items() <= pod_labels.items() for pod_labels in labels)
    if not is_ours and pods:
        return  # it belongs to another workload
    selector_text = ",".join(f"{key}={value}" for key, value in selector.items())
    if not is_ours:
        yield RelatedObject(
            service["key"], service["uid"], f"no pod has {selector_text}", is_missing=True
        )
    elif not addresses["ready"]:
        problem = "none of its pods is ready" if pods else f"no pod with {selector_text} runs yet"
        yield RelatedObject(service["key"], service["uid"], problem, True, pods)
    else:
        yield RelatedObject(
            service["key"], service["uid"], f"{len(addresses['ready'])} ready", False, pods
        )


def _claim(claim: JsonDict) -> RelatedObject:
    facts = claim["facts"]
    if facts["phase"] == "Bound":
        details = (f"volume {facts['volume']}", facts["size"], facts["class"])
        return RelatedObject(
            claim["key"], claim["uid"], " · ".join(detail for detail in details if detail)
        )
    why = "has lost its volume" if facts["phase"] == "Lost" else "waits for a volume"
    kind = f" of class {facts['class']}" if facts["class"] and facts["phase"] != "Lost" else ""
    return RelatedObject(claim["key"], claim["uid"], why + kind, is_missing=True)


# -- drawing ---------------------------------------------------------------------------------------


def draw_related(
    links: Sequence[RelatedObject],
    y: float,
    things: list[Placed],
    pool: ShapePool,
    sizes: dict[int, tuple[float, float]],
) -> float:
    """Draw the related objects starting at `y` and return the next y position."""
    head = ""
    for link in links:
        heading = "found by" if link.kind == "Service" else "its pods use"
        if heading != head:
            head = heading
            title = Shapes()
            title.text(0, 0, heading, size=12, classes="s", anchor="end")
            things.append(Placed(heading, pool.add(title), _X - 14, y + 24))
        shape_index = pool.add(_box(link))
        sizes[shape_index] = _WIDTH, _HEIGHT
        things.append(Placed(link.uid, shape_index, _X, y))
        things.append(Placed(f"{link.uid} to", pool.add(_end(link)), _X + _WIDTH, y))
        y += _HEIGHT + _GAP
    return y


def _box(link: RelatedObject) -> Shapes:
    box = Shapes()
    is_absent = link.is_missing and link.uid == link.key
    stroke = OKABE_ITO["vermillion"] if is_absent else "var(--soft)"
    box.rect(0, 0, _WIDTH, _HEIGHT, fill="var(--panel)", stroke=stroke, radius=9,
             dash="5 4" if is_absent else "")  # fmt: skip
    box.text(10, 15, link.kind, size=11, classes="s")
    name = fit_name(name_of({"key": link.key}), _WIDTH - 18, 12.5)
    box.text(10, 32, name, size=12.5, classes="m b")
    return box


def _end(link: RelatedObject) -> Shapes:
    """Draw the line from an object's box, and its target."""
    shapes, length, middle = Shapes(), _TO_X - _X - _WIDTH, _HEIGHT / 2
    colour = OKABE_ITO["vermillion"] if link.is_missing else "var(--soft)"
    dash = ' stroke-dasharray="6 5"' if link.is_missing else ""
    shapes.raw(f'<path d="M0,{middle:g} H{length - 6}" stroke="{colour}" '
              f'stroke-width="{2.2 if link.is_missing else 1.4}"{dash} fill="none"/>')  # fmt: skip
    x = float(length)
    for name, readiness in link.pods[:_CHIPS_MAX]:
        shapes.rect(x, 10, _CHIP - 6, 20, fill="var(--panel)", radius=5)
        shapes.raw(f'<circle cx="{x + 9:g}" cy="20" r="3.5" fill="{_COLOURS[readiness]}"/>')
        short = name if len(name) <= 7 else f"…{name[-5:]}"
        shapes.text(x + 17, 24, short, size=11, classes="m")
        x += _CHIP
    more = len(link.pods) - _CHIPS_MAX
    label = f"✗ {link.said}" if link.is_missing else link.said
    if more > 0:
        label = f"and {more} more · {label}"
    text_width = _TO_WIDTH - (x - length)
    shapes.text(
        x + 2, 24, fit(label, text_width, 12), size=12, classes="b" if link.is_missing else "s"
    )
    return shapes

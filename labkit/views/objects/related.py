"""The objects related to a workload: Services, volume claims and configuration.

They are drawn below the workload's graph, and broken references are marked.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from html import escape
from typing import NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common import diagram
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.objects.records import kind_of, name_of
from labkit.views.objects.state import Moment

_EDGE, _WIDTH, _HEIGHT, _GAP, _CHIP = 5, 156, 36, 8, 72
_CHIP_H, _ARROW_W = 22, 28


class RelatedObject(NamedTuple):
    """A related object and what it resolves to."""

    key: str
    uid: str
    said: str
    """A description of the target, or of the problem."""
    is_missing: bool = False
    pods: Sequence[tuple[str, str]] = ()
    """Endpoints, each with `ready` or `waiting`."""
    endpoints: str = ""
    """The UID of the object that lists them."""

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
    listing = endpoints["uid"] if endpoints is not None else ""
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
        yield RelatedObject(service["key"], service["uid"], problem, True, pods, listing)
    else:
        count = f"{len(addresses['ready'])} ready"
        count += f", {len(addresses['waiting'])} not ready" if addresses["waiting"] else ""
        yield RelatedObject(service["key"], service["uid"], count, False, pods, listing)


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


def place_related(
    links: Sequence[RelatedObject], y: float, things: list[Placed], pool: ShapePool, width: float
) -> float:
    """Draw the related objects starting at `y` and return the next y position."""
    for link in links:
        things.append(Placed(link.uid, pool.add(_box(link)), _EDGE, y))
        target, height = _target(link, width - _WIDTH - 2 * _EDGE)
        things.append(
            Placed(link.endpoints or f"{link.uid} to", pool.add(target), _EDGE + _WIDTH, y)
        )
        y += height + _GAP
    return y


def _box(link: RelatedObject) -> Shapes:
    box = Shapes()
    is_absent = link.is_missing and link.uid == link.key
    colour = diagram.BAD if is_absent else diagram.PLAIN
    diagram.box(box, 0, 0, _WIDTH, _HEIGHT, colour, dashed=is_absent, tint=0.1)
    box.text(7, 15, link.kind, classes="s")
    box.text(7, 30, fit_name(name_of({"key": link.key}), _WIDTH - 12), classes="b")
    return box


def _target(link: RelatedObject, width: float) -> tuple[Shapes, float]:
    """Draw the line from an object's box, and what it leads to. Return their height too."""
    shapes, room = Shapes(), width - _ARROW_W
    colour = diagram.BAD if link.is_missing else "var(--soft)"
    diagram.arrow(shapes, (2, _HEIGHT / 2), (_ARROW_W - 4, _HEIGHT / 2), colour=colour)
    label = f"✗ {link.said}" if link.is_missing else link.said
    if link.pods:
        label = f"endpoints: {label}"
    classes = "b" if link.is_missing else "s"
    shapes.text(_ARROW_W, 12 if link.pods else 22, fit(label, room), classes=classes)
    across, row = max(1, int(room // _CHIP)), 0
    for number, (name, readiness) in enumerate(link.pods):
        row, column = divmod(number, across)
        x, y, is_ready = _ARROW_W + column * _CHIP, 17 + row * _CHIP_H, readiness == "ready"
        colour = diagram.WORK if is_ready else diagram.PLAIN
        shapes.raw(f"<g><title>{escape(name)} is {'ready' if is_ready else 'not ready'}</title>")
        diagram.box(shapes, x, y, _CHIP - 5, 19, colour, dashed=not is_ready)
        ending = name if len(name) <= 6 else name[-5:]
        shapes.text(x + 6, y + 14, f"{'✓' if is_ready else '✕'} {ending}")
        shapes.raw("</g>")
    return shapes, _HEIGHT + row * _CHIP_H

"""Lookup of Swarm objects by ID, name or ID prefix, and list filters."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from labkit.base.errors import InvalidParameter
from labkit.base.types import Json
from labkit.cluster.control import Object, View
from labkit.cluster.swarm.errors import missing
from labkit.cluster.swarm.objects import EMPTY, Node
from labkit.host.engine.model.filters import Filters, check_names, matches_labels

FilterPredicate = Callable[[Sequence[str], Object], bool]
"""A predicate for whether an object matches the values of one filter."""


def name_of(found: Object) -> str:
    """Return an object's name, or a node's hostname."""
    value = found.value
    return str(value.hostname if isinstance(value, Node) else value.spec.get("Name", ""))


def find(view: View, kind: str, reference: str) -> Object:
    """Return the referenced object. Raises NotFound, or InvalidParameter if it is ambiguous."""
    exact = view.get(f"{kind}/{reference}")
    if exact is not None:
        return exact
    singular = kind.removesuffix("s")
    matches = [obj for obj in view.every(kind) if kind != "tasks" and name_of(obj) == reference]
    matches = matches or [obj for obj in view.every(kind, f"{kind}/{reference}") if reference]
    if not matches:
        raise missing(singular, reference)
    if len(matches) > 1:
        raise InvalidParameter(
            f"{singular} {reference} is ambiguous ({len(matches)} matches found)"
        )
    return matches[0]


def label_filter(values: Sequence[str], found: Object) -> bool:
    """Match `label=KEY[=VALUE]` against an object's spec labels."""
    labels: Json = found.value.spec.get("Labels") or EMPTY
    return matches_labels(values, {key: str(value or "") for key, value in labels.items()})


def _id_filter(values: Sequence[str], obj: Object) -> bool:
    return any(obj.value.id.startswith(value) for value in values)


def _name_filter(values: Sequence[str], obj: Object) -> bool:
    return any(name_of(obj).startswith(value) for value in values)


_COMMON: Mapping[str, FilterPredicate] = {
    "id": _id_filter,
    "name": _name_filter,
    "label": label_filter,
}


def filter_objects(
    view: View, kind: str, filters: Filters, more: Mapping[str, FilterPredicate] = EMPTY
) -> list[Object]:
    """Return the objects that match every filter, oldest first. Raises InvalidParameter."""
    predicates = {**_COMMON, **more}
    check_names(filters, predicates)
    active = [(predicates[name], values) for name, values in filters.items() if values]
    return sorted(
        (
            obj
            for obj in view.every(kind)
            if all(predicate(values, obj) for predicate, values in active)
        ),
        key=lambda obj: obj.created,
    )

"""The managers of a field in `metadata.managedFields`, before and after a disturbance.

A write takes a field from its managers, even if a second write restores the value. If Helm has set
`replicas: 3`, and a disturbance sets 2 and then 3, Helm's next upgrade to 4 is refused as a
conflict, unless the field is given back.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy

from labkit.base.types import JsonDict
from labkit.client.targets.disturbances.workload import field_of

FIELD_MANAGER = "labkit-load"


def _keys(field: Sequence[str]) -> list[str]:
    return ["fieldsV1", *(f"f:{name}" for name in field)]


def _identity(entry: JsonDict) -> list[str | None]:
    return [entry.get(key) for key in ("manager", "operation", "subresource")]


def owners_of(obj: JsonDict, field: Sequence[str]) -> list[JsonDict]:
    """Return the entries that own a field of an object, without their sets of fields."""
    entries = obj["metadata"].get("managedFields") or ()
    return [
        {**entry, "fieldsV1": {}} for entry in entries if field_of(entry, _keys(field)) is not None
    ]


def with_owners(
    entries: Sequence[JsonDict], field: Sequence[str], owners: Sequence[JsonDict]
) -> list[JsonDict]:
    """Return the entries without the disturbance's, and with its field given back to `owners`.

    A field that another client has written in the meantime stays with that client.
    """
    result = [deepcopy(entry) for entry in entries if entry.get("manager") != FIELD_MANAGER]
    own = [entry for entry in entries if entry.get("manager") == FIELD_MANAGER]
    if all(field_of(entry, _keys(field)) is None for entry in own):
        return result
    for owner in owners:
        fields = next((entry for entry in result if _identity(entry) == _identity(owner)), None)
        if fields is None:  # it owned nothing else
            fields = deepcopy(owner)
            result.append(fields)
        for key in _keys(field):
            fields = fields.setdefault(key, {})
    return result

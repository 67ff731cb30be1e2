"""The API server's metadata handling, for controllers that run under the simulator.

simulate({"manager": …}, seed=7, admit=admitted)
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.control import Object


def admitted(value: Any, known: Object | None, revision: int, now: float) -> Any:
    """Return the object with its uid, creationTimestamp and generation, which counts spec changes.

    Return None for a deleted object that has no finalizers and no grace period left.
    """
    if not isinstance(value, Mapping) or "metadata" not in value:
        return value
    before = known.value if known is not None else None
    metadata = dict(value["metadata"])
    if before is None:
        metadata |= {"uid": f"uid-{revision}", "creationTimestamp": stamp(now), "generation": 1}
    elif before.get("spec") != value.get("spec"):
        metadata["generation"] = before["metadata"].get("generation", 0) + 1
    is_deleted = metadata.get("deletionTimestamp") and not metadata.get(
        "deletionGracePeriodSeconds"
    )
    if (
        is_deleted
        and not metadata.get("finalizers")
        and not (value.get("spec") or {}).get("finalizers")
    ):
        return None
    return {**value, "metadata": metadata}

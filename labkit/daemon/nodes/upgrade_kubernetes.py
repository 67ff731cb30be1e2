"""The upgrade of `kube/nodes.json`, the record of the Kubernetes cluster's nodes."""

from __future__ import annotations

from labkit.base.types import JsonDict
from labkit.daemon.nodes.registry import HOLLOW_MAX

RECORD_VERSION = 1
"""The version of today's record. One without a version is of release 0.10.0 or earlier."""


def upgrade_record(stored: JsonDict) -> JsonDict:
    """Return a stored record in today's format. Raises ValueError for that of a later release."""
    version = stored.get("version", 0)
    if version > RECORD_VERSION:
        raise ValueError("a later version of labkit has written it; install that version again")
    if version == RECORD_VERSION:
        return stored
    # Earlier releases stored any count, even one that could never start.
    hollow = min(int(stored["hollow"]), HOLLOW_MAX)
    return {"control_planes": 1, **stored, "hollow": hollow, "version": RECORD_VERSION}

"""The upgrade of `kube/nodes.json`, the record of the Kubernetes cluster's nodes."""

from __future__ import annotations

from labkit.base.files.format_version import format_version
from labkit.base.types import JsonDict
from labkit.daemon.nodes.registry import HOLLOW_MAX

RECORD_VERSION = 1
"""The version of today's record. One without a version is of release 0.10.0 or earlier."""


def upgrade_record(stored: JsonDict) -> JsonDict:
    """Return a stored record in today's format. Raises Conflict for that of a later release."""
    if format_version(stored, RECORD_VERSION, "kube/nodes.json") == RECORD_VERSION:
        return stored
    # Earlier releases stored any count, even one that could never start.
    hollow = min(int(stored["hollow"]), HOLLOW_MAX)
    return {"control_planes": 1, **stored, "hollow": hollow, "version": RECORD_VERSION}

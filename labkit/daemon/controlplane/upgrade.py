"""The upgrade of a cluster's control.json, which names the entry point of its process.

If a module with a `serve` function moves, raise the version and translate its former name here.
"""

from __future__ import annotations

from pathlib import Path

from labkit.base.files.format_version import format_version
from labkit.base.types import JsonDict

CONTROL_VERSION = 1
_MODULES_OF_0_1_0 = {
    "labkit.daemon.kube_api.process": "labkit.daemon.kube.controlplane.process",
    "labkit.daemon.managers.members.process": "labkit.daemon.controlplane.members.process",
    "labkit.daemon.swarm_cluster.control": "labkit.daemon.swarm.manager.process",
}


def upgrade_control_record(record: JsonDict, path: Path) -> JsonDict:
    """Return a record with today's name of its entry point. Raises Conflict for a later one."""
    if format_version(record, CONTROL_VERSION, path) == CONTROL_VERSION:
        return record
    module, colon, function = str(record["serve"]).partition(":")
    return {**record, "serve": _MODULES_OF_0_1_0.get(module, module) + colon + function}

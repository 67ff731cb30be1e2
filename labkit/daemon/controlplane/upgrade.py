"""The upgrade of a cluster's control.json, whose version is the entry point that it names.

If a module with a `serve` function moves, add its former name here.
"""

from __future__ import annotations

from labkit.base.types import JsonDict

_MODULES_OF_0_1_0 = {
    "labkit.daemon.kube_api.process": "labkit.daemon.kube.controlplane.process",
    "labkit.daemon.managers.members.process": "labkit.daemon.controlplane.members.process",
    "labkit.daemon.swarm_cluster.control": "labkit.daemon.swarm.manager.process",
}


def upgrade_control_record(record: JsonDict) -> JsonDict:
    """Return a record with today's name of its entry point."""
    module, colon, function = record["serve"].partition(":")
    return {**record, "serve": _MODULES_OF_0_1_0.get(module, module) + colon + function}

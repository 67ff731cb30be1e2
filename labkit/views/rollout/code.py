"""The functions behind each phase of a rollout, as names in source/steps.toml."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

_SWARM_PHASES = {
    "updating": ["swarm-update", "parallelism", "replace-task"],
    "paused": ["update-failure"],
    "completed": ["parallelism"],
    "rollback_started": ["rollback", "replace-task"],
    "rollback_paused": ["update-failure"],
    "rollback_completed": ["parallelism"],
}
_DEPLOYMENT = {
    "RollingUpdate": ["rolling-update", "surge"],
    "Recreate": ["recreate"],
    "Pods": ["replicaset", "scale-down"],
    "requests": ["ready-endpoint", "backends"],
}
ROLLOUT_STEPS = {
    kind: [name for names in table.values() for name in names]
    for kind, table in (("service", _SWARM_PHASES), ("deployment", _DEPLOYMENT))
}


def rollout_code(load: Mapping[str, Any]) -> list[tuple[str, list[str]]]:
    """Return the panel's labelled groups for the phases that a load run has seen."""
    groups: dict[str, list[str]] = {}
    for sample in load["phases"]:
        phase = sample["phase"]
        if phase in ("rolling out", "replicas unavailable"):
            groups |= _DEPLOYMENT
        elif phase in _SWARM_PHASES:
            groups[phase.replace("_", " ")] = _SWARM_PHASES[phase]
    labelled = [(f"{label}:", names) for label, names in groups.items()]
    return [("Code for", []), *labelled] if labelled else []

"""The rollout view's widget: a service under load during an update."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import LabkitError
from labkit.client.diagnosis.load_results import as_shown
from labkit.client.targets.source import PublicApiSource
from labkit.views.common.drawing import DrawingView
from labkit.views.rollout.picture import describe, draw, newest
from labkit.views.source.panel import panel_listings

if TYPE_CHECKING:
    from labkit.client import LabClient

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


class RolloutView(DrawingView):
    """A widget that shows one load run."""

    def __init__(self, client: LabClient, identifier: str, **kwargs: Any) -> None:
        ended: dict[str, Any] = {}

        def fetch() -> dict[str, Any]:
            if ended:
                return ended
            load = as_shown(client.json("GET", f"/v1/loads/{identifier}"), client.selection.help)
            state: dict[str, Any] = {
                "svg": draw(load),
                "text": describe(load),
                "name": "Rollout",
                "error": "",
            }
            is_set = load["service"].startswith(("statefulset/", "daemonset/"))
            state["code"] = [] if is_set else rollout_code(load)
            if not load["running"]:
                ended.update(state)
            return state

        steps = _own_steps(client, identifier)
        super().__init__(fetch, listings=panel_listings(steps, client.selection.help), **kwargs)


def _own_steps(client: LabClient, identifier: str) -> list[str]:
    """Return the steps of a load run's rollout, or none if labkit's code does not perform it."""
    if isinstance(client, PublicApiSource):
        return []
    kind = client.json("GET", f"/v1/loads/{identifier}")["service"].rpartition("/")[0]
    if kind != "deployment":
        return [] if kind else ROLLOUT_STEPS["service"]
    try:
        is_upstream = "upstream" in client.json("GET", "/v1/kube")
    except LabkitError:  # the cluster is gone, and with it the record of its kind
        return []
    return [] if is_upstream else ROLLOUT_STEPS["deployment"]


def make(client: LabClient, words: list[str]) -> RolloutView:
    """Return the live widget of the newest load run of a service, or of any service."""
    return RolloutView(client, newest(client, words[0] if words else ""))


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

"""The functions of the scheduler's filters and scores, as names in source/steps.toml."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

FILTER_CODE = {
    "NodeUnschedulable": "filter-cordon",
    "NodeName": "filter-name",
    "TaintToleration": "filter-taints",
    "NodeAffinity": "filter-labels",
    "NodePorts": "filter-ports",
    "NodeResourcesFit": "filter-resources",
    "VolumeBinding": "filter-volumes",
    "PodAffinity": "filter-pods",
}
SCORE_CODE = {
    "NodeResourcesFit": "score-resources",
    "NodeResourcesBalancedAllocation": "score-balance",
    "PodTopologySpread": "score-spread",
    "TaintToleration": "score-taints",
    "NodeAffinity": "score-labels",
    "InterPodAffinity": "score-pods",
}
SCHEDULER_STEPS = ["filter", *FILTER_CODE.values(), "score", *SCORE_CODE.values()]


def scheduler_code(evaluation: Mapping[str, Any]) -> list[tuple[str, list[str]]]:
    """Return the panel's labelled groups: the filters that rejected a node, and the scores."""
    results = {node["filter"] for node in evaluation["nodes"]}
    filters = [step for plugin, step in FILTER_CODE.items() if plugin in results]
    groups = [("Code of the filters:", ["filter", *filters])]
    if "" in results:
        groups.append(("of the scores:", ["score", *SCORE_CODE.values()]))
    return groups

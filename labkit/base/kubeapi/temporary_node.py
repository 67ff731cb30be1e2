"""The label of a node that joins the cluster only for a check."""

from __future__ import annotations

from labkit.base.types import Json, JsonDict

TEMPORARY_LABEL = "labkit.io/temporary"


def initial_node_spec(labels: Json, pod_cidr: str) -> JsonDict:
    """Return the spec of a node that registers.

    A temporary node is cordoned from the start, because a pod that it got would be lost with it.
    """
    cordon = {"unschedulable": True} if TEMPORARY_LABEL in labels else {}
    return {"podCIDR": pod_cidr, "podCIDRs": [pod_cidr], **cordon}

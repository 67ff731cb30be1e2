"""A pod's scheduling requirements, computed once for all pods that have the same ones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from labkit.base.kubeapi.metadata import controller_uid_of
from labkit.base.types import Json
from labkit.cluster.kube.scheduler.affinity import AffinityState
from labkit.cluster.kube.scheduler.node_info import (
    host_ports,
    non_zero_requests,
    pod_requests,
)
from labkit.cluster.kube.scheduler.volumes import VolumeConstraint


@dataclass(frozen=True, slots=True)
class PodRequirements:
    """The properties of a pod that the filter and score plugins read."""

    node_name: str
    amounts: Mapping[str, int]
    leaning: Mapping[str, int]
    ports: frozenset[tuple[str, str, int]]
    sibling: str
    selector: Mapping[str, str]
    terms: Sequence[Json] | None
    """The required node affinity terms, of which a node must match one, or None."""
    preferred: Sequence[Json]
    tolerations: Sequence[Json]
    nearness: AffinityState | None
    """The state of inter-pod affinity and topology spread, computed from all nodes."""
    volumes: Sequence[VolumeConstraint] = ()
    """The node constraints of the pod's claims."""


def requirements_of(
    pod: Json, nearness: AffinityState | None = None, volumes: Sequence[VolumeConstraint] = ()
) -> PodRequirements:
    """Return a pod's scheduling requirements."""
    spec = pod["spec"]
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    amounts = {name: count for name, count in pod_requests(spec).items() if count}
    return PodRequirements(
        node_name=spec.get("nodeName") or "",
        amounts=amounts,
        leaning=non_zero_requests(amounts),
        ports=host_ports(spec),
        sibling=controller_uid_of(pod),
        selector=spec.get("nodeSelector") or {},
        terms=required.get("nodeSelectorTerms") or () if required else None,
        preferred=affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or (),
        tolerations=spec.get("tolerations") or (),
        nearness=nearness,
        volumes=volumes,
    )

"""The VolumeBinding plugin: claims can keep a pod pending, or restrict it to certain nodes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from labkit.base.kubeapi.pods import has_ended, node_of
from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.kube.volumes import (
    CLAIMS,
    NO_PROVISIONER,
    PROVISIONER,
    VOLUMES,
    claim_names_of,
    foreign_claim_error,
    is_candidate,
    node_terms,
    storage_class,
    waits_for_first_consumer,
)


class VolumeConstraint(NamedTuple):
    """The constraint of one claim: a node must match the terms of one volume. None matches any
    node.
    """

    from_: Sequence[Sequence[Json] | None]
    refusal: str


def claims_pending_reason(view: View, pod: Json) -> str:
    """Return kube-scheduler's reason why a pod's claims block it on every node, or ""."""
    for name in claim_names_of(pod):
        claim = _claim(view, pod, name)
        if claim is None:
            return f'persistentvolumeclaim "{name}" not found'
        if error := foreign_claim_error(pod, claim):
            return error
        if claim["metadata"].get("deletionTimestamp"):
            return f'persistentvolumeclaim "{name}" is being deleted'
        volume_name, phase = (
            claim["spec"].get("volumeName"),
            (claim.get("status") or {}).get("phase"),
        )
        if phase == "Lost":
            detail = f'bound to non-existent persistentvolume "{volume_name}"'
            return f'persistentvolumeclaim "{name}" {detail}'
        if phase != "Bound" and not waits_for_first_consumer(storage_class(view, claim)):
            return "pod has unbound immediate PersistentVolumeClaims"
    return ""


def _claim(view: View, pod: Json, name: str) -> Json | None:
    pvc: Json | None = view.value(f"{CLAIMS}/{pod['metadata']['namespace']}/{name}")
    return pvc


def volume_constraints_of(view: View, pod: Json, bound: Iterable[Json]) -> list[VolumeConstraint]:
    """Return the node constraints of a pod's claims. `bound` are the pods bound in this pass."""
    constraints = []
    for name in claim_names_of(pod):
        claim = _claim(view, pod, name)
        if claim is None:
            continue
        if "ReadWriteOncePod" in (claim["spec"].get("accessModes") or ()) and _is_claim_in_use(
            view, pod, name, bound
        ):
            prefix = "node has pod using PersistentVolumeClaim with the same name and "
            constraints.append(VolumeConstraint((), f"{prefix}ReadWriteOncePod access mode"))
        volume = view.value(f"{VOLUMES}/{claim['spec'].get('volumeName')}")
        if volume is not None:
            terms = node_terms(volume)
            if terms is not None:
                constraints.append(
                    VolumeConstraint([terms], "node(s) had volume node affinity conflict")
                )
        elif (storage_class(view, claim) or {}).get("provisioner") != PROVISIONER:
            constraints.append(_unbound_claim_constraint(view, claim))
    return constraints


def _unbound_claim_constraint(view: View, claim: Json) -> VolumeConstraint:
    """Return the constraint of a claim that is not provisioned here and needs an existing
    volume.
    """
    free = [
        node_terms(volume.value)
        for volume in view.every(VOLUMES)
        if not volume.value["spec"].get("claimRef") and is_candidate(volume.value, claim)
    ]
    provisioner = (storage_class(view, claim) or {}).get("provisioner")
    if provisioner == NO_PROVISIONER:
        return VolumeConstraint(free, "node(s) didn't find available persistent volumes to bind")
    return VolumeConstraint(free, f"node(s) wait for a volume of the provisioner {provisioner}")


def _is_claim_in_use(view: View, pod: Json, name: str, bound: Iterable[Json]) -> bool:
    namespace = pod["metadata"]["namespace"]
    existing = (obj.value for obj in view.every("pods", f"pods/{namespace}/"))
    return any(
        node_of(other) and not has_ended(other) and name in claim_names_of(other)
        for other in (*existing, *bound)
        if other["metadata"]["namespace"] == namespace
    )

"""Admission control: the changes and checks that depend on other objects in the cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from labkit.base.environment.interfaces import Rng
from labkit.base.kubeapi.metadata import annotations_of, labels_of
from labkit.cluster.kube.apiserver.admission.limit_ranger import apply_limit_ranges
from labkit.cluster.kube.apiserver.admission.pod_resize import check_node_capacity
from labkit.cluster.kube.apiserver.admission.pod_security import (
    check_security_labels,
    enforce_pod_security,
)
from labkit.cluster.kube.apiserver.admission.pods import admit_pod
from labkit.cluster.kube.apiserver.admission.replica_limit import check_replicas
from labkit.cluster.kube.apiserver.admission.resource_quota import check_quotas
from labkit.cluster.kube.apiserver.admission.services import allocate_service, drop_stale_node_ports
from labkit.cluster.kube.apiserver.admission.volumes import (
    add_protection_finalizer,
    check_claim_resize,
    set_default_storage_class,
)
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.kubelet.allocation import desired_allocation
from labkit.cluster.kube.volumes import default_class

__all__ = ["AdmissionContext", "admit", "drop_stale_node_ports"]

_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_BATCH = "batch.kubernetes.io/"


class AdmissionContext:
    """The cluster state and the random source that admission plugins use."""

    def __init__(
        self,
        newest: Callable[[str], Mapping[str, Any] | None],
        every: Callable[[str], Iterable[Mapping[str, Any]]],
        rng: Rng,
    ) -> None:
        self.newest = newest
        self.every = every
        self.rng = rng


def admit(
    known: AdmissionContext,
    resource: Resource,
    value: dict[str, Any],
    before: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """Run admission and return the object to store. Raises Forbidden and Invalid.

    `before` is the stored object on an update.
    """
    check_replicas(known.every, resource.name, value, before)
    if resource.name == "services":
        value = allocate_service(known.every("services"), value, known.rng, before)
    elif resource.name == "daemonsets.apps":
        value = _count_template_generation(value, before)
    elif resource.name == "namespaces":
        check_security_labels(value, before)
    elif resource.name == "pods":
        enforce_pod_security(known.newest, value, before)
    if before is not None:
        if resource.name == "persistentvolumeclaims":
            check_claim_resize(known.newest, before, value)
        elif resource.name == "pods" and desired_allocation(value) != desired_allocation(before):
            apply_limit_ranges(
                known.every, "pods", value
            )  # only to check: a resize gets no defaults
            check_node_capacity(known.newest, value)
            check_quotas(known.every, "pods", value, before)
        return value
    if resource.name in ("pods", "persistentvolumeclaims"):
        value = apply_limit_ranges(known.every, resource.name, value)
    if resource.name == "pods":
        value = admit_pod(known.newest, value, known.every("priorityclasses.scheduling.k8s.io"))
    elif resource.name == "persistentvolumeclaims":
        value = set_default_storage_class(known.every, value)
    elif resource.name == "jobs.batch":
        value = _generate_job_selector(value)
    elif resource.name == "ingresses.networking.k8s.io":
        value = _set_default_ingress_class(known, value)
    if resource.namespaced and resource.name != "events":
        check_quotas(known.every, resource.name, value)
    return add_protection_finalizer(resource.name, value)


def _count_template_generation(
    value: dict[str, Any], before: Mapping[str, Any] | None
) -> dict[str, Any]:
    """Annotate a DaemonSet with the number of templates that it has had."""
    generation = 1
    if before is not None:
        text = annotations_of(before).get(_TEMPLATE_GENERATION, "")
        has_changed = before["spec"].get("template") != value["spec"].get("template")
        generation = (int(text) if text.isdecimal() and len(text) < 10 else 1) + has_changed
    annotations = {
        **value["metadata"].get("annotations", {}),
        _TEMPLATE_GENERATION: str(generation),
    }
    return {**value, "metadata": {**value["metadata"], "annotations": annotations}}


def _set_default_ingress_class(context: AdmissionContext, value: dict[str, Any]) -> dict[str, Any]:
    """Give an Ingress without a class the default IngressClass."""
    spec, annotations = value.get("spec") or {}, annotations_of(value)
    if spec.get("ingressClassName") or "kubernetes.io/ingress.class" in annotations:
        return value
    classes = context.every("ingressclasses.networking.k8s.io")
    if name := default_class(classes, "ingressclass.kubernetes.io/is-default-class"):
        return {**value, "spec": {**spec, "ingressClassName": name}}
    return value


def _generate_job_selector(value: dict[str, Any]) -> dict[str, Any]:
    """Make a Job select its pods by its UID, so that two Jobs of the same name never share pods."""
    spec = value.get("spec") or {}
    metadata = value["metadata"]
    if spec.get("manualSelector"):
        labels = metadata.get("labels") or (spec["template"].get("metadata") or {}).get("labels")
        return {**value, "metadata": {**metadata, "labels": labels}} if labels else value
    uid, name = metadata["uid"], metadata["name"]
    job_labels = {
        _BATCH + "controller-uid": uid,
        _BATCH + "job-name": name,
        "controller-uid": uid,
        "job-name": name,
    }
    template = spec.get("template") or {}
    labels = {**labels_of(template), **job_labels}
    template = {**template, "metadata": {**(template.get("metadata") or {}), "labels": labels}}
    selector = {"matchLabels": {_BATCH + "controller-uid": uid}}
    return {
        **value,
        "metadata": {**metadata, "labels": metadata.get("labels") or labels},
        "spec": {**spec, "selector": selector, "template": template},
    }

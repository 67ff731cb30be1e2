"""Validation of API objects, with kube-apiserver's messages.

field_errors.py collects errors by field path, names.py checks the formats of names and addresses,
metadata.py checks ObjectMeta, and field_rules.py the rules of single types. The other modules
validate one group of kinds each.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias

from labkit.base.kubeapi.errors import Cause
from labkit.base.kubeapi.gateway_api import HTTP_ROUTES
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource
from labkit.cluster.kube.apiserver.validation import (
    autoscaling,
    config,
    crd,
    endpoints,
    http_routes,
    network_policy,
    quotas,
    rbac,
    scheduling,
    services,
    storage,
    webhooks,
    workloads,
)
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.field_rules import check_field_rules
from labkit.cluster.kube.apiserver.validation.metadata import check_metadata
from labkit.cluster.kube.apiserver.validation.pods import (
    check_pod_spec,
    check_pod_status,
    check_pod_update,
)

Validator: TypeAlias = Callable[[FieldErrors, Json, Json | None], None]


def _ignoring_old(check: Callable[[FieldErrors, Json], None]) -> Validator:
    return lambda errors, value, _: check(errors, value)


def _pod(errors: FieldErrors, value: Json, before: Json | None) -> None:
    spec = value.get("spec") or {}
    check_pod_spec(errors.at("spec"), spec)
    check_pod_status(errors.at("status"), value.get("status") or {})
    if before is not None:
        check_pod_update(errors, spec, before.get("spec") or {})
        return
    if spec.get("ephemeralContainers"):
        reason = "cannot be set on create; use the ephemeralcontainers updates instead"
        errors.forbidden("spec.ephemeralContainers", reason)
    if spec.get("nodeName") and spec.get("schedulingGates"):
        errors.forbidden(
            "spec.nodeName", "cannot be set until all schedulingGates have been cleared"
        )


def _lease(errors: FieldErrors, value: Json, _: Json | None) -> None:
    duration = (value.get("spec") or {}).get("leaseDurationSeconds", 1)
    if duration <= 0:
        errors.invalid("spec.leaseDurationSeconds", duration, "must be greater than 0")


_ADMISSION_GROUP = "admissionregistration.k8s.io"
_RBAC_GROUP = "rbac.authorization.k8s.io"
_CHECKS: Mapping[str, Validator] = {
    "pods": _pod,
    "deployments.apps": workloads.check_set,
    "replicasets.apps": workloads.check_set,
    "statefulsets.apps": workloads.check_set,
    "daemonsets.apps": workloads.check_set,
    "replicationcontrollers": _ignoring_old(workloads.check_replication_controller),
    "podtemplates": _ignoring_old(workloads.check_pod_template),
    "jobs.batch": workloads.check_job,
    "cronjobs.batch": _ignoring_old(workloads.check_cron_job),
    "horizontalpodautoscalers.autoscaling": _ignoring_old(autoscaling.check_autoscaler),
    "poddisruptionbudgets.policy": _ignoring_old(workloads.check_budget),
    "services": services.check_service,
    "ingresses.networking.k8s.io": _ignoring_old(services.check_ingress),
    "endpoints": _ignoring_old(endpoints.check_endpoints),
    "endpointslices.discovery.k8s.io": _ignoring_old(endpoints.check_endpoint_slice),
    "networkpolicies.networking.k8s.io": _ignoring_old(network_policy.check_network_policy),
    HTTP_ROUTES: _ignoring_old(http_routes.check_http_route),
    "nodes": scheduling.check_node,
    "priorityclasses.scheduling.k8s.io": scheduling.check_priority_class,
    "leases.coordination.k8s.io": _lease,
    f"mutatingwebhookconfigurations.{_ADMISSION_GROUP}": _ignoring_old(webhooks.check_webhooks),
    f"validatingwebhookconfigurations.{_ADMISSION_GROUP}": _ignoring_old(webhooks.check_webhooks),
    "resourcequotas": _ignoring_old(quotas.check_quota),
    "limitranges": _ignoring_old(quotas.check_limit_range),
    "customresourcedefinitions.apiextensions.k8s.io": crd.check_crd,
    "configmaps": config.check_config,
    "secrets": config.check_secret,
    "persistentvolumes": _ignoring_old(storage.check_volume),
    "persistentvolumeclaims": storage.check_claim,
    "storageclasses.storage.k8s.io": storage.check_storage_class,
    f"roles.{_RBAC_GROUP}": _ignoring_old(rbac.check_role),
    f"clusterroles.{_RBAC_GROUP}": _ignoring_old(rbac.check_role),
    f"rolebindings.{_RBAC_GROUP}": rbac.check_binding,
    f"clusterrolebindings.{_RBAC_GROUP}": rbac.check_binding,
}


def validate(resource: Resource, value: Json, before: Json | None = None) -> list[Cause]:
    """Return all field errors of an object. `before` is the stored object on an update."""
    errors = FieldErrors()
    check_metadata(errors.at("metadata"), resource, value["metadata"])
    if resource.custom is not None:
        errors.found += resource.custom.schema_errors(resource.version, value)
    check = _CHECKS.get(resource.name)
    if check is not None:
        check(errors, value, before)
    check_field_rules(errors, type_of_resource(resource), value)
    return errors.found

"""The describers behind `kubectl describe`: an object, its related objects and its events.

In `describe(ask, "pods", pod)`, `ask(path, **query)` performs a GET on the API server.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from labkit.base.types import Json
from labkit.commands.kubectl.describe import (
    config,
    generic,
    limits,
    networking,
    rbac,
    services,
    storage,
    workloads,
)
from labkit.commands.kubectl.describe.events import ApiGetter, without_events
from labkit.commands.kubectl.describe.nodes import describe_node
from labkit.commands.kubectl.describe.pods import describe_pod, show_template
from labkit.commands.kubectl.describe.writer import PrefixWriter

_DESCRIBERS: Mapping[str, Callable[[ApiGetter, Json], str]] = {
    "clusterrolebindings.rbac.authorization.k8s.io": rbac.describe_binding,
    "clusterroles.rbac.authorization.k8s.io": rbac.describe_role,
    "configmaps": config.describe_configmap,
    "cronjobs.batch": workloads.describe_cronjob,
    "daemonsets.apps": workloads.describe_daemonset,
    "deployments.apps": workloads.describe_deployment,
    "horizontalpodautoscalers.autoscaling": limits.describe_autoscaler,
    "ingresses.networking.k8s.io": networking.describe_ingress,
    "jobs.batch": workloads.describe_job,
    "limitranges": limits.describe_limits,
    "namespaces": limits.describe_namespace,
    "networkpolicies.networking.k8s.io": networking.describe_policy,
    "nodes": describe_node,
    "persistentvolumeclaims": storage.describe_claim,
    "persistentvolumes": storage.describe_volume,
    "poddisruptionbudgets.policy": limits.describe_budget,
    "pods": describe_pod,
    "priorityclasses.scheduling.k8s.io": limits.describe_priority,
    "replicasets.apps": workloads.describe_replicaset,
    "resourcequotas": limits.describe_quota,
    "rolebindings.rbac.authorization.k8s.io": rbac.describe_binding,
    "roles.rbac.authorization.k8s.io": rbac.describe_role,
    "secrets": config.describe_secret,
    "serviceaccounts": rbac.describe_account,
    "services": services.describe_service,
    "storageclasses.storage.k8s.io": storage.describe_class,
}


def describe(ask: ApiGetter, resource: str, value: Json, *, with_events: bool = True) -> str:
    """Return the description of one object of a resource such as `deployments.apps`."""
    return _DESCRIBERS.get(resource, generic.describe_any)(
        ask if with_events else without_events(ask), value
    )


def template_text(template: Json) -> str:
    """Describe a pod template, as `rollout history --revision` prints it."""
    text = PrefixWriter()
    show_template(text, template)
    return text.raw

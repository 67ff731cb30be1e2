"""Admission of pods: ServiceAccount, Priority, RuntimeClass and DefaultTolerationSeconds."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Any, TypeAlias

from labkit.base.kubeapi.errors import forbidden
from labkit.base.types import JsonDict
from labkit.cluster.kube.apiserver.name_generator import SUFFIX_LETTERS
from labkit.cluster.kube.kubelet.qos import qos_class

GetLatest: TypeAlias = Callable[[str], Mapping[str, Any] | None]

TOKEN_MOUNT_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"  # noqa: S105  a path
_DEFAULT_TOLERATION_S = 300
_NODE_FAILURE_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


def admit_pod(
    newest: GetLatest, value: JsonDict, priority_classes: Iterable[Mapping[str, Any]] = ()
) -> JsonDict:
    """Return a new pod as it will be stored. Raises Forbidden."""
    spec = dict(value.get("spec") or {})
    if not spec.get("priorityClassName"):
        defaults = (item for item in priority_classes if item.get("globalDefault"))
        if lowest := min(defaults, key=lambda item: item.get("value", 0), default=None):
            spec["priorityClassName"] = lowest["metadata"]["name"]
    _resolve_priority(newest, value, spec)
    _apply_service_account(newest, value, spec)
    add_default_tolerations(spec)
    _apply_runtime_class(newest, value["metadata"].get("name", ""), spec)
    status: JsonDict = {"phase": "Pending", "qosClass": qos_class({"spec": spec})}
    if spec.get("schedulingGates"):
        status["conditions"] = [
            {
                "type": "PodScheduled",
                "status": "False",
                "reason": "SchedulingGated",
                "message": "Scheduling is blocked due to non-empty scheduling gates",
            }
        ]
    return {**value, "spec": spec, "status": {**status, **(value.get("status") or {})}}


def add_default_tolerations(spec: JsonDict) -> None:
    """Let a pod stay on a failed node for five minutes, unless it says how long."""
    tolerations = list(spec.get("tolerations") or ())
    for taint in _NODE_FAILURE_TAINTS:
        if not any(
            toleration.get("key") in (taint, None, "")
            and toleration.get("effect") in ("NoExecute", None, "")
            for toleration in tolerations
        ):
            tolerations.append(
                {
                    "key": taint,
                    "operator": "Exists",
                    "effect": "NoExecute",
                    "tolerationSeconds": _DEFAULT_TOLERATION_S,
                }
            )
    spec["tolerations"] = tolerations


def _apply_runtime_class(get_latest: GetLatest, pod_name: str, spec: JsonDict) -> None:
    """Give a pod the overhead, node selector and tolerations of its RuntimeClass."""
    name = spec.get("runtimeClassName")
    runtime_class = get_latest(f"runtimeclasses.node.k8s.io/{name}") if name else {}
    if runtime_class is None:
        raise forbidden("pods", pod_name, f'pod rejected: RuntimeClass "{name}" not found')
    overhead = (runtime_class.get("overhead") or {}).get("podFixed")
    if spec.get("overhead") and spec["overhead"] != overhead:
        reason = (
            "Pod's Overhead doesn't match RuntimeClass's defined Overhead"
            if overhead
            else "Pod Overhead set without corresponding RuntimeClass defined Overhead"
        )
        raise forbidden("pods", pod_name, f"pod rejected: {reason}")
    if overhead:
        spec["overhead"] = overhead
    scheduling = runtime_class.get("scheduling") or {}
    for key, required in (scheduling.get("nodeSelector") or {}).items():
        spec["nodeSelector"] = {key: required, **spec.get("nodeSelector", {})}
        if spec["nodeSelector"][key] != required:
            reason = (
                f"conflict: runtimeClass.scheduling.nodeSelector[{key}] = {required}; "
                f"pod.spec.nodeSelector[{key}] = {spec['nodeSelector'][key]}"
            )
            raise forbidden("pods", pod_name, reason)
    for toleration in scheduling.get("tolerations") or ():
        if toleration not in spec["tolerations"]:
            spec["tolerations"].append(toleration)


def _resolve_priority(get_latest: GetLatest, value: JsonDict, spec: JsonDict) -> None:
    name = spec.get("priorityClassName")
    if name:
        priority_class = get_latest(f"priorityclasses.scheduling.k8s.io/{name}")
        if priority_class is None:
            pod_name = value["metadata"].get("name", "")
            raise forbidden("pods", pod_name, f"no PriorityClass with name {name} was found")
        spec["priority"] = priority_class.get("value", 0)
        spec.setdefault(
            "preemptionPolicy", priority_class.get("preemptionPolicy", "PreemptLowerPriority")
        )
    else:
        spec.setdefault("priority", 0)
        spec.setdefault("preemptionPolicy", "PreemptLowerPriority")


def _apply_service_account(get_latest: GetLatest, value: JsonDict, spec: JsonDict) -> None:
    metadata = value["metadata"]
    namespace = metadata.get("namespace", "default")
    if "kubernetes.io/config.mirror" in (metadata.get("annotations") or {}):
        return
    name = spec.get("serviceAccountName") or spec.get("serviceAccount") or "default"
    spec["serviceAccountName"] = spec["serviceAccount"] = name
    account = get_latest(f"serviceaccounts/{namespace}/{name}")
    if account is None and name != "default":  # a new namespace gets `default` shortly
        raise forbidden(
            "pods",
            metadata.get("name", ""),
            f"error looking up service account {namespace}/{name}: "
            f'serviceaccount "{name}" not found',
        )
    account = account or {}
    if account.get("imagePullSecrets") and not spec.get("imagePullSecrets"):
        spec["imagePullSecrets"] = account["imagePullSecrets"]
    automount = spec.get("automountServiceAccountToken")
    if automount is None:
        automount = account.get("automountServiceAccountToken", True)
    if automount:
        _mount_token(spec, name)


@lru_cache(maxsize=64)
def _token_volume_name(account: str) -> str:
    # Kubernetes uses a random suffix. Deriving it from the account keeps a template's pods
    # identical.
    digest = hashlib.sha256(account.encode()).digest()
    return "kube-api-access-" + "".join(SUFFIX_LETTERS[b % len(SUFFIX_LETTERS)] for b in digest[:5])


def _mount_token(spec: JsonDict, account: str) -> None:
    """Mount the token, the cluster's CA certificate and the namespace at the standard path."""
    volume = _token_volume_name(account)
    mount = {"name": volume, "readOnly": True, "mountPath": TOKEN_MOUNT_PATH}
    is_mounted = False
    for field in ("initContainers", "containers"):
        containers = []
        for container in spec.get(field) or ():
            mounts = container.get("volumeMounts") or []
            if any(existing.get("mountPath") == TOKEN_MOUNT_PATH for existing in mounts):
                containers.append(container)
            else:
                containers.append({**container, "volumeMounts": [*mounts, mount]})
                is_mounted = True
        if containers:
            spec[field] = containers
    if is_mounted and not any(
        existing.get("name") == volume for existing in spec.get("volumes") or ()
    ):
        spec["volumes"] = [*(spec.get("volumes") or ()), _token_volume(volume)]


def _token_volume(name: str) -> JsonDict:
    field = {"apiVersion": "v1", "fieldPath": "metadata.namespace"}
    return {
        "name": name,
        "projected": {
            "defaultMode": 420,
            "sources": [
                {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
                {
                    "configMap": {
                        "name": "kube-root-ca.crt",
                        "items": [{"key": "ca.crt", "path": "ca.crt"}],
                    }
                },
                {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": field}]}},
            ],
        },
    }

"""The defaults of Kubernetes, by type.

Each function receives a struct that was just decoded and whose children are already defaulted.
Fields behind a feature gate that is off by default are dropped, as kube-apiserver does.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Mapping
from copy import deepcopy
from typing import Any

from labkit.base.kubeapi.pod_resources import container_totals, format_amount
from labkit.base.types import JsonDict
from labkit.cluster.kube.apiserver.schema.decoder import Defaulter


def _static_defaults(values: Mapping[str, Any]) -> Defaulter:
    scalars = {k: v for k, v in values.items() if not isinstance(v, dict | list)}
    others = {k: v for k, v in values.items() if k not in scalars}

    def fill(obj: JsonDict) -> None:
        for name, value in scalars.items():
            if name not in obj:
                obj[name] = value
        for name, value in others.items():
            if name not in obj:
                obj[name] = deepcopy(value)

    return fill


def _container(obj: JsonDict) -> None:
    _CONTAINER(obj)
    if "imagePullPolicy" not in obj:
        obj["imagePullPolicy"] = _pull_policy(obj.get("image", ""))


def _pull_policy(image: str) -> str:
    last = image.rpartition("/")[2]
    is_latest = "@" not in last and (":" not in last or last.endswith(":latest"))
    is_latest = is_latest and _REPOSITORY.fullmatch(last.removesuffix(":latest")) is not None
    return "Always" if is_latest else "IfNotPresent"


def _image_volume(obj: JsonDict) -> None:
    obj["pullPolicy"] = obj.get("pullPolicy") or _pull_policy(obj.get("reference", ""))


_REPOSITORY = re.compile(r"[a-z0-9._-]+")
_CONTAINER = _static_defaults(
    {
        "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": "File",
        "resources": {},
    }
)


def _pod_spec(obj: JsonDict) -> None:
    _POD_SPEC(obj)
    obj.pop("schedulingGroup", None)
    if account := obj.get("serviceAccountName") or obj.get("serviceAccount"):
        obj["serviceAccountName"] = obj["serviceAccount"] = account  # a deprecated alias


_POD_SPEC = _static_defaults(
    {
        "restartPolicy": "Always",
        "dnsPolicy": "ClusterFirst",
        "schedulerName": "default-scheduler",
        "terminationGracePeriodSeconds": 30,
        "securityContext": {},
    }
)


def _pod(obj: JsonDict) -> None:
    spec = obj.get("spec")
    if not spec:
        return
    spec.setdefault("enableServiceLinks", True)
    if spec["terminationGracePeriodSeconds"] < 0:
        spec["terminationGracePeriodSeconds"] = 1
    for container in [*spec.get("containers", ()), *spec.get("initContainers", ())]:
        for port in container.get("ports", ()) if spec.get("hostNetwork") else ():
            port["hostPort"] = port.get("hostPort") or port.get("containerPort", 0)
        resources = container["resources"]
        limits = resources.get("limits")
        if limits:  # a missing request defaults to the limit
            resources["requests"] = {**limits, **resources.get("requests", {})}
    if limits := spec.get("resources", {}).get("limits"):
        totals = {
            name: format_amount(total, is_binary=name == "memory")
            for name, total in container_totals(spec, "requests").items()
            if name in ("cpu", "memory")
        }
        spec["resources"]["requests"] = limits | totals | spec["resources"].get("requests", {})


_NON_SOURCE_FIELDS = frozenset({"name"})


def _volume(obj: JsonDict) -> None:
    if not obj.keys() - _NON_SOURCE_FIELDS:
        obj["emptyDir"] = {}


def _service(obj: JsonDict) -> None:
    spec = obj.setdefault("spec", {})
    kind = spec.setdefault("type", "ClusterIP")
    if spec.setdefault("sessionAffinity", "None") == "ClientIP":
        client = spec.setdefault("sessionAffinityConfig", {}).setdefault("clientIP", {})
        client.setdefault("timeoutSeconds", 10800)
    else:
        spec.pop("sessionAffinityConfig", None)
    for port in spec.get("ports", ()):
        port.setdefault("protocol", "TCP")
        if port.get("targetPort") in (None, 0, "") and "port" in port:
            port["targetPort"] = port["port"]
    if kind in ("NodePort", "LoadBalancer") or (kind == "ClusterIP" and spec.get("externalIPs")):
        spec.setdefault("externalTrafficPolicy", "Cluster")
    if kind == "LoadBalancer":
        spec.setdefault("allocateLoadBalancerNodePorts", True)
    if kind != "ExternalName":
        spec.setdefault("internalTrafficPolicy", "Cluster")


def _namespace(obj: JsonDict) -> None:
    # Without the finalizer, a namespace would be removed before its contents.
    obj.setdefault("spec", {}).setdefault("finalizers", ["kubernetes"])
    obj.setdefault("status", {}).setdefault("phase", "Active")
    name = obj.get("metadata", {}).get("name")
    if name:
        obj["metadata"].setdefault("labels", {}).setdefault("kubernetes.io/metadata.name", name)


def _secret(obj: JsonDict) -> None:
    obj.setdefault("type", "Opaque")
    # stringData is write-only: it is merged into data and never stored.
    for name, text in (obj.pop("stringData", None) or {}).items():
        obj.setdefault("data", {})[name] = b64encode(str(text).encode()).decode()


def _claim(obj: JsonDict) -> None:
    obj.setdefault("spec", {}).setdefault("volumeMode", "Filesystem")
    obj.setdefault("status", {}).setdefault("phase", "Pending")


def _persistent_volume(obj: JsonDict) -> None:
    spec = obj.setdefault("spec", {})
    spec.setdefault("volumeMode", "Filesystem")
    spec.setdefault("persistentVolumeReclaimPolicy", "Retain")
    obj.setdefault("status", {}).setdefault("phase", "Pending")


def _node(obj: JsonDict) -> None:
    status = obj.get("status") or {}
    if "capacity" in status:
        status.setdefault("allocatable", dict(status["capacity"]))


def _replication_controller(obj: JsonDict) -> None:
    spec = obj.setdefault("spec", {})
    spec.setdefault("replicas", 1)
    labels = spec.get("template", {}).get("metadata", {}).get("labels")
    if labels:
        spec["selector"] = spec.get("selector") or dict(labels)
        metadata = obj.setdefault("metadata", {})
        metadata["labels"] = metadata.get("labels") or dict(labels)


def _strategy(obj: JsonDict) -> None:
    if obj.setdefault("type", "RollingUpdate") == "RollingUpdate":
        limits = obj.setdefault("rollingUpdate", {})
        limits.setdefault("maxUnavailable", "25%")
        limits.setdefault("maxSurge", "25%")


def _deployment_spec(obj: JsonDict) -> None:
    obj.setdefault("replicas", 1)
    obj.setdefault("revisionHistoryLimit", 10)
    obj.setdefault("progressDeadlineSeconds", 600)
    _strategy(obj.setdefault("strategy", {}))


def _daemon_spec(obj: JsonDict) -> None:
    obj.setdefault("revisionHistoryLimit", 10)
    strategy = obj.setdefault("updateStrategy", {})
    if strategy.setdefault("type", "RollingUpdate") == "RollingUpdate":
        limits = strategy.setdefault("rollingUpdate", {})
        limits.setdefault("maxUnavailable", 1)
        limits.setdefault("maxSurge", 0)


def _stateful_spec(obj: JsonDict) -> None:
    obj.setdefault("replicas", 1)
    obj.setdefault("revisionHistoryLimit", 10)
    obj.setdefault("podManagementPolicy", "OrderedReady")
    strategy = obj.setdefault("updateStrategy", {})
    if strategy.setdefault("type", "RollingUpdate") == "RollingUpdate":
        strategy.setdefault("rollingUpdate", {}).setdefault("partition", 0)
    retention = obj.setdefault("persistentVolumeClaimRetentionPolicy", {})
    retention.setdefault("whenDeleted", "Retain")
    retention.setdefault("whenScaled", "Retain")
    for claim in obj.get("volumeClaimTemplates", ()):
        claim.setdefault("apiVersion", "v1")
        claim.setdefault("kind", "PersistentVolumeClaim")


def _job(obj: JsonDict) -> None:
    """Default a Job. A CronJob's template is not defaulted, only each Job created from it."""
    obj.setdefault("status", {})
    if "spec" in obj:
        _job_spec(obj["spec"])


def _job_spec(obj: JsonDict) -> None:
    if "completions" not in obj and "parallelism" not in obj:
        obj["completions"] = 1
    if "backoffLimitPerIndex" in obj:
        obj.setdefault("backoffLimit", 2**31 - 1)
    _JOB_SPEC(obj)
    by_policy = "Failed" if "podFailurePolicy" in obj else "TerminatingOrFailed"
    obj.setdefault("podReplacementPolicy", by_policy)


_JOB_SPEC = _static_defaults(
    {"parallelism": 1, "backoffLimit": 6, "completionMode": "NonIndexed", "suspend": False}
)


def _autoscaler_spec(obj: JsonDict) -> None:
    obj.setdefault("minReplicas", 1)
    if not obj.get("metrics"):
        target = {"type": "Utilization", "averageUtilization": 80}
        obj["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]


def _policy_spec(obj: JsonDict) -> None:
    if not obj.get("policyTypes"):
        obj["policyTypes"] = ["Ingress", "Egress"] if obj.get("egress") else ["Ingress"]


_RBAC_GROUP = "rbac.authorization.k8s.io"


def _subject(obj: JsonDict) -> None:
    if obj.get("kind") in ("User", "Group"):
        obj.setdefault("apiGroup", _RBAC_GROUP)


def _definition_spec(obj: JsonDict) -> None:
    names = obj.setdefault("names", {})
    if names.get("kind"):
        names.setdefault("singular", names["kind"].lower())
        names.setdefault("listKind", f"{names['kind']}List")
    obj.setdefault("conversion", {"strategy": "None"})


def _limit(obj: JsonDict) -> None:
    if obj.get("type") != "Container":
        return
    highest, default = obj.get("max", {}), obj.get("default", {})
    if highest or default:
        obj["default"] = {**highest, **default}
    lowest, request = obj.get("min", {}), obj.get("defaultRequest", {})
    if obj.get("default") or lowest or request:
        obj["defaultRequest"] = {**lowest, **obj.get("default", {}), **request}


_WEBHOOK = {
    "failurePolicy": "Fail",
    "matchPolicy": "Equivalent",
    "namespaceSelector": {},
    "objectSelector": {},
    "timeoutSeconds": 10,
}
_PROTOCOL = _static_defaults({"protocol": "TCP"})
_STATUS = _static_defaults({"status": {}})
"""An empty status, because clients read it as soon as the object exists."""
_FILES = _static_defaults({"defaultMode": 420})
_HOOKS = "admissionregistration.v1."

_ZERO_MEANS_UNSET = {
    "apiextensions.v1.CustomResourceDefinitionNames": "listKind singular",
    "apps.v1.DaemonSetUpdateStrategy": "type",
    "apps.v1.DeploymentStrategy": "type",
    "apps.v1.StatefulSetPersistentVolumeClaimRetentionPolicy": "whenDeleted whenScaled",
    "apps.v1.StatefulSetSpec": "podManagementPolicy",
    "apps.v1.StatefulSetUpdateStrategy": "type",
    "batch.v1.CronJobSpec": "concurrencyPolicy",
    "batch.v1.PodFailurePolicyOnPodConditionsPattern": "status",
    "core.v1.Container": "imagePullPolicy terminationMessagePath terminationMessagePolicy",
    "core.v1.ContainerPort": "protocol",
    "core.v1.EndpointPort": "protocol",
    "core.v1.EphemeralContainer": "imagePullPolicy terminationMessagePath terminationMessagePolicy",
    "core.v1.HTTPGetAction": "path scheme",
    "core.v1.ObjectFieldSelector": "apiVersion",
    "core.v1.PersistentVolumeSpec": "persistentVolumeReclaimPolicy",
    "core.v1.PodSpec": "dnsPolicy restartPolicy schedulerName",
    "core.v1.Probe": "failureThreshold periodSeconds successThreshold timeoutSeconds",
    "core.v1.Secret": "type",
    "core.v1.ServicePort": "protocol",
    "core.v1.ServiceSpec": "externalTrafficPolicy ipFamilies sessionAffinity type",
    "rbac.v1.RoleRef": "apiGroup",
    "rbac.v1.Subject": "apiGroup",
    "storage.v1.StorageClass": "reclaimPolicy",
}
"""The fields that are not pointers in Go, so that `""` and 0 get the default too."""


def _ignoring_zeros(fields: list[str], set_defaults: Defaulter | None) -> Defaulter:
    def fill(obj: JsonDict) -> None:
        for name in fields:
            if not obj.get(name, True):
                del obj[name]
        if set_defaults is not None:
            set_defaults(obj)

    return fill


def _scaling_behavior(obj: JsonDict) -> None:
    for direction, rules in _SCALING_RULES.items():
        obj[direction] = deepcopy(rules) | obj.get(direction, {})


_ALL_PODS = {"type": "Percent", "value": 100, "periodSeconds": 15}
_SCALING_RULES: Mapping[str, JsonDict] = {
    "scaleUp": {
        "stabilizationWindowSeconds": 0,
        "selectPolicy": "Max",
        "policies": [{"type": "Pods", "value": 4, "periodSeconds": 15}, _ALL_PODS],
    },
    "scaleDown": {"selectPolicy": "Max", "policies": [_ALL_PODS]},
}

_DEFAULTS: dict[str, Defaulter] = {
    "autoscaling.v2.HorizontalPodAutoscalerBehavior": _scaling_behavior,
    "core.v1.Container": _container,
    "core.v1.EphemeralContainer": _container,
    "core.v1.ContainerPort": _PROTOCOL,
    "core.v1.Probe": _static_defaults(
        {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}
    ),
    "core.v1.HTTPGetAction": _static_defaults({"path": "/", "scheme": "HTTP"}),
    "core.v1.GRPCAction": _static_defaults({"service": ""}),
    "core.v1.ObjectFieldSelector": _static_defaults({"apiVersion": "v1"}),
    "core.v1.ResourceFieldSelector": _static_defaults({"divisor": "0"}),
    "core.v1.PodSpec": _pod_spec,
    "core.v1.Pod": _pod,
    "core.v1.Volume": _volume,
    "core.v1.ImageVolumeSource": _image_volume,
    "core.v1.Lifecycle": lambda obj: obj.pop("stopSignal", None),
    "core.v1.FileKeySelector": _static_defaults({"optional": False}),
    "core.v1.SecretVolumeSource": _FILES,
    "core.v1.ConfigMapVolumeSource": _FILES,
    "core.v1.DownwardAPIVolumeSource": _FILES,
    "core.v1.ProjectedVolumeSource": _FILES,
    "core.v1.ServiceAccountTokenProjection": _static_defaults({"expirationSeconds": 3600}),
    "core.v1.HostPathVolumeSource": _static_defaults({"type": ""}),
    "core.v1.ISCSIVolumeSource": _static_defaults({"iscsiInterface": "default"}),
    "core.v1.RBDVolumeSource": _static_defaults(
        {"pool": "rbd", "user": "admin", "keyring": "/etc/ceph/keyring"}
    ),
    "core.v1.AzureDiskVolumeSource": _static_defaults(
        {"cachingMode": "ReadWrite", "kind": "Shared", "fsType": "ext4", "readOnly": False}
    ),
    "core.v1.ScaleIOVolumeSource": _static_defaults(
        {"storageMode": "ThinProvisioned", "fsType": "xfs"}
    ),
    "core.v1.Service": _service,
    "core.v1.Secret": _secret,
    "core.v1.Namespace": _namespace,
    "core.v1.PersistentVolumeClaim": _claim,
    "core.v1.PersistentVolumeClaimTemplate": lambda obj: obj.setdefault("spec", {}).setdefault(
        "volumeMode", "Filesystem"
    ),
    "core.v1.PersistentVolume": _persistent_volume,
    "core.v1.Node": _node,
    "core.v1.EndpointPort": _PROTOCOL,
    "core.v1.LimitRangeItem": _limit,
    "core.v1.ReplicationController": _replication_controller,
    "core.v1.ResourceQuota": _STATUS,
    "apps.v1.Deployment": _STATUS,
    "apps.v1.ReplicaSet": _static_defaults({"status": {"replicas": 0}}),
    "apps.v1.StatefulSet": _static_defaults({"status": {"availableReplicas": 0, "replicas": 0}}),
    "apps.v1.DaemonSet": _static_defaults(
        {
            "status": {
                "currentNumberScheduled": 0,
                "desiredNumberScheduled": 0,
                "numberMisscheduled": 0,
                "numberReady": 0,
            }
        }
    ),
    "apps.v1.DeploymentSpec": _deployment_spec,
    "apps.v1.ReplicaSetSpec": _static_defaults({"replicas": 1}),
    "apps.v1.DaemonSetSpec": _daemon_spec,
    "apps.v1.StatefulSetSpec": _stateful_spec,
    "batch.v1.Job": _job,
    "batch.v1.PodFailurePolicyOnPodConditionsPattern": _static_defaults({"status": "True"}),
    "batch.v1.CronJob": _STATUS,
    "batch.v1.CronJobSpec": _static_defaults(
        {
            "concurrencyPolicy": "Allow",
            "suspend": False,
            "successfulJobsHistoryLimit": 3,
            "failedJobsHistoryLimit": 1,
        }
    ),
    "autoscaling.v2.HorizontalPodAutoscaler": _static_defaults(
        {"status": {"currentMetrics": None, "desiredReplicas": 0}}
    ),
    "autoscaling.v2.HorizontalPodAutoscalerSpec": _autoscaler_spec,
    "discovery.v1.EndpointPort": _static_defaults({"protocol": "TCP", "name": ""}),
    "networking.v1.Ingress": _static_defaults({"status": {"loadBalancer": {}}}),
    "networking.v1.NetworkPolicy": _static_defaults(
        {"spec": {"podSelector": {}, "policyTypes": ["Ingress"]}}
    ),
    "networking.v1.IngressClass": _static_defaults({"spec": {}}),
    "networking.v1.NetworkPolicyPort": _PROTOCOL,
    "networking.v1.NetworkPolicySpec": _policy_spec,
    "networking.v1.IngressClassParametersReference": _static_defaults({"scope": "Cluster"}),
    "policy.v1.PodDisruptionBudget": _static_defaults(
        {
            "status": {
                "currentHealthy": 0,
                "desiredHealthy": 0,
                "disruptionsAllowed": 0,
                "expectedPods": 0,
            }
        }
    ),
    "rbac.v1.RoleRef": _static_defaults({"apiGroup": _RBAC_GROUP}),
    "rbac.v1.Subject": _subject,
    "scheduling.v1.PriorityClass": _static_defaults({"preemptionPolicy": "PreemptLowerPriority"}),
    "storage.v1.StorageClass": _static_defaults(
        {"reclaimPolicy": "Delete", "volumeBindingMode": "Immediate"}
    ),
    "storage.v1.CSIDriverSpec": _static_defaults(
        {
            "attachRequired": True,
            "podInfoOnMount": False,
            "storageCapacity": False,
            "fsGroupPolicy": "ReadWriteOnceWithFSType",
            "volumeLifecycleModes": ["Persistent"],
            "requiresRepublish": False,
            "seLinuxMount": False,
        }
    ),
    "apiextensions.v1.CustomResourceDefinitionSpec": _definition_spec,
    _HOOKS + "ValidatingWebhook": _static_defaults(_WEBHOOK),
    _HOOKS + "MutatingWebhook": _static_defaults({**_WEBHOOK, "reinvocationPolicy": "Never"}),
    _HOOKS + "RuleWithOperations": _static_defaults({"scope": "*"}),
    _HOOKS + "ServiceReference": _static_defaults({"port": 443}),
    "flowcontrol.v1.FlowSchemaSpec": _static_defaults({"matchingPrecedence": 1000}),
}
DEFAULTS: Mapping[str, Defaulter] = _DEFAULTS | {
    name: _ignoring_zeros(fields.split(), _DEFAULTS.get(name))
    for name, fields in _ZERO_MEANS_UNSET.items()
}

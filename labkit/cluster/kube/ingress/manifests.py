"""The objects that run nginx for Ingresses: a namespace, a Deployment and a LoadBalancer."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from labkit.base.kubeapi.metadata import annotations_of
from labkit.cluster.kube.ingress.nginx import CONFIG_DIR, STATUS_PORT

IMAGE = "nginx"
"""The kubelet provides it at the version of the image lock."""
NAMESPACE = "ingress-nginx"
_NAME = "ingress-nginx-controller"
DEPLOYMENT = f"deployments.apps/{NAMESPACE}/{_NAME}"
SERVICE = f"services/{NAMESPACE}/{_NAME}"
SECRET = f"secrets/{NAMESPACE}/{_NAME}"
"""The Secret that holds nginx's configuration and the certificates' keys."""
ADDON = {"labkit.io/addon": "ingress"}
"""The annotation by which cleanup knows that the cluster created an object, and not its user."""
UNUSED = "labkit.io/unused"
"""The Service's annotation while no Ingress exists: Gateways then get localhost's 80 and 443."""
_MADE_FROM = "labkit.io/made-from"
"""The annotation with the hash of the pod template, which a newer labkit may change."""

_LABELS = {
    "app.kubernetes.io/component": "controller",
    "app.kubernetes.io/instance": "ingress-nginx",
    "app.kubernetes.io/name": "ingress-nginx",
}
# The kubelet updates the files atomically. nginx reloads a valid configuration and stops its old
# workers after their last request. The script signals PID 1 by number, because `$$` would reach the
# shell as a single `$`. It watches the link `..data`, whose target is new after every update: the
# contents could change and change back during a reload, and leave nginx with the wrong ones.
_SCRIPT = f"""\
cd {CONFIG_DIR}
known=`readlink ..data`
while sleep 0.3; do
    now=`readlink ..data`
    if [ "$now" != "$known" ]; then
        known=$now
        nginx -t -q -c {CONFIG_DIR}/nginx.conf && kill -HUP 1
    fi
done &
exec nginx -c {CONFIG_DIR}/nginx.conf -g 'daemon off;'
"""


def template_of(deployment: Mapping[str, Any]) -> str:
    """Return the template hash that the nginx Deployment was created from, or "" if it has none."""
    annotations = annotations_of(deployment)
    return str(annotations.get(_MADE_FROM) or "")


def nginx_objects() -> dict[str, dict[str, Any]]:
    """Return the objects by store key, in creation order."""
    ports = (("http", 80), ("https", 443))
    container = {
        "name": "controller",
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["/bin/sh", "-c", _SCRIPT],
        "ports": [
            {"name": name, "containerPort": number, "hostPort": number} for name, number in ports
        ],
        "readinessProbe": {
            "httpGet": {"path": "/healthz", "port": STATUS_PORT},
            "periodSeconds": 1,
        },
        "volumeMounts": [{"name": "configuration", "mountPath": CONFIG_DIR, "readOnly": True}],
    }
    pod = {
        "containers": [container],
        "terminationGracePeriodSeconds": 30,
        # The address that `labkit kube ip` prints serves ports 80 and 443, as minikube's does.
        "nodeSelector": {"node-role.kubernetes.io/control-plane": ""},
        "volumes": [{"name": "configuration", "secret": {"secretName": _NAME}}],
    }
    made_from = hashlib.sha256(json.dumps(pod, sort_keys=True).encode()).hexdigest()[:12]
    return {
        f"namespaces/{NAMESPACE}": {
            "metadata": {"labels": {"kubernetes.io/metadata.name": NAMESPACE}, "annotations": ADDON}
        },
        SERVICE: {
            "metadata": {"labels": _LABELS, "annotations": ADDON},
            "spec": {
                "type": "LoadBalancer",
                "selector": _LABELS,
                "ports": [
                    {"name": name, "port": number, "targetPort": name} for name, number in ports
                ],
            },
        },
        DEPLOYMENT: {
            "metadata": {"labels": _LABELS, "annotations": {**ADDON, _MADE_FROM: made_from}},
            "spec": {
                "replicas": 1,
                # Two pods cannot use the same host port.
                "strategy": {
                    "type": "RollingUpdate",
                    "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1},
                },
                "selector": {"matchLabels": _LABELS},
                "template": {"metadata": {"labels": _LABELS}, "spec": pod},
            },
        },
    }

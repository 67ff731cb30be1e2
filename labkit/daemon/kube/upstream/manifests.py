"""The static pod manifests of the control plane.

Inside the containers, certificates and data have kubeadm's paths, so that the commands of the
Kubernetes documentation work unchanged. The programs are mounted from the machine into the pause
image: nothing is pulled or copied.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from labkit.base.network.address_ranges import SERVICES
from labkit.base.types import JsonDict
from labkit.cluster.kube.controllers.node_lifecycle import GRACE_S
from labkit.daemon.kube.kubelet.container_config import PAUSE

API_PORT = 6443
NODE_DIR = "/var/lib/docker/kubernetes"
"""The node's counterpart of /etc/kubernetes, in a directory that only this node sees."""
COMPONENTS: Mapping[str, tuple[str, ...]] = {
    "etcd": ("etcd", "etcdctl", "etcdutl"),
    "kube-apiserver": ("kube-apiserver",),
    "kube-controller-manager": ("kube-controller-manager",),
    "kube-scheduler": ("kube-scheduler",),
}
"""The programs in the pod of each component, as far as they are installed."""
START_TIMEOUT_S = 240
"""How long a component may take to start, as with kubeadm."""
_CPU_REQUESTS = {
    "etcd": "100m",
    "kube-apiserver": "250m",
    "kube-controller-manager": "200m",
    "kube-scheduler": "100m",
}
"""kubeadm's requests. Without them, any busy pod on the node would starve the control plane."""
_WATCH_PROGRESS = {"name": "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "value": "1s"}
"""A watch without a resourceVersion fails unless the API server's cache learns etcd's revision
within 3 s, and it cannot ask an old etcd. Newer ones lack this flag, but ignore a variable.
"""
_CONFIG = "/etc/kubernetes"
_PKI = f"{_CONFIG}/pki"
_LOOPBACK = "127.0.0.1"
# The value of the PriorityClass system-node-critical.
_SYSTEM_NODE_CRITICAL = 2_000_001_000


def control_plane_pod(
    component: str, node: str, address: str, files: Mapping[str, str]
) -> JsonDict:
    """Return a component's pod. `files` maps paths in its container to programs and libraries."""
    flags = {
        "etcd": _etcd_flags(node),
        "kube-apiserver": _api_server_flags(address),
        "kube-controller-manager": _controller_manager_flags(),
        "kube-scheduler": _client_flags("scheduler.conf"),
    }[component]
    health = {
        "etcd": (_LOOPBACK, 2381, "/health", "HTTP"),
        "kube-apiserver": (address, API_PORT, "/livez", "HTTPS"),
        "kube-controller-manager": (_LOOPBACK, 10257, "/healthz", "HTTPS"),
        "kube-scheduler": (_LOOPBACK, 10259, "/healthz", "HTTPS"),
    }[component]
    mounts = [
        *_state_mounts(component),
        *((source, target, "File", True) for target, source in files.items()),
    ]
    names = _volume_names([target for _, target, _, _ in mounts])
    http_get = dict(zip(("host", "port", "path", "scheme"), health, strict=True))
    # The timeout, and the liveness probe's period and threshold, are kubeadm's.
    probe = {"httpGet": http_get, "timeoutSeconds": 15}
    container = {
        "name": component,
        "image": PAUSE,
        "command": [component, *(f"--{name}={value}" for name, value in sorted(flags.items()))],
        "resources": {"requests": {"cpu": _CPU_REQUESTS[component]}},
        "startupProbe": {**probe, "periodSeconds": 1, "failureThreshold": START_TIMEOUT_S},
        "livenessProbe": {**probe, "periodSeconds": 10, "failureThreshold": 8},
        "volumeMounts": [
            {"name": name, "mountPath": target, "readOnly": is_read_only}
            for name, (_, target, _, is_read_only) in zip(names, mounts, strict=True)
        ],
    }
    if component == "etcd":
        container["env"] = [_WATCH_PROGRESS]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": component,
            "namespace": "kube-system",
            "labels": {"component": component, "tier": "control-plane"},
        },
        "spec": {
            "containers": [container],
            "hostNetwork": True,
            "priority": _SYSTEM_NODE_CRITICAL,
            "priorityClassName": "system-node-critical",
            "volumes": [
                {"name": name, "hostPath": {"path": source, "type": path_type}}
                for name, (source, _, path_type, _) in zip(names, mounts, strict=True)
            ],
        },
    }


def _volume_names(paths: Sequence[str]) -> list[str]:
    """Return a distinct DNS label for each path, such as `etc-kubernetes-pki`."""
    # A DNS label has at most 63 characters; 60 leave room for the index below.
    labels = ["".join(c if c.isalnum() else "-" for c in path.lower())[-60:] for path in paths]
    labels = [label.strip("-") for label in labels]
    return [f"{label}-{i}" if label in labels[:i] else label for i, label in enumerate(labels)]


def _state_mounts(component: str) -> list[tuple[str, str, str, bool]]:
    """Return the source, target, hostPath type and read-only flag of a component's state."""

    def config(name: str, path_type: str) -> tuple[str, str, str, bool]:
        return f"{NODE_DIR}/{name}", f"{_CONFIG}/{name}", path_type, True

    return {
        "etcd": [
            (f"{NODE_DIR}/etcd", "/var/lib/etcd", "DirectoryOrCreate", False),
            config("pki/etcd", "Directory"),
        ],
        "kube-apiserver": [config("pki", "Directory")],
        "kube-controller-manager": [
            config("pki", "Directory"),
            config("controller-manager.conf", "File"),
        ],
        "kube-scheduler": [config("scheduler.conf", "File")],
    }[component]


def _etcd_flags(node: str) -> dict[str, str]:
    """Return etcd's flags. It has one member, so it listens only on the node's loopback."""
    client_url, peer_url = f"https://{_LOOPBACK}:2379", f"https://{_LOOPBACK}:2380"
    flags = {
        "name": node,
        "data-dir": "/var/lib/etcd",
        "advertise-client-urls": client_url,
        "listen-client-urls": client_url,
        "initial-advertise-peer-urls": peer_url,
        "listen-peer-urls": peer_url,
        "initial-cluster": f"{node}={peer_url}",
        "listen-metrics-urls": f"http://{_LOOPBACK}:2381",
        "snapshot-count": "10000",
    }
    for prefix in ("", "peer-"):
        flags |= {
            f"{prefix}cert-file": f"{_PKI}/etcd/server.crt",
            f"{prefix}key-file": f"{_PKI}/etcd/server.key",
            f"{prefix}client-cert-auth": "true",
            f"{prefix}trusted-ca-file": f"{_PKI}/etcd/ca.crt",
        }
    return flags


def _api_server_flags(address: str) -> dict[str, str]:
    return {
        "advertise-address": address,
        "bind-address": address,
        "secure-port": str(API_PORT),
        "allow-privileged": "true",
        "authorization-mode": "Node,RBAC",
        "enable-admission-plugins": "NodeRestriction",
        "client-ca-file": f"{_PKI}/ca.crt",
        "tls-cert-file": f"{_PKI}/apiserver.crt",
        "tls-private-key-file": f"{_PKI}/apiserver.key",
        "encryption-provider-config": f"{_PKI}/encryption.json",
        "etcd-servers": f"https://{_LOOPBACK}:2379",
        "etcd-cafile": f"{_PKI}/etcd/ca.crt",
        "etcd-certfile": f"{_PKI}/apiserver-etcd-client.crt",
        "etcd-keyfile": f"{_PKI}/apiserver-etcd-client.key",
        "kubelet-certificate-authority": f"{_PKI}/ca.crt",
        "kubelet-client-certificate": f"{_PKI}/apiserver-kubelet-client.crt",
        "kubelet-client-key": f"{_PKI}/apiserver-kubelet-client.key",
        "kubelet-preferred-address-types": "InternalIP",
        "proxy-client-cert-file": f"{_PKI}/front-proxy-client.crt",
        "proxy-client-key-file": f"{_PKI}/front-proxy-client.key",
        "requestheader-allowed-names": "front-proxy-client",
        "requestheader-client-ca-file": f"{_PKI}/front-proxy-ca.crt",
        "requestheader-extra-headers-prefix": "X-Remote-Extra-",
        "requestheader-group-headers": "X-Remote-Group",
        "requestheader-username-headers": "X-Remote-User",
        "service-account-issuer": "https://kubernetes.default.svc.cluster.local",
        "service-account-key-file": f"{_PKI}/sa.pub",
        "service-account-signing-key-file": f"{_PKI}/sa.key",
        "service-cluster-ip-range": str(SERVICES),
    }


def _client_flags(kubeconfig: str) -> dict[str, str]:
    """Return the flags that the controller manager and the scheduler share."""
    return {
        "bind-address": _LOOPBACK,
        "kubeconfig": f"{_CONFIG}/{kubeconfig}",
        # There is one instance, and a lease would delay each restart by 15 s.
        "leader-elect": "false",
    }


def _controller_manager_flags() -> dict[str, str]:
    return {
        **_client_flags("controller-manager.conf"),
        "cluster-signing-cert-file": f"{_PKI}/ca.crt",
        "cluster-signing-key-file": f"{_PKI}/ca.key",
        "node-monitor-grace-period": f"{GRACE_S:.0f}s",
        "root-ca-file": f"{_PKI}/ca.crt",
        "service-account-private-key-file": f"{_PKI}/sa.key",
        "use-service-account-credentials": "true",
    }

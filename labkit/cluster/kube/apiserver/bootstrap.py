"""The objects that a new cluster starts with."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.admission.services import SERVICE_CIDR
from labkit.cluster.kube.apiserver.rbac.bootstrap_policy import standard_roles
from labkit.cluster.kube.ingress.routes import INGRESS_CLASS
from labkit.cluster.kube.system_pods import CLUSTER_DNS_IP, COREFILE, COREFILE_KEY, DNS_LABELS
from labkit.cluster.kube.volumes import PROVISIONER

DNS_SERVICE = "services/kube-system/kube-dns"
NAMESPACES = ("default", "kube-node-lease", "kube-public", "kube-system")
PRIORITY_CLASSES = {
    "system-cluster-critical": (2000000000, "must run in the cluster"),
    "system-node-critical": (2000001000, "must not leave their node"),
}


def bootstrap_objects() -> Iterator[Write]:
    """Yield the writes that initialize a cluster. A write conflicts if its object already
    exists.
    """
    for name in NAMESPACES:
        labels = {"kubernetes.io/metadata.name": name}
        yield _create(f"namespaces/{name}", {"metadata": {"labels": labels}})
    yield from maintained_objects()
    labels = {
        "k8s-app": "kube-dns",
        "kubernetes.io/cluster-service": "true",
        "kubernetes.io/name": "KubeDNS",
    }
    ports = [
        {"name": name, "port": 53, "protocol": protocol, "targetPort": 53}
        for name, protocol in (("dns", "UDP"), ("dns-tcp", "TCP"))
    ]
    yield _service(DNS_SERVICE, CLUSTER_DNS_IP, labels, ports, selector=DNS_LABELS)
    yield _create(COREFILE_KEY, {"data": {"Corefile": COREFILE}})
    yield _create(
        "storageclasses.storage.k8s.io/standard",
        {
            "metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "allowVolumeExpansion": True,
            "provisioner": PROVISIONER,
            "reclaimPolicy": "Delete",
            "volumeBindingMode": "Immediate",
        },
    )
    yield _create(
        f"ingressclasses.networking.k8s.io/{INGRESS_CLASS}",
        {
            "metadata": {"annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}},
            "spec": {"controller": "k8s.io/ingress-nginx"},
        },
    )
    for name, (value, purpose) in PRIORITY_CLASSES.items():
        yield _create(
            f"priorityclasses.scheduling.k8s.io/{name}",
            {
                "value": value,
                "description": f"For system critical pods that {purpose}.",
                "preemptionPolicy": "PreemptLowerPriority",
            },
        )
    for key, role in standard_roles():
        yield _create(key, role)


def maintained_objects() -> Iterator[Write]:
    """Yield the initial objects that a running API server restores; the others need a restart."""
    service_cidr = {"spec": {"cidrs": [str(SERVICE_CIDR)]}}
    yield _create("servicecidrs.networking.k8s.io/kubernetes", service_cidr)
    https = {"name": "https", "port": 443, "protocol": "TCP", "targetPort": 6443}
    labels = {"component": "apiserver", "provider": "kubernetes"}
    yield _service("services/default/kubernetes", "10.96.0.1", labels, [https])


def _service(
    key: str, address: str, labels: dict[str, str], ports: list[dict[str, Any]], **fields: Any
) -> Write:
    spec = {
        "type": "ClusterIP",
        "clusterIP": address,
        "clusterIPs": [address],
        "internalTrafficPolicy": "Cluster",
        "ipFamilies": ["IPv4"],
        "ipFamilyPolicy": "SingleStack",
        "ports": ports,
        "sessionAffinity": "None",
        **fields,
    }
    return _create(key, {"metadata": {"labels": labels}, "spec": spec})


def _create(key: str, value: dict[str, Any]) -> Write:
    return Write(key, value, 0)

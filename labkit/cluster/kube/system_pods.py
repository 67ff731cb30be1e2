"""The objects in kube-system that show what every node runs: a DNS server and kube-proxy.

Both are parts of labkitd, not containers. Like static pods, they appear as mirror pods that belong
to their node: the API can read them and their logs, but a deleted one comes back.
"""

from __future__ import annotations

from collections.abc import Iterator

from labkit.base.kubeapi.pods import BUILT_IN_ANNOTATION
from labkit.base.types import Json, JsonDict

CLUSTER_DNS_IP = "10.96.0.10"
"""The address of the cluster's DNS Service, at which every node's own server listens."""
DNS_LABELS = {"k8s-app": "kube-dns"}
COMPONENTS = ("kube-dns", "kube-proxy")
COREFILE_KEY = "configmaps/kube-system/coredns"
COREFILE = """\
# The lab's DNS server is not CoreDNS. It behaves as this file describes, and
# follows one edit: add the line `log` to see each query in `kubectl logs`.
.:53 {
    errors
    kubernetes cluster.local in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    forward . /etc/resolv.conf
    reload
    loadbalance
}
"""


def _lines(corefile: str) -> list[str]:
    lines = (" ".join(line.partition("#")[0].split()) for line in corefile.splitlines())
    return [line for line in lines if line]


def _lines_of(config_map: Json) -> list[str]:
    return _lines((config_map.get("data") or {}).get("Corefile", ""))


def logs_queries(config_map: Json) -> bool:
    """Return whether the Corefile in the `coredns` ConfigMap has the plugin `log`."""
    return "log" in _lines_of(config_map)


def ignored_plugins(config_map: Json) -> Iterator[str]:
    """Yield the lines of an edited Corefile that the lab's DNS server does not follow."""
    followed = {"log", *_lines(COREFILE)}
    yield from [line[:80] for line in _lines_of(config_map) if line not in followed][:10]


def system_pod(component: str, node: Json, *, is_ready: bool, since: str) -> JsonDict:
    """Return the mirror pod of a component on a node whose readiness last changed at `since`."""
    metadata, is_dns = node["metadata"], component == "kube-dns"
    addresses = {item["type"]: item["address"] for item in node["status"]["addresses"]}
    host_ip = addresses["InternalIP"]
    pod_ip = CLUSTER_DNS_IP if is_dns else host_ip
    container: JsonDict = {"name": component, "image": f"labkit.io/built-in/{component}"}
    if is_dns:
        container["ports"] = [
            {"name": "dns", "containerPort": 53, "protocol": "UDP"},
            {"name": "dns-tcp", "containerPort": 53, "protocol": "TCP"},
        ]
    started_at = metadata["creationTimestamp"]
    owner = {"apiVersion": "v1", "kind": "Node", "name": metadata["name"], "uid": metadata["uid"]}
    return {
        "metadata": {
            "labels": {"k8s-app": component},
            "annotations": {
                BUILT_IN_ANNOTATION: "labkitd runs this for the node, without a container",
                "kubernetes.io/config.mirror": metadata["uid"],
            },
            "ownerReferences": [{**owner, "controller": True}],
        },
        "spec": {
            "containers": [container],
            "hostNetwork": not is_dns,
            "nodeName": metadata["name"],
            "priorityClassName": "system-node-critical",
            "terminationGracePeriodSeconds": 0,
            "tolerations": [{"operator": "Exists"}],
        },
        "status": {
            "phase": "Running",
            "conditions": [
                {"type": type_, "status": str(is_true), "lastTransitionTime": time}
                for type_, is_true, time in (
                    ("Initialized", True, started_at),
                    ("Ready", is_ready, since),
                    ("ContainersReady", is_ready, since),
                    ("PodScheduled", True, started_at),
                )
            ],
            "containerStatuses": [
                {
                    "name": component,
                    "image": container["image"],
                    "imageID": "",
                    "ready": is_ready,
                    "restartCount": 0,
                    "started": True,
                    "state": {"running": {"startedAt": started_at}},
                }
            ],
            "hostIP": host_ip,
            "podIP": pod_ip,
            "podIPs": [{"ip": pod_ip}],
            "startTime": started_at,
        },
    }

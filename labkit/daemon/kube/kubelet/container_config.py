"""Translation of a pod's containers to the engine's /containers/create requests."""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.kubeapi.quantity import amount, millis
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.pod_names import dns_settings, kernel_hostname
from labkit.cluster.kube.scheduler.node_admission import sysctl_name
from labkit.host.isolation.cgroups.driver import PARENT_PREFIX
from labkit.host.network.pod_network import POD_ADDRESS

PAUSE = "registry.k8s.io/pause:3.10"
CLUSTER_LABEL = "io.kubernetes.cluster"
ATTEMPT = "annotation.io.kubernetes.container.restartCount"
TERMINATION_MESSAGE_POLICY = "annotation.io.kubernetes.container.terminationMessagePolicy"
_CPU_SHARES_MIN = 2
_FIRST_USERNS_SLOT, _USERNS_SLOTS = 0x3000, 0x4000
"""The blocks of 65,536 IDs for pods: above those of /etc/subuid, and below 2**31."""


class RunAs(NamedTuple):
    """A container's `User` and `GroupAdd`."""

    name: str
    groups: list[str]


def container_name(pod: Json, container: str, attempt: int) -> str:
    """Return a container's name in the format of the kubelet's dockershim."""
    metadata = pod["metadata"]
    return f"k8s_{container}_{metadata['name']}_{metadata['namespace']}_{metadata['uid']}_{attempt}"


def labels_of(pod: Json, container: str, attempt: int, cluster: str) -> dict[str, str]:
    """Return the labels by which a kubelet recognizes its containers."""
    metadata = pod["metadata"]
    return {
        CLUSTER_LABEL: cluster,
        "io.kubernetes.container.name": container,
        "io.kubernetes.pod.name": metadata["name"],
        "io.kubernetes.pod.namespace": metadata["namespace"],
        "io.kubernetes.pod.uid": metadata["uid"],
        ATTEMPT: str(attempt),
    }


def container_of(pod: Json, name: str) -> Json:
    """Return the spec of a pod's container, by name."""
    spec = pod["spec"]
    container: Json = next(
        item
        for kind in ("containers", "initContainers", "ephemeralContainers")
        for item in spec.get(kind) or ()
        if item["name"] == name
    )
    return container


def format_container(pod: Json, container: Json) -> str:
    """Format a pod and container as the kubelet does in error messages."""
    metadata = pod["metadata"]
    return (
        f'pod: "{metadata["name"]}_{metadata["namespace"]}({metadata["uid"]})", '
        f"container: {container['name']}"
    )


def sandbox_body(
    pod: Json, attempt: int, cluster: str, address: str, names: Sequence[str] = ()
) -> dict[str, Any]:
    """Return the create request for a pod's sandbox, which only holds its namespaces."""
    spec = pod["spec"]
    on_host = bool(spec.get("hostNetwork"))
    labels = labels_of(pod, "POD", attempt, cluster)
    return {
        "Image": PAUSE,
        "Hostname": "" if on_host else kernel_hostname(pod),
        "Labels": {**labels, POD_ADDRESS: address},
        "HostConfig": {
            # NodeContext.connect adds the pod's interface after the start, as a CNI plugin would.
            "NetworkMode": "host" if on_host else "none",
            "IpcMode": "host" if spec.get("hostIPC") else "shareable",
            "PidMode": "host" if spec.get("hostPID") else "",
            "RestartPolicy": {"Name": "no"},
            # The OOM killer takes the sandbox last, because the pod's network ends with it.
            "OomScoreAdj": -998,
            "CgroupParent": cgroup_parent(pod),
            **_dns_config(pod, names),
            "Sysctls": {
                sysctl_name(item["name"]): str(item["value"])
                for item in (spec.get("securityContext") or {}).get("sysctls") or ()
            },
        },
    }


def _dns_config(pod: Json, servers: Sequence[str]) -> dict[str, Any]:
    """Return the engine's DNS settings for a pod's `dnsPolicy` and `dnsConfig`."""
    config = dict(zip(("Dns", "DnsSearch", "DnsOptions"), dns_settings(pod, servers), strict=True))
    return {name: values for name, values in config.items() if values}


def container_body(
    pod: Json,
    container: Json,
    *,
    labels: Mapping[str, str],
    sandbox: str,
    environment: Mapping[str, str],
    command: Sequence[str] | None,
    args: Sequence[str] | None,
    binds: Sequence[str],
    user: RunAs,
    node: str = "",
    names: Sequence[str] = (),
) -> dict[str, Any]:
    """Return the create request for a container in the namespaces of its sandbox.

    With hostNetwork the container gets the node's host name and its own resolver settings.
    """
    body: dict[str, Any] = {
        "Image": container["image"],
        "Labels": dict(labels),
        "Env": [f"{name}={text}" for name, text in environment.items()],
        "WorkingDir": container.get("workingDir") or "",
        "Tty": bool(container.get("tty")),
        "OpenStdin": bool(container.get("stdin")),
        "StdinOnce": bool(container.get("stdinOnce")),
        "User": user.name,
        "Healthcheck": {"Test": ["NONE"]},  # the kubelet runs the probes
        "HostConfig": _host_config(pod, container, sandbox, binds) | {"GroupAdd": user.groups},
    }
    if pod["spec"].get("hostNetwork"):
        body["Hostname"] = node
        body["HostConfig"] |= _dns_config(pod, names)
    if command is not None:
        body["Entrypoint"] = list(command)
        # In Kubernetes, `command` also discards the image's CMD.
        body["Cmd"] = list(args or ())
    elif args is not None:
        body["Cmd"] = list(args)
    return body


def security_setting(pod: Json, container: Json, name: str) -> Any:
    """Return a securityContext field of the container, or else of its pod."""
    value = (container.get("securityContext") or {}).get(name)
    return value if value is not None else (pod["spec"].get("securityContext") or {}).get(name)


def _host_config(pod: Json, container: Json, sandbox: str, binds: Sequence[str]) -> dict[str, Any]:
    spec = pod["spec"]
    security = container.get("securityContext") or {}
    return {
        "NetworkMode": "host" if spec.get("hostNetwork") else f"container:{sandbox}",
        "IpcMode": "host" if spec.get("hostIPC") else f"container:{sandbox}",
        "PidMode": _pid_mode(spec, sandbox),
        "RestartPolicy": {"Name": "no"},
        "Binds": list(binds),
        "Privileged": bool(security.get("privileged")),
        "ReadonlyRootfs": bool(security.get("readOnlyRootFilesystem")),
        **_capabilities(security.get("capabilities") or {}),
        "SecurityOpt": _security(pod, container),
        "CgroupParent": cgroup_parent(pod),
        **container_resources(pod, container),
    }


def resource_settings(resources: Json) -> dict[str, int]:
    """Return the HostConfig fields for the `resources` of a container or a pod."""
    limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
    cpu_request = requests.get("cpu", limits.get("cpu", "0"))
    memory = amount(limits.get("memory", "0"))
    return {
        "Memory": memory,
        "MemorySwap": memory,  # pods do not swap
        "NanoCpus": millis(limits.get("cpu", "0")) * 1_000_000,
        # One CPU is 1,024 shares, and the kernel's minimum is 2.
        "CpuShares": max(_CPU_SHARES_MIN, millis(cpu_request) * 1024 // 1000),
    }


def container_resources(pod: Json, container: Json) -> dict[str, int]:
    """Return the HostConfig fields for a container's resources. A missing limit is its pod's."""
    own = resource_settings(container.get("resources") or {})
    inherited = resource_settings(pod["spec"].get("resources") or {})
    return {name: value or inherited[name] for name, value in own.items()}


def cgroup_parent(pod: Json) -> str:
    """Return the name of the cgroup that enforces a pod's own resources, or "" if it has none."""
    return f"{PARENT_PREFIX}{pod['metadata']['uid']}" if pod["spec"].get("resources") else ""


def userns_mode(address: str) -> str:
    """Return the UsernsMode for a pod with its own user IDs.

    The range follows from the pod's address, so it differs between pods even across nodes, which
    share one kernel.
    """
    slot = _FIRST_USERNS_SLOT + int(ipaddress.ip_address(address)) % _USERNS_SLOTS
    return f"range:{slot << 16}"


def _pid_mode(spec: Json, sandbox: str) -> str:
    if spec.get("hostPID"):
        return "host"
    return f"container:{sandbox}" if spec.get("shareProcessNamespace") else ""


def _capabilities(capabilities: Json) -> dict[str, list[str]]:
    """Return CapAdd and CapDrop. In containerd a drop wins over an add; in Docker it may not."""
    add, drop = (
        [str(name).upper().removeprefix("CAP_") for name in capabilities.get(field) or ()]
        for field in ("add", "drop")
    )
    return {"CapAdd": [name for name in add if name not in drop], "CapDrop": drop}


def _security(pod: Json, container: Json) -> list[str]:
    options = []
    if (container.get("securityContext") or {}).get("allowPrivilegeEscalation") is False:
        options.append("no-new-privileges")
    # Kubernetes' default is Unconfined. Here the kernel is the user's own, so a pod without a
    # profile is filtered, as with the kubelet's `seccompDefault`.
    if (security_setting(pod, container, "seccompProfile") or {}).get("type") == "Unconfined":
        options.append("seccomp=unconfined")
    return options

"""The node as its pods see it: IP addresses, links, referenced objects and environment."""

from __future__ import annotations

import asyncio
import base64
import ipaddress
import json
import os
import re
import socket
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter, NotFound, Unavailable, Unsupported
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.unenforceable import field_refusal
from labkit.cluster.kube.kubelet.environment import Lookup
from labkit.cluster.kube.network_policy import PodPolicyGroup
from labkit.cluster.kube.volumes import (
    VOLUME_ROOT,
    claim_name_of,
    foreign_claim_error,
    provisioned_directory,
)
from labkit.host.isolation.spec import HostNamespaces
from labkit.host.network.firewall.network_policy import set_network_policies
from labkit.host.network.namespaces import NamespaceWorker, open_namespace
from labkit.host.network.pod_network import PodLinks

_DOCKER_HUB_HOSTS = ("index.docker.io", "registry-1.docker.io")


class PodIpAllocator:
    """The allocator of a node's pod IPs. A released address is reused last."""

    def __init__(self, network: ipaddress.IPv4Network) -> None:
        self._first = int(network.network_address)
        self._size = network.num_addresses
        self._taken: set[int] = set()
        self._last = 1
        """The offset allocated last. The first address belongs to the node."""

    def take(self, address: str) -> None:
        """Mark an address as allocated."""
        if address:
            self._taken.add(int(ipaddress.IPv4Address(address)) - self._first)

    def next(self) -> str:
        """Allocate a free address. Raises Unavailable."""
        for step in range(1, self._size):
            # Skip the network's address, the node's and the broadcast address.
            offset = 2 + (self._last - 2 + step) % (self._size - 3)
            if offset not in self._taken:
                self._taken.add(offset)
                self._last = offset
                return str(ipaddress.IPv4Address(self._first + offset))
        raise Unavailable("no IP addresses available in range set")

    def release(self, address: str) -> None:
        """Return an address to the pool."""
        if address:
            self._taken.discard(int(ipaddress.IPv4Address(address)) - self._first)


class NodeContext:
    """The resources and objects that one node provides to its pods."""

    def __init__(
        self,
        node: str,
        address: str,
        cluster: str,
        host: HostNamespaces,
        pods: ipaddress.IPv4Network,
        every_pod: ipaddress.IPv4Network,
        allocatable: Mapping[str, str],
    ) -> None:
        self.node = node
        self.address = address
        self.cluster = cluster
        self.allocatable = allocatable
        self.objects: Mapping[str, Json] = {}
        """The ConfigMaps, Secrets and other objects that the node's pods reference, by key."""
        self.addresses = PodIpAllocator(pods)
        self.names: tuple[str, ...] = ()
        """The cluster's DNS servers."""
        self._host = host
        self._worker = NamespaceWorker()
        self.links = PodLinks(host.net, self._worker, pods, every_pod)
        self.uid_by_address: dict[str, str] = {}
        """The pod that was last given each address."""
        self._policy_rules: Sequence[PodPolicyGroup] = ()
        self._applied_rules: list[PodPolicyGroup] | None = None
        """The rules in the kernel, by address; None while a previous kubelet's may be there."""
        self._policy_lock = asyncio.Lock()

    def close(self) -> None:
        """Stop the namespace worker. The links remain."""
        self._worker.close()

    async def connect(self, uid: str, process: int, address: str) -> None:
        """Apply a pod's NetworkPolicies, then give it its interface. Raises LabkitError.

        `process` runs in the pod's namespaces.
        """
        self.uid_by_address[address] = uid
        # The kernel may still have the rules of the pod that had this address before.
        rules = (*self._policy_rules, *(self._applied_rules or ()))
        if any(uid in rule.pods or address in rule.pods for rule in rules):
            await self._apply_policies()
        namespace = open_namespace(process)
        try:
            await self.links.connect(uid, namespace, address)
        finally:
            os.close(namespace)

    async def set_network_policies(self, guards: Sequence[PodPolicyGroup]) -> None:
        """Replace the NetworkPolicy rules of the node's pods. Raises NetlinkError."""
        self._policy_rules = guards
        await self._apply_policies()

    async def _apply_policies(self) -> None:
        async with self._policy_lock:
            desired = []
            for rule in self._policy_rules:
                uids = set(rule.pods)
                if addresses := [ip for ip, uid in self.uid_by_address.items() if uid in uids]:
                    desired.append(rule._replace(pods=tuple(addresses)))
            if desired != self._applied_rules:
                await self._worker.run(self._host.net, lambda: set_network_policies(desired))
                self._applied_rules = desired

    async def socket(self) -> socket.socket:
        """Create a TCP socket in this node's network namespace."""
        return await self._worker.run(
            self._host.net, lambda: socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        )

    # -- objects and environment for pods ----------------------------------------------------------

    def lookup(self, pod: Json) -> Lookup:
        """Return a function that looks up objects in the pod's namespace."""
        namespace = pod["metadata"]["namespace"]
        return lambda kind, name: self.objects.get(f"{kind}/{namespace}/{name}")

    def resolve_volume(self, pod: Json, volume: Json) -> Json:
        """Return a volume, resolving a claim to its bound volume. Raises NotFound and
        Unavailable.
        """
        if not (name := claim_name_of(pod, volume)):
            return volume
        claim = self.lookup(pod)("persistentvolumeclaims", name)
        if claim is None:
            raise NotFound(f'persistentvolumeclaim "{name}" not found')
        if error := foreign_claim_error(pod, claim):
            raise InvalidParameter(error)
        persistent_volume = self.objects.get(f"persistentvolumes/{claim['spec'].get('volumeName')}")
        if persistent_volume is None or (claim.get("status") or {}).get("phase") != "Bound":
            raise Unavailable(f'persistentvolumeclaim "{name}" is not bound to a volume yet')
        if problem := mode_problem(pod, volume["name"], claim["spec"].get("volumeMode")):
            raise InvalidParameter(problem)
        if way_on := field_refusal(
            "mountOptions", persistent_volume["spec"].get("mountOptions", ())
        ):
            raise Unsupported(
                f'cannot mount persistentvolumeclaim "{name}": this lab does not implement '
                f"mountOptions: {way_on}"
            )
        source = persistent_volume["spec"].get("hostPath") or persistent_volume["spec"].get("local")
        if source is None:
            raise Unsupported(
                f'cannot mount persistentvolumeclaim "{name}": this lab does not support '
                "its volume type"
            )
        if directory := provisioned_directory(
            persistent_volume
        ):  # the controller may not have migrated it yet
            source = {**source, "path": f"{VOLUME_ROOT}/{directory}"}
        # A claimed volume is writable, whichever user the pod's containers run as.
        resolved = {"name": volume["name"], "hostPath": source, "isClaimed": True}
        if "local" in persistent_volume["spec"]:
            resolved["localVolume"] = persistent_volume["metadata"]["name"]
        # The kubelet leaves a hostPath alone, but a provisioned directory stands for a disk.
        resolved["takesFsGroup"] = bool(directory) or "localVolume" in resolved
        return resolved

    def variables(self, pod: Json) -> dict[str, str]:
        """Return the environment variables for the Services of a pod's namespace and for
        the API.
        """
        service_links = pod["spec"].get("enableServiceLinks") is not False
        namespace = pod["metadata"]["namespace"]
        env: dict[str, str] = {}
        for key, service in self.objects.items():
            if not key.startswith("services/"):
                continue
            service_namespace, name = key.split("/")[1:]
            if (service_namespace == namespace and service_links) or (service_namespace, name) == (
                "default",
                "kubernetes",
            ):
                env |= _service_variables(name, service["spec"])
        return env

    def credentials(self, pod: Json, image: str) -> Mapping[str, Any] | None:
        """Return the credentials for an image's registry from the pod's `imagePullSecrets`."""
        lookup = self.lookup(pod)
        for item in pod["spec"].get("imagePullSecrets") or ():
            auths = _auths((lookup("secrets", item.get("name", "")) or {}).get("data") or {})
            if servers := [server for server in auths if _serves(server, image)]:
                server = max(servers, key=_scope)  # the longest path; a name before a wildcard
                return {**_account(auths[server]), "serveraddress": server}
        return None


def mode_problem(pod: Json, volume: str, mode: str | None) -> str:
    """Return an error message if a container uses a volume against its volumeMode, or ""."""
    mode = mode or "Filesystem"
    wrong_field = "volumeDevices" if mode == "Filesystem" else "volumeMounts"
    spec = pod["spec"]
    for container in [*(spec.get("initContainers") or ()), *spec["containers"]]:
        if any(usage["name"] == volume for usage in container.get(wrong_field) or ()):
            return f"volume {volume} has volumeMode {mode}, but is specified in {wrong_field}"
    return ""


def _auths(data: Json) -> dict[str, Json]:
    """Return the entries of a pull secret by server. A malformed secret has none."""
    try:
        if ".dockerconfigjson" in data:
            auths = json.loads(base64.b64decode(data[".dockerconfigjson"]))["auths"]
        else:  # the type kubernetes.io/dockercfg
            auths = json.loads(base64.b64decode(data[".dockercfg"]))
        return {server: dict(entry) for server, entry in dict(auths).items()}
    except (ValueError, KeyError, TypeError):
        return {}


def _scope(server: str) -> tuple[str, str]:
    """Return the host and the repository prefix of an entry in a Docker configuration."""
    host, _, path = server.removeprefix("https://").removeprefix("http://").partition("/")
    host = "docker.io" if host in _DOCKER_HUB_HOSTS else host
    # A key may be the URL of the API, whose version is no part of a repository name.
    return host, re.sub(r"^v[12](/|$)", "", path)


def _serves(server: str, image: str) -> bool:
    """Return whether an entry's credentials may be sent for an image. `*` stays in one label."""
    (host, prefix), reference = _scope(server), parse(image)
    patterns, labels = (re.split("([.:])", name) for name in (host, reference.domain))
    return (
        len(patterns) == len(labels)
        and all(map(fnmatchcase, labels, patterns))
        and reference.path.startswith(prefix)
    )


def _account(entry: Json) -> dict[str, str]:
    if entry.get("auth"):
        try:
            user, _, password = base64.b64decode(entry["auth"]).decode().partition(":")
        except (TypeError, ValueError):
            return {}
        return {"username": user, "password": password}
    return {name: str(entry.get(name) or "") for name in ("username", "password")}


def _service_variables(name: str, spec: Json) -> dict[str, str]:
    address = spec.get("clusterIP")
    ports = spec.get("ports") or ()
    if not address or address == "None" or not ports:
        return {}
    service_name = name.upper().replace("-", "_")
    env = {
        f"{service_name}_SERVICE_HOST": address,
        f"{service_name}_SERVICE_PORT": str(ports[0]["port"]),
    }
    for item in ports:
        if item.get("name"):
            label = item["name"].upper().replace("-", "_")
            env[f"{service_name}_SERVICE_PORT_{label}"] = str(item["port"])
    for item in ports:
        protocol, number = str(item.get("protocol") or "TCP"), item["port"]
        url = f"{protocol.lower()}://{address}:{number}"
        env.setdefault(f"{service_name}_PORT", url)
        prefix = f"{service_name}_PORT_{number}_{protocol}"
        env |= {
            prefix: url,
            f"{prefix}_PROTO": protocol.lower(),
            f"{prefix}_PORT": str(number),
            f"{prefix}_ADDR": address,
        }
    return env

"""A pod's host name, /etc/hosts and resolver settings, as the kubelet derives them."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.errors import InvalidParameter
from labkit.base.types import Json

_DOMAIN = "cluster.local"
_KERNEL_HOSTNAME_MAX = 64
_LOCAL_HOSTS = """127.0.0.1\tlocalhost
::1\tlocalhost ip6-localhost ip6-loopback
fe00::0\tip6-localnet
fe00::0\tip6-mcastprefix
fe00::1\tip6-allnodes
fe00::2\tip6-allrouters
"""


def _names(pod: Json) -> list[str]:
    """Return a pod's fully qualified name, if it has a subdomain, and then its host name."""
    spec, metadata = pod["spec"], pod["metadata"]
    override = spec.get("hostnameOverride")
    name = str(override or spec.get("hostname") or metadata["name"])[:63].rstrip("-.")
    if override or not spec.get("subdomain"):
        return [name]
    return [f"{name}.{spec['subdomain']}.{metadata['namespace']}.svc.{_DOMAIN}", name]


def kernel_hostname(pod: Json) -> str:
    """Return the host name of a pod's UTS namespace. Raises InvalidParameter if it is too long."""
    name = _names(pod)[0 if pod["spec"].get("setHostnameAsFQDN") else -1]
    if len(name) > _KERNEL_HOSTNAME_MAX:
        raise InvalidParameter(
            f"failed to construct FQDN from pod hostname and cluster domain, FQDN {name} is too "
            f"long ({_KERNEL_HOSTNAME_MAX} characters is the max, {len(name)} characters requested)"
        )
    return name


def hosts_file(pod: Json, address: str, node_hosts: str) -> str:
    """Return a pod's /etc/hosts. With hostNetwork it is based on `node_hosts`, the node's own."""
    if pod["spec"].get("hostNetwork"):
        text = f"# Kubernetes-managed hosts file (host network).\n{node_hosts}"
    else:
        own_line = "\t".join([address, *_names(pod)])
        text = f"# Kubernetes-managed hosts file.\n{_LOCAL_HOSTS}{own_line}\n"
    if aliases := pod["spec"].get("hostAliases"):
        text += "\n# Entries added by HostAliases.\n"
        for alias in aliases:
            text += "\t".join([alias["ip"], *(alias.get("hostnames") or ())]) + "\n"
    return text


def dns_settings(
    pod: Json, cluster_servers: Sequence[str]
) -> tuple[list[str], list[str], list[str]]:
    """Return the name servers, search domains and options for `dnsPolicy` and `dnsConfig`."""
    spec = pod["spec"]
    policy, config = spec.get("dnsPolicy") or "ClusterFirst", spec.get("dnsConfig") or {}
    servers, searches = config.get("nameservers") or [], config.get("searches") or []
    options = {item["name"]: item.get("value") for item in config.get("options") or ()}
    in_cluster = policy == "ClusterFirstWithHostNet" or (
        policy == "ClusterFirst" and not spec.get("hostNetwork")
    )
    if in_cluster and cluster_servers:
        namespace = pod["metadata"]["namespace"]
        servers = [*cluster_servers, *servers]
        searches = [f"{namespace}.svc.{_DOMAIN}", f"svc.{_DOMAIN}", _DOMAIN, *searches]
        options = {"ndots": "5", **options}
    return (
        list(dict.fromkeys(servers)),
        list(dict.fromkeys(searches)),
        [f"{name}:{value}" if value else name for name, value in options.items()],
    )

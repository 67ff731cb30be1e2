"""Conversion of a normalised service to the body of POST /containers/create."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.compose import labels
from labkit.commands.compose.convert.host_config import host_config
from labkit.commands.compose.convert.mounts import mounts
from labkit.commands.compose.planning.plan import STARTED
from labkit.commands.compose_file.model import Project


@dataclass(frozen=True, slots=True)
class CreateOptions:
    """The inputs for creating a container, apart from its service definition.

    `image` is the image's inspect data, and `inherited` the mounts of the container being replaced.
    `owners` maps each service whose namespaces or volumes may be shared to a container id, and
    `linked` maps each service that may be linked to a container name.
    """

    name: str
    image_name: str
    image: Mapping[str, Any]
    config_hash: str
    number: int = 1
    one_off: bool = False
    auto_remove: bool = False
    inherited: Sequence[Mapping[str, Any]] = ()
    owners: Mapping[str, str] | None = None
    linked: Mapping[str, str] | None = None
    aliases: bool = True
    replaces: str = ""


_INTERFACE = "com.docker.network.endpoint.ifname"
_STRING_FIELDS = {
    "hostname": "Hostname",
    "domainname": "Domainname",
    "user": "User",
    "working_dir": "WorkingDir",
    "stop_signal": "StopSignal",
}


def create_body(
    project: Project, service_name: str, service: JsonDict, making: CreateOptions
) -> JsonDict:
    """Return the container create request. Raises CommandError for an unsupported setting."""
    body: JsonDict = {
        "Image": making.image_name,
        "Labels": _labels(project, service_name, service, making),
        "AttachStdout": True,
        "AttachStderr": True,
        **_config(service),
    }
    host = host_config(service, project.working_dir, making.owners or {})
    binds, mounted, anonymous = mounts(project, service, making.image, making.inherited)
    if anonymous:
        body["Volumes"] = {target: {} for target in anonymous}
    host |= {key: value for key, value in (("Binds", binds), ("Mounts", mounted)) if value}
    if making.auto_remove:
        host["AutoRemove"] = True
    if making.one_off and service.get("stdin_open"):
        body |= {"AttachStdin": True, "StdinOnce": True}
    body["HostConfig"] = host
    if host.get("NetworkMode") in ("bridge", "default"):
        # The default bridge has no DNS server, so the engine writes links into /etc/hosts.
        host["Links"] = _all_links(project, service, making)
    if not host.get("NetworkMode"):
        host["NetworkMode"], endpoints = _endpoints(project, service_name, service, making)
        body["NetworkingConfig"] = {"EndpointsConfig": endpoints}
    return body


def _config(service: JsonDict) -> JsonDict:
    """Return the fields of a container's Config that depend only on its service."""
    config: JsonDict = {
        "Tty": bool(service.get("tty")),
        "OpenStdin": bool(service.get("stdin_open")),
        "Env": _environment(service.get("environment") or {}),
    }
    for key, field in _STRING_FIELDS.items():
        if service.get(key):
            config[field] = str(service[key])
    for key, field in (("command", "Cmd"), ("entrypoint", "Entrypoint")):
        if service.get(key) is not None:
            config[field] = [str(arg) for arg in service[key]]
    if service.get("stop_grace_period"):
        config["StopTimeout"] = _nanoseconds(service["stop_grace_period"]) // 1_000_000_000
    if ports := _exposed_ports(service):
        config["ExposedPorts"] = {port: {} for port in ports}
    if (health := _healthcheck(service.get("healthcheck"))) is not None:
        config["Healthcheck"] = health
    return config


def _exposed_ports(service: JsonDict) -> list[str]:
    exposed = [str(port) for port in service.get("expose") or ()]
    published = [
        f"{mapping['target']}/{mapping.get('protocol') or 'tcp'}"
        for mapping in service.get("ports") or ()
    ]
    return [port if "/" in port else f"{port}/tcp" for port in (*exposed, *published)]


def _labels(
    project: Project, name: str, service: JsonDict, options: CreateOptions
) -> dict[str, str]:
    result = {str(key): str(value or "") for key, value in (service.get("labels") or {}).items()}
    result |= {
        labels.PROJECT: project.name,
        labels.SERVICE: name,
        labels.ONE_OFF: "True" if options.one_off else "False",
        labels.CONFIG_HASH: options.config_hash,
        labels.NUMBER: str(options.number),
        labels.CONFIG_FILES: ",".join(map(str, project.files)),
        labels.WORKING_DIR: str(project.working_dir),
        labels.DEPENDS_ON: depends_on_label(service),
        labels.IMAGE: str(options.image.get("Id") or ""),
        labels.VERSION: labels.VERSION_TEXT,
    }
    if project.env_files:
        result[labels.ENVIRONMENT_FILE] = ",".join(project.env_files)
    if options.replaces:
        result[labels.REPLACES] = options.replaces
    return result


def depends_on_label(service: JsonDict) -> str:
    """Return the depends_on label, which lets `down` work without the file.

    Example: `db:service_healthy:false,cache:service_started:false`.
    """
    return ",".join(
        f"{name}:{spec.get('condition') or STARTED}:{str(bool(spec.get('restart'))).lower()}"
        for name, spec in (service.get("depends_on") or {}).items()
    )


def _environment(values: Mapping[str, Any]) -> list[str]:
    return [name if value is None else f"{name}={value}" for name, value in values.items()]


def _nanoseconds(value: Any) -> int:
    return int(value) if isinstance(value, int) else parse_duration_ns(str(value))


def _healthcheck(check: JsonDict | None) -> JsonDict | None:
    if not check:
        return None
    if check.get("disable"):
        return {"Test": ["NONE"]}
    health: JsonDict = {}
    if check.get("test"):
        test = check["test"]
        health["Test"] = (
            ["CMD-SHELL", test] if isinstance(test, str) else [str(arg) for arg in test]
        )
    for key, field in (
        ("interval", "Interval"),
        ("timeout", "Timeout"),
        ("start_period", "StartPeriod"),
        ("start_interval", "StartInterval"),
    ):
        if check.get(key):
            health[field] = _nanoseconds(check[key])
    if check.get("retries"):
        health["Retries"] = int(check["retries"])
    return health


# -- networks ------------------------------------------------------------------------------


def networks_by_priority(service: JsonDict) -> list[str]:
    """Return a service's network keys by priority. The first provides the default route."""
    networks: dict[str, JsonDict | None] = service.get("networks") or {}
    return sorted(networks, key=lambda key: (-int((networks[key] or {}).get("priority") or 0), key))


def _endpoints(
    project: Project, name: str, service: JsonDict, making: CreateOptions
) -> tuple[str, JsonDict]:
    """Return the network mode, and the endpoint settings by the networks' engine names."""
    keys = networks_by_priority(service)
    if not keys:
        return "none", {}
    endpoints: JsonDict = {}
    for key in keys:
        if key not in project.networks:
            raise CommandError(
                f'service "{name}" refers to undefined network {key}: invalid compose project'
            )
        attachment = service["networks"][key] or {}
        aliases = [making.name]
        if making.aliases:
            aliases += [name, *attachment.get("aliases", ())]
        endpoint: JsonDict = {"Aliases": aliases}
        if links := _all_links(project, service, making):
            endpoint["Links"] = links
        address = {
            "IPv4Address": attachment.get("ipv4_address"),
            "IPv6Address": attachment.get("ipv6_address"),
            "LinkLocalIPs": attachment.get("link_local_ips"),
        }
        if any(address.values()):
            endpoint["IPAMConfig"] = {key: value for key, value in address.items() if value}
        mac = attachment.get("mac_address") or (
            service.get("mac_address") if key == keys[0] else None
        )
        if mac:
            endpoint["MacAddress"] = mac
        options = {k: str(v) for k, v in (attachment.get("driver_opts") or {}).items()}
        if attachment.get("interface_name"):
            options[_INTERFACE] = str(attachment["interface_name"])
        if options:
            endpoint["DriverOpts"] = options
        if attachment.get("gw_priority"):
            endpoint["GwPriority"] = int(attachment["gw_priority"])
        endpoints[project.networks[key]["name"]] = endpoint
    return str(project.networks[keys[0]]["name"]), endpoints


def _all_links(project: Project, service: JsonDict, making: CreateOptions) -> list[str]:
    return [*(service.get("external_links") or ()), *_links(project, service, making)]


def _links(project: Project, service: JsonDict, making: CreateOptions) -> list[str]:
    """Convert `links: [db:database]` to `CONTAINER:ALIAS`, using the service's first container."""
    naming = labels.Naming(project.name)
    links = []
    for link in service.get("links") or ():
        target, _, alias = str(link).partition(":")
        name = (making.linked or {}).get(target) or naming.container(
            project.services.get(target) or {}, target, 1
        )
        links.append(f"{name}:{alias or target}")
    return links

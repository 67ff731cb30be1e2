"""Conversion of a task's TaskTemplate to the body of /containers/create."""

from __future__ import annotations

import base64
import math
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.cluster.swarm.objects import Assignment


def container_body(task: Assignment, networks: Mapping[str, Any] | None = None) -> JsonDict:
    """Return a task's container configuration.

    `networks` maps names to EndpointSettings; without any, the default bridge is used.
    """
    spec: Mapping[str, Any] = task.spec.get("ContainerSpec") or {}
    health = spec.get("Healthcheck")
    body: JsonDict = {
        "Image": spec.get("Image", ""),
        "Labels": dict(task.labels),
        "Env": list(spec.get("Env") or ()),
        "Hostname": spec.get("Hostname", ""),
        "WorkingDir": spec.get("Dir", ""),
        "User": spec.get("User", ""),
        "Tty": bool(spec.get("TTY")),
        "OpenStdin": bool(spec.get("OpenStdin")),
        "StopSignal": spec.get("StopSignal", ""),
        "ExposedPorts": {_port(port): {} for port in task.ports},
        "HostConfig": _host_config(task, spec),
    }
    if spec.get("Command"):
        # As in Docker, a service's Command replaces the image's ENTRYPOINT, and Args its CMD.
        body["Entrypoint"] = list(spec["Command"])
    if spec.get("Args"):
        body["Cmd"] = list(spec["Args"])
    if spec.get("StopGracePeriod") is not None:
        # Stored in the container too, for an agent that adopts it without an assignment.
        body["StopTimeout"] = math.ceil(spec["StopGracePeriod"] / 1e9)
    if health:
        body["Healthcheck"] = health
    if networks:
        body["NetworkingConfig"] = {"EndpointsConfig": dict(networks)}
        body["HostConfig"]["NetworkMode"] = next(iter(networks))
    return body


def _port(port: Mapping[str, Any]) -> str:
    return f"{port['TargetPort']}/{port.get('Protocol') or 'tcp'}"


def _host_config(task: Assignment, spec: Mapping[str, Any]) -> JsonDict:
    limits: Mapping[str, Any] = (task.spec.get("Resources") or {}).get("Limits") or {}
    dns: Mapping[str, Any] = spec.get("DNSConfig") or {}
    bindings: dict[str, list[JsonDict]] = {}
    for port in task.ports:
        number = str(port.get("PublishedPort") or "")
        bindings.setdefault(_port(port), []).append({"HostPort": number})
    host: JsonDict = {
        # The orchestrator replaces a task that has ended; its container never runs again.
        "RestartPolicy": {"Name": "no"},
        "PortBindings": bindings,
        "Mounts": [dict(mount) for mount in spec.get("Mounts") or ()],
        "ReadonlyRootfs": bool(spec.get("ReadOnly")),
        "GroupAdd": list(spec.get("Groups") or ()),
        "ExtraHosts": _hosts(spec.get("Hosts") or ()),
        "Dns": list(dns.get("Nameservers") or ()),
        "DnsSearch": list(dns.get("Search") or ()),
        "DnsOptions": list(dns.get("Options") or ()),
        "Sysctls": dict(spec.get("Sysctls") or {}),
        "CapAdd": list(spec.get("CapabilityAdd") or ()),
        "CapDrop": list(spec.get("CapabilityDrop") or ()),
        "Ulimits": list(spec.get("Ulimits") or ()),
        "OomScoreAdj": spec.get("OomScoreAdj") or 0,
        "Isolation": spec.get("Isolation", ""),
        "SecurityOpt": _security(spec.get("Privileges") or {}),
        "Memory": limits.get("MemoryBytes") or 0,
        "NanoCpus": limits.get("NanoCPUs") or 0,
    }
    if limits.get("Pids"):
        host["PidsLimit"] = limits["Pids"]
    if spec.get("Init") is not None:
        host["Init"] = bool(spec["Init"])
    if task.spec.get("LogDriver"):
        driver = task.spec["LogDriver"]
        host["LogConfig"] = {
            "Type": driver.get("Name", ""),
            "Config": dict(driver.get("Options") or {}),
        }
    return host


def _hosts(entries: Sequence[str]) -> list[str]:
    """Convert hosts(5) entries to the engine's NAME:ADDRESS form."""
    extra_hosts = []
    for entry in entries:
        address, *names = entry.split()
        extra_hosts += [f"{name}:{address}" for name in names]
    return extra_hosts


def _security(privileges: Mapping[str, Any]) -> list[str]:
    options = ["no-new-privileges"] if privileges.get("NoNewPrivileges") else []
    for key, option in (("Seccomp", "seccomp"), ("AppArmor", "apparmor")):
        mode = (privileges.get(key) or {}).get("Mode")
        if mode in ("unconfined", "disabled"):
            options.append(f"{option}=unconfined")
        elif key == "Seccomp" and mode == "custom":
            try:
                profile = base64.b64decode(privileges[key].get("Profile") or "").decode()
            except ValueError:
                raise InvalidParameter("the seccomp profile is not base64-encoded text") from None
            options.append(f"seccomp={profile}")
    context: Mapping[str, Any] = privileges.get("SELinuxContext") or {}
    if context.get("Disable"):
        options.append("label=disable")
    options += [f"label={key.lower()}:{context[key]}"
              for key in ("User", "Role", "Type", "Level") if context.get(key)]  # fmt: skip
    return options

"""`alpha generate`: write a Compose file for containers that `docker run` created.

Settings that come from the image or are engine defaults are omitted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.commands.compose.convert.host_config import PASSTHROUGH_FIELDS
from labkit.commands.compose_file.render import escaped, render_model

if TYPE_CHECKING:
    from labkit.base.types import JsonDict
    from labkit.commands.compose.invocation import ComposeCall


_COMPOSE_LABEL_PREFIX = "com.docker.compose."
# Container Config fields and the corresponding service keys.
_CONFIG = {
    "Cmd": "command",
    "Entrypoint": "entrypoint",
    "User": "user",
    "WorkingDir": "working_dir",
    "StopSignal": "stop_signal",
    "Domainname": "domainname",
    "Tty": "tty",
    "OpenStdin": "stdin_open",
}
_LIMITS = {
    "Memory": "mem_limit",
    "MemoryReservation": "mem_reservation",
    "CpuShares": "cpu_shares",
    "CpusetCpus": "cpuset",
    "PidsLimit": "pids_limit",
    "ExtraHosts": "extra_hosts",
    "GroupAdd": "group_add",
    "SecurityOpt": "security_opt",
}
_ENGINE_DEFAULTS = {"CgroupnsMode": "private", "Runtime": "labkit"}
_DEFAULT_NETWORKS = ("default", "bridge")


def generate(call: ComposeCall) -> None:
    """Print a Compose file for the named containers, or for all running ones."""
    form = call.flags["format"]
    if form not in ("yaml", "json"):
        raise CommandError(f'unsupported format "{form}"', hint="yaml or json")
    names = call.args or [row["Id"] for row in call.client.json("GET", "/containers/json")]
    if not names:
        raise CommandError(
            "no container is running", hint="name a container; docker ps -a lists them"
        )
    model: JsonDict = {"name": call.flags["name"] or call.cwd.name.lower(), "services": {}}
    for name in names:
        container = call.client.json("GET", f"/containers/{name}/json")
        image = call.client.json("GET", f"/images/{container['Image']}/json")
        service = _service(container, image.get("Config") or {})
        model["services"][container["Name"].lstrip("/")] = service
        for kind in ("networks", "volumes"):
            for resource in _resource_names(kind, service):
                # They already exist and may hold data, so mark them as external.
                model.setdefault(kind, {})[resource] = {"name": resource, "external": True}
    call.surface.out(render_model(escaped(model), form))


def _service(container: JsonDict, image: Mapping[str, Any]) -> JsonDict:
    host = container["HostConfig"]
    service = _config_keys(container, image) | _host_config_keys(host)
    service["volumes"] = _volumes(container, image.get("Volumes") or {})
    service["tmpfs"] = [
        f"{path}:{options}" if options else path
        for path, options in (host.get("Tmpfs") or {}).items()
    ]
    mode = host["NetworkMode"]
    if mode in ("host", "none") or mode.startswith("container:"):
        service["network_mode"] = mode
    else:
        attached = container["NetworkSettings"]["Networks"]
        service["networks"] = [name for name in attached if name not in _DEFAULT_NETWORKS]
    return {key: value for key, value in service.items() if value}


def _config_keys(container: JsonDict, image: Mapping[str, Any]) -> JsonDict:
    """Return the service keys for what a container's Config adds to its image's."""
    config = container["Config"]
    service: JsonDict = {"image": config["Image"]}
    for field, key in _CONFIG.items():
        if config.get(field) != image.get(field):
            service[key] = config.get(field)
    image_env = set(image.get("Env") or ())
    service["environment"] = [entry for entry in config.get("Env") or () if entry not in image_env]
    labels, image_labels = config.get("Labels") or {}, image.get("Labels") or {}
    service["labels"] = {
        key: value
        for key, value in labels.items()
        if image_labels.get(key) != value and not key.startswith(_COMPOSE_LABEL_PREFIX)
    }
    if not container["Id"].startswith(config.get("Hostname") or ""):
        service["hostname"] = config["Hostname"]
    return service


def _host_config_keys(host: JsonDict) -> JsonDict:
    service: JsonDict = {}
    for key, field in PASSTHROUGH_FIELDS.items():
        if host.get(field) != _ENGINE_DEFAULTS.get(field):
            service[key] = host.get(field)
    service |= {key: host.get(field) for field, key in _LIMITS.items()}
    if host.get("NanoCpus"):
        service["cpus"] = host["NanoCpus"] / 1e9
    restart = host["RestartPolicy"]
    if restart["Name"] not in ("", "no"):
        count = restart.get("MaximumRetryCount")
        service["restart"] = f"{restart['Name']}:{count}" if count else restart["Name"]
    service["ports"] = _ports(host.get("PortBindings") or {})
    return service


def _ports(bindings: Mapping[str, Any]) -> list[str]:
    ports = []
    for port, host_bindings in bindings.items():
        number = port.removesuffix("/tcp")
        for binding in host_bindings or ():
            host = binding.get("HostIp") or ""
            address = f"[{host}]:" if ":" in host else f"{host}:" if host else ""
            published = binding.get("HostPort") or ""
            # An engine-assigned host port is written as an empty number before the colon.
            ports.append(f"{address}{published}:{number}" if address or published else number)
    return ports


def _volumes(container: JsonDict, image_volumes: Mapping[str, Any]) -> list[str]:
    """Return a container's binds and volumes, except anonymous ones that the image declares."""
    volumes = []
    for mount in container.get("Mounts") or ():
        name, target = str(mount.get("Name") or ""), str(mount["Destination"])
        if mount["Type"] == "volume" and len(name) == 64:
            volumes += [] if target in image_volumes else [target]
        elif mount["Type"] in ("bind", "volume"):
            suffix = "" if mount.get("RW", True) else ":ro"
            volumes.append(f"{name or mount['Source']}:{target}{suffix}")
    return volumes


def _resource_names(kind: str, service: JsonDict) -> list[str]:
    """Return the names of a service's networks or named volumes, for the top-level section."""
    if kind == "networks":
        return list(service.get("networks") or ())
    sources = [str(volume).partition(":")[0] for volume in service.get("volumes") or ()]
    return [source for source in sources if not source.startswith("/")]

"""Normalisation of a merged project: defaults, env files, implied dependencies and
resource names.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from labkit.base.types import JsonDict
from labkit.commands.compose_file.collection_kinds import apply_output_format
from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.locate import ProjectLocation, read_source
from labkit.commands.compose_file.nodes import ComposeFileError, Node, plain
from labkit.commands.compose_file.schema import SECTIONS, SERVICE

_NAMESPACES = ("network_mode", "ipc", "pid", "uts", "cgroup")


def without_resets(node: Node) -> Node:
    """Return the tree without the values that are tagged `!reset`."""
    value = node.value
    if isinstance(value, dict):
        entries = {
            name: without_resets(entry) for name, entry in value.items() if entry.tag != "reset"
        }
        return Node(entries, node.mark, node.key)
    if isinstance(value, list):
        items = [without_resets(entry) for entry in value if entry.tag != "reset"]
        return Node(items, node.mark, node.key)
    return node


# Keys that are valid but unsupported here, with the reason that the warning gives.
_UNSUPPORTED_KEYS = {
    "cpu_count": "it is for Windows only; use cpus to limit CPU usage",
    "cpu_percent": "it is for Windows only; use cpus to limit CPU usage",
    "cpu_rt_period": "real-time scheduling is not supported",
    "cpu_rt_runtime": "real-time scheduling is not supported",
    "credential_spec": "it is for Windows only",
    "models": "language models are not supported",
}

# `deploy` keys about multiple nodes or rolling updates, which only Swarm implements.
_SWARM_ONLY_KEYS = (
    "endpoint_mode",
    "placement",
    "resources.reservations.generic_resources",
    "restart_policy.delay",
    "restart_policy.window",
    "rollback_config",
    "update_config",
)

# Keys that are required after merging, though a single file may omit them.
_REQUIRED_KEYS = {"depends_on": ("condition",), "ulimits": ("soft", "hard")}


def normalize_service(name: str, service: JsonDict, node: Node, place: ProjectLocation) -> JsonDict:
    """Return a service with all of Compose's defaults filled in."""
    _warn_of_ignored_keys(name, service, place)
    _check_required_keys(name, node)
    service.pop("extends", None)
    service = {"command": None, "entrypoint": None, **service}
    if service.get("pre_start") and service.get("image"):
        service["pre_start"] = [
            {"image": service["image"], **hook} for hook in service["pre_start"]
        ]
    environment: dict[str, Any] = {}
    try:
        environment |= _read_env_files(service.pop("env_file", ()), node, place)
    except ComposeFileError as error:  # raised later, and only if this service is selected
        place.unread[name] = error
    environment |= _resolved(service.get("environment", {}), place.environment)
    if environment:
        service["environment"] = environment
    labels: dict[str, str] = {}
    for path in service.pop("label_file", ()):
        file_labels = read_variables(read_source(path), place.environment, place.unset)
        labels |= {name: value or "" for name, value in file_labels.items()}
    if labels:
        service["labels"] = labels | service.get("labels", {})
    build = service.get("build")
    if build is not None:
        build.setdefault("context", str(place.folder))
        if "dockerfile_inline" not in build:
            build.setdefault("dockerfile", "Dockerfile")
        if "args" in build:
            build["args"] = _resolved(build["args"], place.environment)
    if not service.get("networks"):
        service.pop("networks", None)
        if "network_mode" not in service:
            service["networks"] = {"default": None}
    _imply_dependencies(service)
    for mount in (*service.get("secrets", ()), *(build or {}).get("secrets", ())):
        mount.setdefault("target", f"/run/secrets/{mount['source']}")
    return dict(apply_output_format(service, SERVICE))


def _warn_of_ignored_keys(name: str, service: JsonDict, place: ProjectLocation) -> None:
    for key, reason in _UNSUPPORTED_KEYS.items():
        if service.get(key):
            place.warn(f"services.{name}.{key} has no effect: {reason}")
    for key_path in _SWARM_ONLY_KEYS:
        value: Any = service.get("deploy")
        for key in key_path.split("."):
            value = (value or {}).get(key)
        if value:
            place.warn(
                f"services.{name}.deploy.{key_path} has no effect here: only `docker stack "
                "deploy` uses it"
            )


def _check_required_keys(name: str, node: Node) -> None:
    for section, required in _REQUIRED_KEYS.items():
        entries = node.get(section)
        for key, entry in entries.items() if entries else ():
            present = entry.value if isinstance(entry.value, dict) else dict.fromkeys(required)
            missing = next(
                (required_key for required_key in required if required_key not in present), None
            )
            if missing is not None:
                raise ComposeFileError(
                    f"validating {entry.mark.source.name}: services.{name}.{section}.{key} "
                    f"missing property '{missing}'",
                    entry.at(),
                )


def _resolved(values: Mapping[str, str | None], environment: Mapping[str, str]) -> dict[str, Any]:
    """Fill in names without a value from `environment`. Names that are unset there stay None."""
    return {
        name: environment.get(name) if value is None else value for name, value in values.items()
    }


def _read_env_files(files: Any, node: Node, location: ProjectLocation) -> dict[str, str | None]:
    variables: dict[str, str | None] = {}
    for file in files:
        path = file["path"]
        if not os.path.exists(path):
            if not file.get("required", True):
                continue
            env_file_node = node.get("env_file")
            raise ComposeFileError(
                f"env file {path} not found: stat {path}: no such file or directory",
                env_file_node.at() if env_file_node else None,
                "create it, or write 'required: false' next to its path",
            )
        outer = {name: value for name, value in variables.items() if value is not None}
        outer |= location.environment
        source = read_source(path)
        variables |= (
            _parse_raw_env_file(source)
            if file.get("format", location.env_file_format) == "raw"
            else _parse_env_file(source, outer, location)
        )
    return variables


def _parse_env_file(
    source: Any, outer: Mapping[str, str], location: ProjectLocation
) -> dict[str, str | None]:
    return read_variables(source, outer, location.unset)


def _parse_raw_env_file(source: Any) -> dict[str, str | None]:
    """Parse an env file with `format: raw`, without interpolation or unquoting."""
    pairs = (line.lstrip().partition("=") for line in source.text.splitlines())
    return {name.strip(): value for name, equals, value in pairs if equals and name[:1] != "#"}


def _imply_dependencies(service: JsonDict) -> None:
    """Add a `depends_on` entry for each service that this one links to or shares resources with."""
    implied: dict[str, bool] = {}
    for link in service.get("links", ()):
        implied[link.partition(":")[0]] = True
    for field in _NAMESPACES:
        value = service.get(field)
        if isinstance(value, str) and value.startswith("service:"):
            implied[value.removeprefix("service:")] = True
    for volumes in service.get("volumes_from", ()):
        if not volumes.startswith("container:"):
            implied.setdefault(volumes.partition(":")[0], False)
    if not implied:
        return
    depends = service.setdefault("depends_on", {})
    for name, restart in implied.items():
        if name not in depends:
            depends[name] = {"condition": "service_started", "required": True}
            if restart:
                depends[name]["restart"] = True


# The keys that can supply the content of a secret or config.
_SOURCES = {"secrets": ("file", "environment"), "configs": ("file", "environment", "content")}


def normalize_objects(
    section: str, node: Node | None, project: str, place: ProjectLocation
) -> dict[str, JsonDict]:
    """Return the objects of one section by key, each with its engine `name`.

    The `default` network is added if it is not declared. Raises ComposeFileError.
    """
    objects: dict[str, JsonDict] = {}
    for key, entry in node.items() if node else ():
        definition: JsonDict = plain(entry) or {}
        where = f"{section}.{key}"
        external = definition.pop("external", False)
        if isinstance(external, dict):
            place.warn(f"{where}: external.name is deprecated. Please set name and external: true")
            definition.setdefault("name", external.get("name"))
            external = True
        if definition.get("template_driver"):
            place.warn(
                f"{where}.template_driver has no effect here: only a swarm expands templates"
            )
        _check(section, where, definition, entry, is_external=bool(external))
        definition["name"] = definition.get("name") or (key if external else f"{project}_{key}")
        definition["external"] = bool(external)
        objects[key] = dict(apply_output_format(definition, SECTIONS[section].entry))
    if section == "networks" and "default" not in objects:
        objects["default"] = {"name": f"{project}_default", "ipam": {}}
    return dict(sorted(objects.items()))


def _check(
    section: str, where: str, definition: JsonDict, entry: Node, *, is_external: bool
) -> None:
    sources = _SOURCES.get(section, ())
    given = [name for name in sources if name in definition]
    if is_external:
        for name in definition:
            if name != "name" and not name.startswith("x-"):
                field_node = entry.get(name)
                raise ComposeFileError(
                    f'{where}: conflicting parameters "external" and "{name}" specified',
                    (field_node or entry).at(),
                    "an external resource is created outside the project, so only its name "
                    "can be set here",
                )
    elif len(given) > 1:
        raise ComposeFileError(
            f"{where}: {'|'.join(sources)} attributes are mutually exclusive",
            entry.value[given[1]].at(),
        )
    elif sources and not given and "driver" not in definition:
        raise ComposeFileError(
            f"{where}: one of {'|'.join(sources)} must be set",
            entry.at(),
            f"for example 'file: ./{where.partition('.')[2]}.txt'",
        )

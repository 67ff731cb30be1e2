"""Validation of a stack file against the Compose file format 3, which `docker stack` still reads.

That format is older and stricter than the Compose Specification of `docker compose`: it has fewer
keys, and it does not convert between numbers, booleans and strings.
Source: docker/cli, config_schema_v3.0.json to config_schema_v3.13.json.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from labkit.commands.compose_file.nodes import (
    ComposeFileError,
    Node,
    misplaced_key_advice,
    nearest,
    plain,
)
from labkit.commands.compose_file.schema import FILE, SERVICE

_LATEST = 13
_RESOURCES = "Set resource limits using deploy.resources"
FORBIDDEN = {
    **dict.fromkeys(("cpu_quota", "cpu_shares", "cpuset"), _RESOURCES),
    **dict.fromkeys(("mem_limit", "memswap_limit"), _RESOURCES),
    "extends": "Share settings with a YAML anchor, or merge files with several -c options",
    "volume_driver": "Set the driver of each volume under the top-level volumes",
    "volumes_from": "Volumes must be shared by name: services.NAME.volumes",
}
"""The service keys of format 2 that are refused first, with their replacements."""


@dataclass(frozen=True, slots=True)
class _Shape:
    """The types that a value may have, named as in Docker's messages, and its contents.

    `item` is the shape of a list's items, and `value` that of a mapping's values whose keys are not
    in `fields`. If `is_cast`, a string with a variable in it is converted to the type.
    """

    types: tuple[str, ...]
    fields: Mapping[str, _Shape] | None = None
    item: _Shape | None = None
    value: _Shape | None = None
    required: tuple[str, ...] = ()
    is_unique: bool = False
    is_cast: bool = False
    has_extensions: bool = False


def _mapping(strings: str = "", /, *types: str, **fields: _Shape) -> _Shape:
    """Return the shape of a mapping with fixed keys. Those named in `strings` hold strings."""
    return _Shape(types or ("mapping",), {**dict.fromkeys(strings.split(), _STRING), **fields})


def _section(strings: str, /, *types: str, **fields: _Shape) -> _Shape:
    """Return the shape of a top-level section, whose entries may have `x-` keys."""
    entry = _mapping(strings, *types, **fields)
    return _Shape(("mapping",), value=_Shape(entry.types, entry.fields, has_extensions=True))


def _list(item: _Shape, *, unique: bool = False) -> _Shape:
    return _Shape(("list",), item=item, is_unique=unique)


_ANY = _Shape(())
_STRING, _BOOLEAN, _INTEGER = _Shape(("string",)), _Shape(("boolean",)), _Shape(("integer",))
_CAST_BOOLEAN = _Shape(("boolean",), is_cast=True)
_CAST_INTEGER = _Shape(("integer",), is_cast=True)
_CAST_NUMBER = _Shape(("number",), is_cast=True)
_STRING_OR_NUMBER = _Shape(("string", "number"))
_SCALAR = _Shape(("string", "number", "null"))
_SET = _list(_STRING, unique=True)
_STRING_OR_SET = _Shape(("string", "list"), item=_STRING, is_unique=True)
_COMMAND = _Shape(("string", "list"), item=_STRING)
_PAIRS = _Shape(("mapping", "list"), item=_STRING, value=_SCALAR, is_unique=True)
_OPTIONS = _Shape(("mapping",), value=_STRING_OR_NUMBER)
_EXTERNAL = _Shape(("boolean", "mapping"), {"name": _STRING}, is_cast=True)
_FILES = _list(
    _Shape(
        ("string", "mapping"),
        _mapping("source target uid gid", mode=_CAST_NUMBER).fields,
        value=_ANY,
    )
)
_ROLLOUT = _mapping(
    "delay failure_action monitor order", parallelism=_CAST_INTEGER, max_failure_ratio=_CAST_NUMBER
)
_DEPLOY = _mapping(
    "mode endpoint_mode",
    "mapping",
    "null",
    replicas=_CAST_INTEGER,
    labels=_PAIRS,
    update_config=_ROLLOUT,
    rollback_config=_ROLLOUT,
    resources=_mapping(
        limits=_mapping("cpus memory", pids=_INTEGER),
        reservations=_mapping(
            "cpus memory",
            generic_resources=_list(
                _mapping(discrete_resource_spec=_mapping("kind", value=_Shape(("number",))))
            ),
        ),
    ),
    restart_policy=_mapping("condition delay window", max_attempts=_CAST_INTEGER),
    placement=_mapping(
        constraints=_list(_STRING),
        preferences=_list(_mapping("spread")),
        max_replicas_per_node=_CAST_INTEGER,
    ),
)
_MOUNT = _Shape(
    ("string", "mapping"),
    _mapping(
        "type source target consistency",
        read_only=_CAST_BOOLEAN,
        bind=_Shape(("mapping",), {"propagation": _STRING}, value=_ANY),
        volume=_Shape(("mapping",), {"nocopy": _CAST_BOOLEAN}, value=_ANY),
        tmpfs=_Shape(("mapping",), {"size": _INTEGER}, value=_ANY),
    ).fields,
    required=("type",),
)
_PORT = _mapping(
    "mode protocol", "number", "string", "mapping", target=_CAST_INTEGER, published=_CAST_INTEGER
)
_ATTACHMENT = _mapping(
    "ipv4_address ipv6_address", "mapping", "null", aliases=_SET, driver_opts=_OPTIONS
)
_ULIMIT = _Shape(
    ("integer", "mapping"),
    {"soft": _CAST_INTEGER, "hard": _CAST_INTEGER},
    required=("soft", "hard"),
    is_cast=True,
)
_SERVICES = _section(
    "cgroupns_mode cgroup_parent container_name domainname hostname image ipc isolation "
    "mac_address network_mode restart stop_grace_period stop_signal user userns_mode working_dir",
    **dict.fromkeys(("cap_add", "cap_drop", "depends_on", "devices", "external_links"), _SET),
    **dict.fromkeys(("links", "security_opt"), _SET),
    **dict.fromkeys(("dns", "dns_search", "env_file", "tmpfs"), _STRING_OR_SET),
    **dict.fromkeys(("environment", "extra_hosts", "labels", "sysctls"), _PAIRS),
    **dict.fromkeys(("privileged", "read_only", "stdin_open", "tty"), _CAST_BOOLEAN),
    build=_Shape(("string", "mapping"), value=_ANY),
    command=_COMMAND,
    configs=_FILES,
    credential_spec=_mapping("config file registry"),
    deploy=_DEPLOY,
    entrypoint=_COMMAND,
    expose=_list(_STRING_OR_NUMBER, unique=True),
    healthcheck=_mapping(
        "interval timeout start_period start_interval",
        disable=_CAST_BOOLEAN,
        retries=_CAST_NUMBER,
        test=_COMMAND,
    ),
    init=_BOOLEAN,
    logging=_mapping("driver", options=_Shape(("mapping",), value=_SCALAR)),
    networks=_Shape(("list", "mapping"), item=_STRING, value=_ATTACHMENT, is_unique=True),
    oom_score_adj=_CAST_INTEGER,
    pid=_Shape(("string", "null")),
    ports=_list(_PORT, unique=True),
    secrets=_FILES,
    shm_size=_STRING_OR_NUMBER,
    ulimits=_Shape(("mapping",), value=_ULIMIT),
    volumes=_list(_MOUNT),
)
_OBJECT = {"external": _EXTERNAL, "labels": _PAIRS}
_ROOT = _Shape(
    ("mapping",),
    {
        "version": _STRING,
        "services": _SERVICES,
        "networks": _section(
            "name driver",
            "mapping",
            "null",
            driver_opts=_OPTIONS,
            ipam=_mapping("driver", config=_list(_mapping("subnet"))),
            internal=_CAST_BOOLEAN,
            attachable=_CAST_BOOLEAN,
            **_OBJECT,
        ),
        "volumes": _section("name driver", "mapping", "null", driver_opts=_OPTIONS, **_OBJECT),
        "secrets": _section("name file driver template_driver", driver_opts=_OPTIONS, **_OBJECT),
        "configs": _section("name file template_driver", **_OBJECT),
    },
    has_extensions=True,
)

# The keys that each version 3.N added. `*` stands for a name or an index.
_ADDED = {
    1: "secrets services.*.secrets",
    2: "networks.*.attachable services.*.deploy.endpoint_mode services.*.ports.*.target "
    "services.*.volumes.*.type",
    3: "configs services.*.configs services.*.credential_spec "
    "services.*.deploy.placement.preferences",
    4: "services.*.deploy.update_config.order services.*.healthcheck.start_period "
    "volumes.*.name x-",
    5: "configs.*.name networks.*.name secrets.*.name services.*.isolation "
    "services.*.deploy.resources.reservations.generic_resources",
    6: "services.*.volumes.*.tmpfs",
    7: "configs.*.x- networks.*.x- secrets.*.x- services.*.x- volumes.*.x- services.*.init "
    "services.*.deploy.rollback_config",
    8: "configs.*.template_driver secrets.*.driver secrets.*.driver_opts secrets.*.template_driver "
    "services.*.credential_spec.config services.*.deploy.placement.max_replicas_per_node",
    9: "services.*.cgroupns_mode services.*.deploy.resources.limits.pids",
    12: "services.*.healthcheck.start_interval",
    13: "services.*.networks.*.driver_opts services.*.oom_score_adj",
}
_SINCE = {path: minor for minor, paths in _ADDED.items() for path in paths.split()}

_OLDER_FORMAT = "docker stack reads an older format than docker compose"
_INSTEAD = {
    "name": "a stack's name is the last argument of docker stack deploy",
    "include": "give each file its own -c option",
    "services.*.profiles": "put optional services in a second file, and add it with -c",
    "services.*.depends_on": "Swarm starts all services at once and restarts those that fail, so "
    "remove the conditions and let the service retry",
    "services.*.scale": "use deploy.replicas",
    "services.*.cpus": "use deploy.resources.limits.cpus",
    "services.*.pids_limit": "use deploy.resources.limits.pids",
    "services.*.mem_reservation": "use deploy.resources.reservations.memory",
    "services.*.ports.*.host_ip": "Swarm publishes a port on every address of every node",
    "configs.*.content": "put the text in a file, and name it with `file`",
    "configs.*.environment": "use `file`, or docker config create and `external: true`",
    "secrets.*.environment": "use `file`, or docker secret create and `external: true`",
}
_TYPE_NAMES: dict[type, tuple[str, ...]] = {
    str: ("string",),
    bool: ("boolean",),
    int: ("integer", "number"),
    float: ("number",),
    list: ("list",),
    dict: ("mapping",),
    type(None): ("null",),
}


def validate(document: Node, *, interpolates: bool = True) -> None:
    """Check a file before interpolation. Raises ComposeFileError with Docker's message."""
    services = document.get("services")
    for name, service in services.items() if services else ():
        for key, entry in service.items():
            if key in FORBIDDEN:
                raise ComposeFileError(
                    "Configuration contains forbidden properties",
                    entry.at(),
                    f"service {name} cannot have '{key}' in a stack. {FORBIDDEN[key]}",
                )
    _Validator(_minor_version(document), interpolates).check(document, _ROOT, (), ())


def _minor_version(document: Node) -> int:
    node = document.get("version")
    if node is None or not isinstance(node.value, str) or node.value in ("", "3"):
        return _LATEST
    match = re.fullmatch(r"3\.(0|[1-9][0-9]?)", node.value)
    if match is None or int(match[1]) > _LATEST:
        raise ComposeFileError(
            f"unsupported Compose file version: {node.value}",
            node.at(),
            f"remove this line: a stack file then has the latest version, 3.{_LATEST}",
        )
    return int(match[1])


_Path = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class _Validator:
    """A walk of one file. `path` leads to a value, and `pattern` is that path with wildcards."""

    minor: int
    interpolates: bool

    def check(self, node: Node, shape: _Shape, path: _Path, pattern: _Path) -> None:
        value = node.value
        is_cast = shape.is_cast and self.interpolates and isinstance(value, str) and "$" in value
        if is_cast or not shape.types:
            return
        if not set(_TYPE_NAMES[type(value)]) & set(shape.types):
            raise _error(path, f"must be a {_expected(shape)}", node, _fix(value, shape, pattern))
        if isinstance(value, dict):
            self._check_mapping(node, shape, path, pattern)
        elif isinstance(value, list) and shape.item is not None:
            seen: dict[str, int] = {}
            for index, item in enumerate(value):
                self.check(item, shape.item, (*path, str(index)), (*pattern, "*"))
                first = seen.setdefault(repr(plain(item)), index) if shape.is_unique else index
                if first != index:
                    problem = f"array items[{first},{index}] must be unique"
                    raise _error(path, problem, item, "remove the repeated entry")

    def _check_mapping(self, node: Node, shape: _Shape, path: _Path, pattern: _Path) -> None:
        fields = shape.fields or {}
        for key, entry in node.items():
            is_extension = shape.has_extensions and key.startswith("x-")
            name = "x-" if is_extension else key if key in fields else "*"
            child = _ANY if is_extension else fields.get(key, shape.value)
            since = _SINCE.get(".".join((*pattern, name)), 0)
            if child is None:
                advice = _unknown_key_advice(key, fields, pattern)
            elif since > self.minor:
                advice = f"'{key}' needs version 3.{since}: remove the file's `version` line"
            else:
                self.check(entry, child, (*path, key), (*pattern, name))
                continue
            raise _error(path, f"Additional property {key} is not allowed", entry, advice)
        for key in shape.required:
            if key not in node.value:
                raise _error(path, f"{key} is required", node, "")


def _error(path: _Path, problem: str, node: Node, advice: str) -> ComposeFileError:
    return ComposeFileError(f"{'.'.join(path) or '(root)'} {problem}", node.at(), advice)


def _expected(shape: _Shape) -> str:
    """Name the expected types. Docker names only the first if the schema lists alternatives."""
    *others, last = shape.types
    if not others or "list" in shape.types:
        return shape.types[0]
    return f"{', '.join(others)} or {last}"


def _fix(value: Any, shape: _Shape, pattern: _Path) -> str:
    """Return the advice for a value of the wrong type."""
    if isinstance(value, dict) and (instead := _INSTEAD.get(".".join(pattern))):
        return f"{_OLDER_FORMAT}: {instead}"
    if isinstance(value, int | float) and "string" in shape.types:
        if pattern[-1].endswith(("delay", "interval", "timeout", "period", "window", "monitor")):
            return f"a duration needs a unit, as in {value}s"
        return "put the value in quotes: unlike docker compose, docker stack does not convert it"
    if isinstance(value, str) and {"boolean", "integer", "number"} & set(shape.types):
        if "$" in value:
            return "docker stack does not convert a variable here: write the value itself"
        example = "true or false" if "boolean" in shape.types else "a plain number"
        return f"write {example}, without quotes"
    if value is None:
        return "give the key a value, or remove it"
    return "begin each entry with '- ', on a line of its own" if shape.types == ("list",) else ""


def _unknown_key_advice(key: str, fields: Mapping[str, _Shape], pattern: _Path) -> str:
    if instead := _INSTEAD.get(".".join((*pattern, key))):
        return f"{_OLDER_FORMAT}: {instead}"
    compose = {(): FILE, ("services", "*"): SERVICE}.get(pattern)
    if compose is not None and key in compose.fields:
        return f"{_OLDER_FORMAT}, without '{key}': keep it in a file that only Compose reads"
    advice = misplaced_key_advice(".".join(pattern), key) or nearest(key, fields)
    return advice or f"the keys allowed here are {', '.join(sorted(fields))}"

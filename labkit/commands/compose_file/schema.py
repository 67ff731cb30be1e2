"""The Compose Specification (compose-spec.json) as a table of every key and the kind of its value.

Validation, long forms, merging, typo suggestions and the key order of `docker compose config` all
come from this table. Source: compose-spec.json of the Compose Specification.
"""

from __future__ import annotations

from labkit.commands.compose_file import short_syntax
from labkit.commands.compose_file.collection_kinds import ListOf, MapOf, RecordKind
from labkit.commands.compose_file.kinds import Choice, FileContext, Number
from labkit.commands.compose_file.nodes import Node
from labkit.commands.compose_file.special_kinds import (
    ANY,
    CONTEXTS,
    COUNT,
    FLAG,
    INT,
    LABELS,
    LOOSE,
    LOOSE_TEXTS,
    MOUNTED,
    OPTIONS,
    PAIRS,
    PATH,
    REAL,
    SINGLE_OR_TEXTS,
    SIZE,
    SWITCH,
    TEXT,
    TEXTS,
    TIME,
    ULIMITS,
    Command,
    ContainerName,
    Context,
    Count,
    External,
    Hosts,
    Logging,
    Microseconds,
    Mount,
    PullPolicy,
    Test,
    port_key,
    source_or_target,
    target_of,
)

BUILD = RecordKind(
    {
        "context": Context(),
        "dockerfile": TEXT,
        "dockerfile_inline": TEXT,
        "entitlements": TEXTS,
        "args": PAIRS,
        "provenance": LOOSE,
        "sbom": LOOSE,
        "ssh": ANY,
        "labels": LABELS,
        "cache_from": TEXTS,
        "cache_to": TEXTS,
        "no_cache": FLAG,
        "no_cache_filter": SINGLE_OR_TEXTS,
        "additional_contexts": CONTEXTS,
        "pull": FLAG,
        "extra_hosts": Hosts(),
        "isolation": TEXT,
        "network": TEXT,
        "target": TEXT,
        "secrets": MOUNTED,
        "shm_size": SIZE,
        "tags": TEXTS,
        "ulimits": ULIMITS,
        "platforms": TEXTS,
        "privileged": FLAG,
    },
    short=short_syntax.single_field("context"),
)

DEVICE_REQUESTS = ListOf(
    RecordKind(
        {
            "capabilities": TEXTS,
            "driver": TEXT,
            "count": Count(),
            "device_ids": TEXTS,
            "options": LABELS,
        }
    ),
    expand=short_syntax.all_devices,
    single=True,
)
_UPDATE = RecordKind(
    {
        "parallelism": COUNT,
        "delay": TIME,
        "failure_action": TEXT,
        "monitor": TIME,
        "max_failure_ratio": REAL,
        "order": Choice(("start-first", "stop-first")),
    }
)
_LIMITS = {"cpus": REAL, "memory": SIZE, "pids": INT}
_GENERIC = RecordKind({"discrete_resource_spec": RecordKind({"kind": TEXT, "value": INT})})
DEPLOY = RecordKind(
    {
        "mode": TEXT,
        "replicas": COUNT,
        "labels": LABELS,
        "update_config": _UPDATE,
        "rollback_config": _UPDATE,
        "resources": RecordKind(
            {
                "limits": RecordKind(_LIMITS),
                "reservations": RecordKind(
                    {
                        **_LIMITS,
                        "devices": DEVICE_REQUESTS,
                        "generic_resources": ListOf(_GENERIC),
                    }
                ),
            }
        ),
        "restart_policy": RecordKind(
            {"condition": TEXT, "delay": TIME, "max_attempts": COUNT, "window": TIME}
        ),
        "placement": RecordKind(
            {
                "constraints": TEXTS,
                "preferences": ListOf(RecordKind({"spread": TEXT})),
                "max_replicas_per_node": Number(0),
            }
        ),
        "endpoint_mode": TEXT,
    },
    defaults={"resources": {}, "placement": {}},
)

HOOKS = ListOf(
    RecordKind(
        {
            "command": Command(),
            "user": TEXT,
            "privileged": FLAG,
            "working_dir": TEXT,
            "environment": PAIRS,
        },
        needs=("command",),
    )
)
_INIT_CONTAINERS = ListOf(
    RecordKind(
        {
            "command": Command(),
            "image": TEXT,
            "user": TEXT,
            "privileged": FLAG,
            "working_dir": TEXT,
            "environment": PAIRS,
            "per_replica": FLAG,
        }
    )
)
_RATES = ListOf(RecordKind({"path": TEXT, "rate": SIZE}))
_WATCH = RecordKind(
    {
        "path": PATH,
        "action": Choice(("rebuild", "sync", "restart", "sync+restart", "sync+exec")),
        "target": TEXT,
        "exec": RecordKind({**HOOKS.entry.fields}),  # type: ignore[attr-defined]
        "include": SINGLE_OR_TEXTS,
        "ignore": SINGLE_OR_TEXTS,
        "initial_sync": FLAG,
    },
    needs=("path", "action"),
)

HEALTHCHECK = RecordKind(
    {
        "test": Test(),
        "timeout": TIME,
        "interval": TIME,
        "retries": COUNT,
        "start_period": TIME,
        "start_interval": TIME,
        "disable": FLAG,
    }
)

PORT = RecordKind(
    {
        "name": TEXT,
        "mode": TEXT,
        "host_ip": TEXT,
        "target": Number(1, 65535),
        "published": LOOSE,
        "protocol": TEXT,
        "app_protocol": TEXT,
    },
    defaults={"mode": "ingress", "protocol": "tcp"},
    needs=("target",),
)

MOUNT = Mount(
    {
        "type": Choice(("bind", "volume", "tmpfs", "image", "cluster", "npipe")),
        "source": TEXT,
        "target": TEXT,
        "read_only": FLAG,
        "consistency": TEXT,
        "bind": RecordKind(
            {
                "selinux": Choice(("z", "Z")),
                "propagation": TEXT,
                "create_host_path": SWITCH,
                "recursive": Choice(("enabled", "disabled", "writable", "readonly")),
            },
            defaults={"create_host_path": True},
        ),
        "volume": RecordKind({"labels": LABELS, "nocopy": FLAG, "subpath": TEXT}),
        "tmpfs": RecordKind({"size": SIZE, "mode": ANY}),
        "image": RecordKind({"subpath": TEXT}),
    },
    needs=("type",),
)

ATTACHMENT = RecordKind(
    {
        "aliases": TEXTS,
        "driver_opts": OPTIONS,
        "gw_priority": INT,
        "interface_name": TEXT,
        "ipv4_address": TEXT,
        "ipv6_address": TEXT,
        "link_local_ips": TEXTS,
        "mac_address": TEXT,
        "priority": INT,
    },
    nullable=True,
)

DEPENDENCY = RecordKind(
    {
        "condition": Choice(
            ("service_started", "service_healthy", "service_completed_successfully")
        ),
        "restart": FLAG,
        "required": SWITCH,
    },
    defaults={"required": True},
)

SERVICE = RecordKind(
    {
        "profiles": TEXTS,
        "annotations": LABELS,
        "attach": SWITCH,
        "build": BUILD,
        "develop": RecordKind({"watch": ListOf(_WATCH)}, nullable=True),
        "blkio_config": RecordKind(
            {
                "weight": INT,
                "weight_device": ListOf(RecordKind({"path": TEXT, "weight": INT})),
                "device_read_bps": _RATES,
                "device_read_iops": _RATES,
                "device_write_bps": _RATES,
                "device_write_iops": _RATES,
            }
        ),
        "cap_add": TEXTS,
        "cap_drop": TEXTS,
        "cgroup_parent": TEXT,
        "cgroup": Choice(("host", "private")),
        "cpu_count": Number(0),
        "cpu_percent": Number(0, 100, fraction=True),
        "cpu_period": INT,
        "cpu_quota": INT,
        "cpu_rt_period": Microseconds(),
        "cpu_rt_runtime": Microseconds(),
        "cpus": REAL,
        "cpuset": TEXT,
        "cpu_shares": INT,
        "command": Command(),
        "configs": MOUNTED,
        "container_name": ContainerName(),
        "credential_spec": RecordKind({"config": TEXT, "file": TEXT, "registry": TEXT}),
        "depends_on": MapOf(DEPENDENCY, names=True, short=short_syntax.dependencies),
        "deploy": DEPLOY,
        "device_cgroup_rules": TEXTS,
        "devices": ListOf(
            RecordKind({"source": TEXT, "target": TEXT, "permissions": TEXT}, needs=("source",)),
            expand=short_syntax.long_device,
            key=source_or_target,
        ),
        "dns": SINGLE_OR_TEXTS,
        "dns_opt": TEXTS,
        "dns_search": SINGLE_OR_TEXTS,
        "domainname": TEXT,
        "entrypoint": Command(),
        "provider": ANY,
        "environment": PAIRS,
        "env_file": ListOf(
            RecordKind({"path": PATH, "required": FLAG, "format": TEXT}, needs=("path",)),
            single=True,
            expand=short_syntax.long_env_file,
            key=lambda entry: entry["path"].value,
        ),
        "expose": LOOSE_TEXTS,
        "extends": RecordKind(
            {"service": TEXT, "file": TEXT},
            short=short_syntax.single_field("service"),
            needs=("service",),
        ),
        "external_links": TEXTS,
        "extra_hosts": Hosts(),
        "group_add": LOOSE_TEXTS,
        "gpus": DEVICE_REQUESTS,
        "hostname": TEXT,
        "healthcheck": HEALTHCHECK,
        "image": TEXT,
        "init": SWITCH,
        "ipc": TEXT,
        "isolation": TEXT,
        "labels": LABELS,
        "label_file": ListOf(PATH, single=True),
        "links": TEXTS,
        "logging": Logging({"driver": TEXT, "options": OPTIONS}),
        "mem_limit": SIZE,
        "mem_reservation": SIZE,
        "memswap_limit": SIZE,
        "mem_swappiness": INT,
        "mac_address": TEXT,
        "models": ANY,
        "network_mode": TEXT,
        "networks": MapOf(ATTACHMENT, names=True, short=short_syntax.long_networks),
        "oom_kill_disable": FLAG,
        "oom_score_adj": Number(-1000, 1000),
        "pid": TEXT,
        "pids_limit": INT,
        "platform": TEXT,
        "ports": ListOf(PORT, expand=short_syntax.long_ports, key=port_key),
        "privileged": FLAG,
        "pull_policy": PullPolicy(),
        "pull_refresh_after": TEXT,
        "read_only": FLAG,
        "restart": TEXT,
        "runtime": TEXT,
        "scale": COUNT,
        "secrets": MOUNTED,
        "security_opt": TEXTS,
        "shm_size": SIZE,
        "stdin_open": FLAG,
        "stop_grace_period": TIME,
        "stop_signal": TEXT,
        "storage_opt": OPTIONS,
        "sysctls": LABELS,
        "tmpfs": SINGLE_OR_TEXTS,
        "tty": FLAG,
        "ulimits": ULIMITS,
        "use_api_socket": FLAG,
        "user": TEXT,
        "userns_mode": TEXT,
        "uts": TEXT,
        "volumes": ListOf(MOUNT, expand=short_syntax.long_volume, key=target_of),
        "volumes_from": TEXTS,
        "working_dir": TEXT,
        "pre_start": _INIT_CONTAINERS,
        "post_start": HOOKS,
        "pre_stop": HOOKS,
    },
    may_be_empty=("deploy", "pid"),
)

NETWORK = RecordKind(
    {
        "name": TEXT,
        "driver": TEXT,
        "driver_opts": OPTIONS,
        "ipam": RecordKind(
            {
                "driver": TEXT,
                "config": ListOf(
                    RecordKind(
                        {
                            "subnet": TEXT,
                            "gateway": TEXT,
                            "ip_range": TEXT,
                            "aux_addresses": OPTIONS,
                        }
                    )
                ),
                "options": OPTIONS,
            }
        ),
        "external": External(),
        "internal": FLAG,
        "attachable": FLAG,
        "labels": LABELS,
        "enable_ipv4": SWITCH,
        "enable_ipv6": SWITCH,
    },
    defaults={"ipam": {}},
    nullable=True,
)


_BOUND = ("local", "bind")


class _Volume(RecordKind):
    """A top-level volume. With `driver: local` and `o: bind`, its `device` is a path."""

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        volume = RecordKind.read(self, node, path, reader)
        options = volume.get("driver_opts") or Node({}, node.mark)
        driver, mount_options, device = (
            volume.get("driver"),
            options.get("o"),
            options.get("device"),
        )
        if device and driver and mount_options and (driver.value, mount_options.value) == _BOUND:
            options.value["device"] = PATH.read(device, path, reader)
        return volume


VOLUME = _Volume(
    {
        "name": TEXT,
        "driver": TEXT,
        "driver_opts": OPTIONS,
        "external": External(),
        "labels": LABELS,
    },
    nullable=True,
)
_SECRET_CONFIG_FIELDS = {
    "name": TEXT,
    "file": PATH,
    "environment": TEXT,
    "content": TEXT,
    "external": External(),
    "labels": LABELS,
    "driver": TEXT,
    "driver_opts": OPTIONS,
    "template_driver": TEXT,
}
SECRET = RecordKind(
    {name: kind for name, kind in _SECRET_CONFIG_FIELDS.items() if name != "content"}
)
CONFIG = RecordKind(
    {name: kind for name, kind in _SECRET_CONFIG_FIELDS.items() if not name.startswith("driver")}
)
INCLUDE = ListOf(
    RecordKind(
        {"path": SINGLE_OR_TEXTS, "project_directory": TEXT, "env_file": SINGLE_OR_TEXTS},
        short=short_syntax.single_field("path"),
        needs=("path",),
    ),
    replaces=True,
)


def _service_indent_hint(name: str, services: Node) -> str:
    """Return a hint for a service that is not a mapping, usually because of wrong indentation."""
    if name in SERVICE.fields:
        return f"'{name}' describes a service: indent it further than the service's name"
    value = services.value[name].value
    first = value.split()[0] if isinstance(value, str) and value.strip() else ""
    if first in SERVICE.fields:
        return f"a ':' is missing after '{first}'"
    if first.partition(":")[0] in SERVICE.fields:
        return f"a space must follow '{first.partition(':')[0]}:'"
    if isinstance(value, list):
        return "a service is a mapping, not a list: leave out the '-'"
    names = list(services.value)
    following = names[names.index(name) + 1 :][:1]
    if value is None and following and following[0] in SERVICE.fields:
        return f"'{following[0]}' is at the same level as '{name}': indent it further"
    return "a service is a mapping: 'image: …' goes on the next line, indented"


def _top_level_hint(name: str, entry: Node) -> str:
    """Return a hint for a service, or a service's key, that is written at the top level."""
    if name in SERVICE.fields:
        return f"'{name}' describes a service: it belongs under the service's name, indented"
    if any(key in SERVICE.fields for key, _ in entry.items()):
        return f"'{name}' looks like a service: it belongs under 'services:', indented"
    return ""


SECTIONS = {
    "services": MapOf(SERVICE, names=True, advise=_service_indent_hint),
    "networks": MapOf(NETWORK, names=True),
    "volumes": MapOf(VOLUME, names=True),
    "secrets": MapOf(SECRET, names=True),
    "configs": MapOf(CONFIG, names=True),
}
"""The top-level sections that define named objects."""

FILE = RecordKind(
    {"name": TEXT, **SECTIONS, "version": LOOSE, "include": INCLUDE, "models": ANY},
    advise=_top_level_hint,
)
"""The schema of a whole Compose file."""

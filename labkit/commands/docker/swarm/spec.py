"""Conversion of flags to a ServiceSpec, for `service create` and the flags shared with `update`.

As in the Docker CLI, fields whose flags were not given are omitted, so that Swarm's defaults apply.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.docker.options.container import parse_key_values, read_environment
from labkit.commands.grammar.flags import Flags

Find = Callable[[str, str], str]
"""A function that returns the ID of a named secret, config or network, or raises CommandError."""

_HEALTH = {
    "health-interval": "Interval",
    "health-timeout": "Timeout",
    "health-retries": "Retries",
    "health-start-period": "StartPeriod",
    "health-start-interval": "StartInterval",
}
_TEMPLATE: Mapping[str, tuple[str, ...]] = {
    "hostname": ("ContainerSpec", "Hostname"),
    "init": ("ContainerSpec", "Init"),
    "isolation": ("ContainerSpec", "Isolation"),
    "oom-score-adj": ("ContainerSpec", "OomScoreAdj"),
    "read-only": ("ContainerSpec", "ReadOnly"),
    "stop-grace-period": ("ContainerSpec", "StopGracePeriod"),
    "stop-signal": ("ContainerSpec", "StopSignal"),
    "tty": ("ContainerSpec", "TTY"),
    "user": ("ContainerSpec", "User"),
    "workdir": ("ContainerSpec", "Dir"),
    "limit-cpu": ("Resources", "Limits", "NanoCPUs"),
    "limit-memory": ("Resources", "Limits", "MemoryBytes"),
    "limit-pids": ("Resources", "Limits", "Pids"),
    "reserve-cpu": ("Resources", "Reservations", "NanoCPUs"),
    "reserve-memory": ("Resources", "Reservations", "MemoryBytes"),
    "restart-condition": ("RestartPolicy", "Condition"),
    "restart-delay": ("RestartPolicy", "Delay"),
    "restart-max-attempts": ("RestartPolicy", "MaxAttempts"),
    "restart-window": ("RestartPolicy", "Window"),
    "replicas-max-per-node": ("Placement", "MaxReplicas"),
}
"""Flags that set one field of a TaskTemplate."""
_RESTART_DEFAULTS: JsonDict = {"Condition": "any", "Delay": 5 * 10**9, "MaxAttempts": 0}
_ROLLOUT = {
    "parallelism": "Parallelism",
    "delay": "Delay",
    "monitor": "Monitor",
    "failure-action": "FailureAction",
    "max-failure-ratio": "MaxFailureRatio",
    "order": "Order",
}
_ROLLOUT_DEFAULTS: JsonDict = {
    "Parallelism": 1,
    "FailureAction": "pause",
    "Monitor": 5 * 10**9,
    "MaxFailureRatio": 0,
    "Order": "stop-first",
}


def ensure_path(holder: JsonDict, *path: str) -> JsonDict:
    """Return the nested dictionary at `path`, creating it if necessary."""
    for name in path:
        if not isinstance(holder.get(name), dict):
            holder[name] = {}
        holder = holder[name]
    return holder


def apply_settings(spec: JsonDict, flags: Flags) -> None:
    """Set the spec fields whose flags were given, leaving all others unchanged."""
    template = ensure_path(spec, "TaskTemplate")
    for flag, (*path, name) in _TEMPLATE.items():
        if flags.given(flag):
            ensure_path(template, *path)[name] = flags[flag]
    if template.get("RestartPolicy"):
        template["RestartPolicy"] = {**_RESTART_DEFAULTS, **template["RestartPolicy"]}
    for operation, name in (("update", "UpdateConfig"), ("rollback", "RollbackConfig")):
        given = {key: flags[f"{operation}-{flag}"] for flag, key in _ROLLOUT.items()
                 if flags.given(f"{operation}-{flag}")}  # fmt: skip
        if given:
            spec[name] = {**_ROLLOUT_DEFAULTS, **(spec.get(name) or {}), **given}
    for resource in flags.get("generic-resource") or flags.get("generic-resource-add") or ():
        if named := resource.get("NamedResourceSpec"):
            raise CommandError(
                f"invalid generic-resource request `{named['Kind']}={named['Value']}`, Named "
                "Generic Resources is not supported for service create or update",
                hint=f"a service asks for a number: {named['Kind']}=1",
            )
    if flags.given("credential-spec"):
        raise CommandError(
            "--credential-spec is for Windows containers, which this client does not support",
            hint="leave it out, or use the real docker client",
        )
    if flags.given("entrypoint"):
        ensure_path(template, "ContainerSpec")["Command"] = split_words(flags["entrypoint"])
    if flags.given("log-driver"):  # as in Docker, --log-opt is ignored without a driver
        driver: JsonDict = {"Name": flags["log-driver"]}
        if options := parse_key_values(flags["log-opt"]):
            driver["Options"] = options
        template["LogDriver"] = driver
    if flags.given("endpoint-mode"):
        ensure_path(spec, "EndpointSpec")["Mode"] = flags["endpoint-mode"]
    _apply_health(ensure_path(template, "ContainerSpec"), flags)
    _apply_capabilities(ensure_path(template, "ContainerSpec"), flags)


def split_words(text: str) -> list[str]:
    """Split a command into arguments as a shell does."""
    import shlex

    try:
        return shlex.split(text)
    except ValueError as error:
        raise CommandError(f"cannot read {text!r}: {error}") from None


def _apply_health(container: JsonDict, flags: Flags) -> None:
    given = [flag for flag in ("health-cmd", *_HEALTH) if flags.given(flag)]
    if flags["no-healthcheck"]:
        if given:
            raise CommandError("--no-healthcheck conflicts with --health-* options")
        container["Healthcheck"] = {"Test": ["NONE"]}
        return
    for flag in given:
        health = ensure_path(container, "Healthcheck")
        if health.get("Test") == ["NONE"]:
            del health["Test"]
        if flag == "health-cmd":
            health["Test"] = ["CMD-SHELL", flags[flag]] if flags[flag] else []
        else:
            health[_HEALTH[flag]] = flags[flag]


def _apply_capabilities(container: JsonDict, flags: Flags) -> None:
    """Apply --cap-add and --cap-drop. Adding a capability cancels its drop, and vice versa."""

    def names(flag: str) -> set[str]:
        upper = {name.upper().strip() for name in flags[flag]}
        return {name if name in ("ALL", "RESET") or name.startswith("CAP_") else f"CAP_{name}"
                for name in upper}  # fmt: skip

    add, drop = names("cap-add"), names("cap-drop")
    if not add and not drop:
        return
    granted, dropped = (
        set(container.get(key) or ()) for key in ("CapabilityAdd", "CapabilityDrop")
    )
    was_granted, was_dropped = set(granted), set(dropped)
    if "RESET" in add:
        granted, add = set(), add - {"RESET"}
    if "RESET" in drop:
        dropped, drop = set(), drop - {"RESET"}
    for key, updated in (
        ("CapabilityAdd", (granted - drop) | (add - was_dropped)),
        ("CapabilityDrop", (dropped - add) | (drop - add - was_granted)),
    ):
        container.pop(key, None)
        if updated:
            container[key] = ["ALL"] if "ALL" in updated else sorted(updated)


def new_spec(flags: Flags, args: Sequence[str], cwd: Path, find: Find) -> JsonDict:
    """Return the ServiceSpec for `service create IMAGE [COMMAND…]`."""
    container: JsonDict = {"Image": args[0], "Init": False, "DNSConfig": {}}
    if args[1:]:
        container["Args"] = list(args[1:])
    spec: JsonDict = {
        "Name": flags["name"],
        "Labels": parse_key_values(flags["label"]),
        "TaskTemplate": {
            "ContainerSpec": container,
            "Resources": {"Limits": {}, "Reservations": {}},
            "Placement": {},
            "ForceUpdate": 0,
        },
        "Mode": _mode(flags),
        "EndpointSpec": {"Mode": "vip"},
    }
    template = spec["TaskTemplate"]
    apply_settings(spec, flags)
    lists: Mapping[str, Any] = {
        "Env": _last_by_name(read_environment(flags["env-file"], flags["env"], cwd)),
        "Labels": parse_key_values(flags["container-label"]),
        "Groups": flags["group"],
        "Hosts": [_hosts_line(text) for text in flags["host"]],
        "Mounts": flags["mount"],
        "Sysctls": parse_key_values(flags["sysctl"]),
        "Ulimits": [limit for _, limit in sorted({u["Name"]: u for u in flags["ulimit"]}.items())],
        "Secrets": file_references("Secret", flags["secret"], find),
        "Configs": file_references("Config", flags["config"], find),
        "DNSConfig": _resolver(flags),
    }
    container |= {name: value for name, value in lists.items() if value}
    if flags["constraint"]:
        template["Placement"]["Constraints"] = flags["constraint"]
    if flags["placement-pref"]:
        template["Placement"]["Preferences"] = flags["placement-pref"]
    if flags["generic-resource"]:
        ensure_path(template, "Resources", "Reservations")["GenericResources"] = flags[
            "generic-resource"
        ]
    if flags["network"]:
        template["Networks"] = network_references(flags["network"], find)
    if flags["publish"]:
        spec["EndpointSpec"]["Ports"] = [port for ports in flags["publish"] for port in ports]
    return spec


def network_references(networks: Sequence[JsonDict], find: Find) -> list[JsonDict]:
    """Return the NetworkAttachmentConfig, with aliases, of each `--network`."""
    return [
        {name: value for name, value in network.items() if value and name[0].isupper()}
        | {"Target": find("network", network["Target"])}
        for network in networks
    ]


def _last_by_name(variables: Sequence[str]) -> list[str]:
    return list({text.partition("=")[0]: text for text in variables}.values())


def _resolver(flags: Flags) -> JsonDict:
    names = {"Nameservers": "dns", "Search": "dns-search", "Options": "dns-option"}
    return {name: flags[flag] for name, flag in names.items() if flags[flag]}


def _hosts_line(text: str) -> str:
    """Convert `name:address` to the hosts(5) format that Swarm stores."""
    name, _, address = text.partition(":")
    return f"{address} {name}"


def _mode(flags: Flags) -> JsonDict:
    mode, replicas = flags["mode"], flags["replicas"]
    count = replicas if flags.given("replicas") else 1
    if flags.given("max-concurrent") and mode != "replicated-job":
        raise CommandError("max-concurrent can only be used with replicated-job mode")
    if mode in ("global", "global-job"):
        if flags.given("replicas"):
            raise CommandError("replicas can only be used with replicated or replicated-job mode")
        if flags["replicas-max-per-node"]:
            raise CommandError(
                "replicas-max-per-node can only be used with replicated or replicated-job mode"
            )
        return {"Global": {}} if mode == "global" else {"GlobalJob": {}}
    if mode == "replicated-job":
        max_concurrent = flags["max-concurrent"] or count
        return {"ReplicatedJob": {"MaxConcurrent": max_concurrent, "TotalCompletions": count}}
    if mode != "replicated":
        raise CommandError(f"Unknown mode: {mode}, only replicated and global supported")
    return {"Replicated": {"Replicas": count}}


def file_references(kind: str, wanted: Sequence[JsonDict], find: Find) -> list[JsonDict]:
    """Return references to secrets or configs, with their IDs. Raises CommandError for unknown
    ones.
    """
    targets: set[str] = set()
    references = []
    for entry in wanted:
        if entry["target"] in targets:
            raise CommandError(f"duplicate {kind.lower()} target for {entry['source']} not allowed")
        targets.add(entry["target"])
        references.append(
            {
                "File": {
                    "Name": entry["target"],
                    "UID": entry["UID"],
                    "GID": entry["GID"],
                    "Mode": entry["Mode"],
                },
                f"{kind}ID": find(kind.lower(), entry["source"]),
                f"{kind}Name": entry["source"],
            }
        )
    return references

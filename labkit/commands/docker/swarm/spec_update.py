"""`docker service update`: applying the flags' additions, changes and removals to a ServiceSpec."""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.docker.options.container import parse_key_values
from labkit.commands.docker.swarm.spec import (
    Find,
    apply_settings,
    ensure_path,
    file_references,
    network_references,
    split_words,
)
from labkit.commands.grammar.flags import Flags


def with_replicas(spec: JsonDict, replicas: int) -> JsonDict:
    """Return the spec with a new replica count. Raises CommandError for a global service."""
    mode = spec["Mode"]
    if "Replicated" in mode:
        return {**spec, "Mode": {"Replicated": {"Replicas": replicas}}}
    if "ReplicatedJob" in mode:
        job = {**mode["ReplicatedJob"], "TotalCompletions": replicas}
        return {**spec, "Mode": {"ReplicatedJob": job}}
    raise CommandError("scale can only be used with replicated or replicated-job mode")


def changed_spec(spec: JsonDict, flags: Flags, find: Find) -> JsonDict:
    """Return a copy of the ServiceSpec with the flags applied."""
    spec = copy.deepcopy(spec)
    template = ensure_path(spec, "TaskTemplate")
    container = ensure_path(template, "ContainerSpec")
    apply_settings(spec, flags)
    if flags.given("replicas"):
        if not {"Replicated", "ReplicatedJob"} & set(spec["Mode"]):
            raise CommandError("replicas can only be used with replicated or replicated-job mode")
        spec = with_replicas(spec, flags["replicas"])
    if flags.given("max-concurrent") and "ReplicatedJob" in spec["Mode"]:
        spec["Mode"]["ReplicatedJob"]["MaxConcurrent"] = flags["max-concurrent"]
    if flags.given("image"):
        container["Image"] = flags["image"]
    if flags.given("args"):
        container["Args"] = split_words(flags["args"])
    if flags["force"]:
        template["ForceUpdate"] = template.get("ForceUpdate", 0) + 1
    _update_env(container, flags)
    _update_mappings(spec, container, flags)
    _update_lists(template, container, flags)
    _update_secrets_and_configs(container, flags, find)
    _update_networks(template, flags, find)
    _update_ports(spec, flags)
    return spec


def _set_or_remove(parent: JsonDict, name: str, value: Any) -> None:
    """Set a field, or remove it if the value is empty."""
    if value:
        parent[name] = value
    else:
        parent.pop(name, None)


def _update_env(container: JsonDict, flags: Flags) -> None:
    if not flags["env-add"] and not flags["env-rm"]:
        return
    current = {text.partition("=")[0]: text for text in container.get("Env") or ()}
    remaining = {name: text for name, text in current.items() if name not in flags["env-rm"]}
    added = {text.partition("=")[0]: text for text in flags["env-add"]}
    _set_or_remove(container, "Env", list((remaining | added).values()))


def _update_mappings(spec: JsonDict, container: JsonDict, flags: Flags) -> None:
    for parent, name, flag in (
        (spec, "Labels", "label"),
        (container, "Labels", "container-label"),
        (container, "Sysctls", "sysctl"),
    ):
        added, removed = parse_key_values(flags[f"{flag}-add"]), flags[f"{flag}-rm"]
        if added or removed:
            current = parent.get(name) or {}
            parent[name] = {key: current[key] for key in current if key not in removed} | added


class _ListField(NamedTuple):
    """A list in the spec whose entries have a key; an added entry replaces one with the
    same key.
    """

    root: JsonDict
    path: tuple[str, ...]
    name: str
    flag: str
    key: Callable[[Any], Any]
    order: Callable[[Any], Any] | None = None
    """Docker's sort key. A different order would be a different spec and replace all tasks."""
    is_removed_first: bool = False
    """True if an entry that is both removed and added is kept; in Docker this varies by list."""


def _identity(value: Any) -> Any:
    return value


def _kind(resource: JsonDict) -> str:
    return str((resource.get("NamedResourceSpec") or resource["DiscreteResourceSpec"])["Kind"])


def _mount_order(mount: JsonDict) -> tuple[str, str]:
    return mount.get("Source", ""), mount["Target"]


def _update_lists(template: JsonDict, container: JsonDict, flags: Flags) -> None:
    def name_of(limit: JsonDict) -> Any:
        return limit["Name"]

    targets = [mount.get("Target") for mount in flags["mount-add"]]
    if len(set(targets)) < len(targets):
        raise CommandError("duplicate mount target")
    resolver, reservations = ("DNSConfig",), ("Resources", "Reservations")
    rows = (
        _ListField(container, (), "Groups", "group", _identity, _identity),
        _ListField(container, (), "Mounts", "mount", lambda mount: mount["Target"], _mount_order),
        _ListField(container, (), "Ulimits", "ulimit", name_of, name_of, is_removed_first=True),
        _ListField(container, resolver, "Nameservers", "dns", _identity, _identity),
        _ListField(container, resolver, "Search", "dns-search", _identity, _identity),
        _ListField(container, resolver, "Options", "dns-option", _identity, _identity),
        _ListField(template, ("Placement",), "Constraints", "constraint", _identity, _identity),
        _ListField(template, ("Placement",), "Preferences", "placement-pref", repr,
              is_removed_first=True),
        _ListField(template, reservations, "GenericResources", "generic-resource", _kind, _kind),
    )  # fmt: skip
    for row in rows:
        added, removed = flags[f"{row.flag}-add"], flags[f"{row.flag}-rm"]
        if added or removed:
            parent = ensure_path(row.root, *row.path)
            _set_or_remove(
                parent, row.name, _merge_list(row, parent.get(row.name) or (), added, removed)
            )
    if container.get("Mounts"):
        container["Mounts"].sort(key=_mount_order)
    if flags["host-add"] or flags["host-rm"]:
        _update_hosts(container, flags)


def _merge_list(
    row: _ListField, current: Iterable[Any], added: Iterable[Any], removed: Any
) -> list[Any]:
    removed_keys = {repr(entry) if row.key is repr else entry for entry in removed}
    by_key = {row.key(entry): entry for entry in current}
    if row.is_removed_first:
        by_key = {key: entry for key, entry in by_key.items() if key not in removed_keys}
        removed_keys = set()
    by_key |= {row.key(entry): entry for entry in added}
    remaining = [entry for key, entry in by_key.items() if key not in removed_keys]
    return sorted(remaining, key=row.order) if row.order is not None else remaining


def _update_hosts(container: JsonDict, flags: Flags) -> None:
    """Apply --host-add and --host-rm. The spec has `address name`; the flags have
    `name:address`.
    """
    removed = {tuple(text.partition(":")[::2]) for text in flags["host-rm"]}
    lines = []
    for line in container.get("Hosts") or ():
        address, _, name = line.partition(" ")
        if (name, address) not in removed and (name, "") not in removed:
            lines.append(line)
    for text in flags["host-add"]:
        name, _, address = text.partition(":")
        lines.append(f"{address} {name}")
    _set_or_remove(container, "Hosts", list(dict.fromkeys(lines)))


def _update_secrets_and_configs(container: JsonDict, flags: Flags, find: Find) -> None:
    for kind in ("Secret", "Config"):
        flag_prefix = kind.lower()
        added, removed = flags[f"{flag_prefix}-add"], flags[f"{flag_prefix}-rm"]
        if added or removed:
            references = file_references(kind, added, find)
            name = f"{kind}Name"
            remaining = [
                reference
                for reference in container.get(f"{kind}s") or ()
                if reference[name] not in removed
            ]
            _set_or_remove(container, f"{kind}s", [*remaining, *references])


def _update_networks(template: JsonDict, flags: Flags, find: Find) -> None:
    if not flags["network-add"] and not flags["network-rm"]:
        return
    removed = [find("network", name) for name in flags["network-rm"]]
    attachments = {
        attachment["Target"]: attachment
        for attachment in template.get("Networks") or ()
        if attachment["Target"] not in removed
    }
    added = flags["network-add"]
    for requested, attachment in zip(added, network_references(added, find), strict=True):
        if attachment["Target"] in attachments:
            raise CommandError(f"service is already attached to network {requested['Target']}")
        attachments[attachment["Target"]] = attachment
    _set_or_remove(template, "Networks", [attachments[target] for target in sorted(attachments)])


def _update_ports(spec: JsonDict, flags: Flags) -> None:
    """Apply --publish-rm, which ignores the published port as in Docker, and --publish-add, which
    skips duplicates.
    """
    if not flags["publish-add"] and not flags["publish-rm"]:
        return
    removed = {_target_key(port) for ports in flags["publish-rm"] for port in ports}
    endpoint = ensure_path(spec, "EndpointSpec")
    current = {_port_key(port): port for port in endpoint.get("Ports") or ()}
    updated = {text: port for text, port in current.items() if _target_key(port) not in removed}
    for port in (port for ports in flags["publish-add"] for port in ports):
        if _port_key(port) not in current:
            updated[_port_key(port)] = port
    _set_or_remove(endpoint, "Ports", [updated[text] for text in sorted(updated)])


def _target_key(port: JsonDict) -> str:
    return _port_key({**port, "PublishedPort": 0})


def _port_key(port: JsonDict) -> str:
    """Return the key that identifies a port and by which Docker sorts ports."""
    published, target = port.get("PublishedPort", 0), port["TargetPort"]
    protocol, mode = port.get("Protocol") or "tcp", port.get("PublishMode") or "ingress"
    return f"{published}:{target}/{protocol}/{mode}"

"""Expansion of Compose's short syntax to the long syntax.

Sources: Compose Specification, "services" (ports, volumes, devices, secrets, env_file, extends).
The error messages are those of Docker's nat package and compose-go's format package.
"""

from __future__ import annotations

import ipaddress
import re
import shlex
from typing import Any

from labkit.base.dockerapi.port_limit import FEWER_PORTS, PUBLISHED_PORTS_MAX, TOO_MANY_PORTS
from labkit.commands.compose_file.kinds import FileContext, child_path
from labkit.commands.compose_file.nodes import Node, list_advice

_PROTOCOLS = ("tcp", "udp", "sctp")
_PORTS_MAX = 65535


def single_field(field: str) -> Any:
    """Return an expander that puts a string in `field`: `build: .` is `build: {context: .}`."""

    def long(node: Node, _path: str, _reader: FileContext) -> Any:
        if isinstance(node.value, str):
            return {field: node}
        return None

    return long


def long_file_reference(node: Node, path: str, reader: FileContext) -> list[Any]:
    """Expand a secret or config that is given only by name."""
    if isinstance(node.value, str):
        return [{"source": node}]
    raise reader.fail(node, path, "must be a string")


def long_env_file(node: Node, path: str, reader: FileContext) -> list[Any]:
    """Expand an `env_file` that is given only by path, which makes it required."""
    if isinstance(node.value, str):
        return [{"path": node, "required": True}]
    raise reader.fail(node, path, "must be a string")


def long_networks(node: Node, path: str, reader: FileContext) -> dict[str, Any]:
    """Expand `networks: [front, back]` to a mapping with null values."""
    return {name: Node(None, item.mark, item.mark) for name, item in _names(node, path, reader)}


def dependencies(node: Node, path: str, reader: FileContext) -> dict[str, Any]:
    """Expand `depends_on: [db]` to a mapping with the condition `service_started`."""
    long = {"condition": "service_started", "required": True}
    expanded: dict[str, Any] = {}
    for name, item in _names(node, path, reader):
        fields = {key: Node(value, item.mark, item.mark) for key, value in long.items()}
        expanded[name] = Node(fields, item.mark, item.mark)
    return expanded


def _names(node: Node, path: str, reader: FileContext) -> list[tuple[str, Node]]:
    if not isinstance(node.value, list):
        advice = list_advice(node.value) if isinstance(node.value, str) else ""
        raise reader.fail(node, path, "must be a list or a mapping", advice)
    for index, item in enumerate(node.value):
        if not isinstance(item.value, str):
            raise reader.fail(item, child_path(path, index), "must be a string")
    return [(item.value, item) for item in node.value]


def command(node: Node, path: str, reader: FileContext) -> list[str]:
    """Split a command line into arguments as a shell does, without any expansion."""
    return _split_args(node, path, reader)


def _split_args(node: Node, path: str, reader: FileContext) -> list[str]:
    try:
        return shlex.split(node.value)
    except ValueError:
        advice = "a quote is opened and never closed"
        raise reader.fail(node, path, "invalid command line string", advice) from None


def health_test(text: str) -> list[str]:
    """Expand a health check string to a test that runs in the container's shell."""
    return ["CMD-SHELL", text]


def host_entries(node: Node, path: str, reader: FileContext) -> list[str]:
    """Return sorted `host=address` entries from `host:address`, `host=address` or a mapping."""
    pairs: list[tuple[str, Node]] = []
    if isinstance(node.value, dict):
        for name, entry in node.items():
            addresses = entry.value if isinstance(entry.value, list) else [entry]
            pairs += [(f"{name}={address.value or ''}", address) for address in addresses]
    elif isinstance(node.value, list):
        pairs = [(str(item.value or ""), item) for item in node.value]
    else:
        raise reader.fail(node, path, "must be a list or a mapping")
    entries = []
    for text, item in pairs:
        match = re.match(r"([^:=\s]+)[:=](.+)\Z", text)
        if match is None:
            advice = "write 'name:address', or 'name:host-gateway'"
            raise reader.fail(item, path, f"bad host name '{text}'", advice)
        entries.append(f"{match[1]}={match[2].strip('[]')}")
    return sorted(dict.fromkeys(entries))


def all_devices(node: Node, path: str, reader: FileContext) -> list[Any]:
    """Expand `gpus: all` to a device request."""
    if node.value == "all":
        return [{"count": node}]
    raise reader.fail(node, path, "must be 'all' or a list of mappings")


def long_device(node: Node, path: str, reader: FileContext) -> list[Any]:
    """Expand a device mapping such as `/dev/host:/dev/inside:rwm`."""
    if not isinstance(node.value, str):
        raise reader.fail(node, path, "must be a string")
    parts = node.value.split(":")
    if len(parts) > 3 or not parts[0]:
        raise reader.fail(node, path, f"confusing device mapping, {node.value}")
    source = parts[0]
    target = parts[1] if len(parts) > 1 else source
    permissions = parts[2] if len(parts) > 2 else "rwm"
    if len(parts) == 2 and re.fullmatch("[rwm]+", target):
        target, permissions = source, target
    return [{"source": source, "target": target, "permissions": permissions}]


# --- ports


def long_ports(node: Node, path: str, reader: FileContext) -> list[dict[str, Any]]:
    """Expand `[[address:]host:]container[/protocol]`, where each port may be a range."""
    value = node.value
    if isinstance(value, bool) or not isinstance(value, str | int):
        advice = 'write the mapping in quotes: "8080:80"'
        raise reader.fail(node, path, "must be a number or a string or a mapping", advice)
    text = str(value)
    ports, _, protocol = text.partition("/")
    protocol = protocol.lower() or "tcp"
    address, host, container = _split_port(ports)
    if protocol not in _PROTOCOLS:
        advice = "the protocol must be tcp, udp or sctp"
        raise reader.fail(node, path, f"invalid proto: {protocol}", advice)
    if not container:
        advice = "write 'host:container', or the container's port alone"
        raise reader.fail(node, path, f"no port specified: {text}<empty>", advice)
    if address:
        try:
            ipaddress.ip_address(address)
        except ValueError:
            advice = "the order is address:host:container"
            raise reader.fail(node, path, f"invalid IP address: {address}", advice) from None
    first, last = _range(node, path, reader, container, "containerPort")
    if first != last:
        reader.port_ranges.append(last - first + 1)
        if sum(reader.port_ranges) > PUBLISHED_PORTS_MAX:
            raise reader.fail(node, path, TOO_MANY_PORTS, FEWER_PORTS)
    common: dict[str, Any] = {"protocol": protocol}
    if address:
        common["host_ip"] = address
    if not host:
        return [{**common, "target": port} for port in range(first, last + 1)]
    start, end = _range(node, path, reader, host, "hostPort")
    if first == last and start != end:
        return [{**common, "target": first, "published": f"{start}-{end}"}]
    if end - start != last - first:
        problem = f"invalid ranges specified for container and host Ports: {container} and {host}"
        raise reader.fail(node, path, problem, "both ranges need the same length")
    return [
        {**common, "target": first + step, "published": str(start + step)}
        for step in range(last - first + 1)
    ]


def _split_port(text: str) -> tuple[str, str, str]:
    address, _, container = text.rpartition(":")
    address, _, host = address.rpartition(":")
    return address.strip("[]"), host, container


def _range(node: Node, path: str, reader: FileContext, text: str, field: str) -> tuple[int, int]:
    first, dash, last = text.partition("-")
    try:
        if not (first.isascii() and first.isdigit() and (not dash or last.isdigit())):
            raise ValueError
        start, end = int(first), int(last if dash else first)
    except ValueError:
        raise reader.fail(node, path, f"invalid {field}: {text}", "ports are numbers") from None
    if not (start > 0 or field == "hostPort") or end > _PORTS_MAX:
        raise reader.fail(node, path, f"invalid {field}: {text}", "ports go from 1 to 65535")
    if end < start:
        raise reader.fail(node, path, f"invalid {field}: {text}", "the range ends before it starts")
    return start, end


# --- volumes

_PROPAGATIONS = frozenset({"shared", "slave", "private", "rshared", "rslave", "rprivate"})


def long_volume(node: Node, path: str, reader: FileContext) -> list[dict[str, Any]]:
    """Expand `[source:]target[:options]`. A source that looks like a path is a bind mount."""
    text = node.value
    if not isinstance(text, str):
        advice = "write 'source:target', without a space after the ':'"
        raise reader.fail(node, path, "must be a string", advice)
    parts = text.split(":")
    if not text.strip():
        raise reader.fail(node, path, "invalid empty volume spec")
    if len(parts) > 3:
        raise reader.fail(node, path, f"invalid spec: {text}: too many colons")
    if any(not part for part in parts):
        raise reader.fail(node, path, f"invalid spec: {text}: empty section between colons")
    if len(parts) == 1:
        return [{"type": "volume", "target": parts[0], "volume": {}}]
    source, target = parts[0], parts[1]
    if source[0] in "./~":
        mount: dict[str, Any] = {"type": "bind", "source": source, "target": target}
        details: dict[str, Any] = {"create_host_path": True}
    else:
        mount = {"type": "volume", "source": source, "target": target}
        details = {}
    for option in parts[2].split(",") if len(parts) == 3 else ():
        if option in ("ro", "rw"):
            mount |= {"read_only": True} if option == "ro" else {}
        elif option in ("z", "Z") and mount["type"] == "bind":
            details["selinux"] = option
        elif option in _PROPAGATIONS and mount["type"] == "bind":
            details["propagation"] = option
        elif option == "nocopy" and mount["type"] == "volume":
            details["nocopy"] = True
        elif option in ("cached", "consistent", "delegated"):
            mount["consistency"] = option
        else:
            reader.warn(f"{path}: '{text}' has an unknown option '{option}', which is ignored")
    return [{**mount, mount["type"]: details}]

"""Parsers for the flags of services: ports, secrets, configs, preferences and resources."""

from __future__ import annotations

import csv
from collections.abc import Callable, Mapping
from typing import Any

from labkit.base.go.strconv import parse_uint
from labkit.base.types import JsonDict
from labkit.commands.docker.options.mounts import parse_mount, parse_network
from labkit.commands.docker.options.validators import VALIDATORS as RUN_VALIDATORS


def _fields(text: str) -> list[tuple[str, str]]:
    pairs = []
    for field in next(csv.reader([text]), []):
        key, equals, value = field.partition("=")
        if not equals:
            raise ValueError(f"invalid field '{field}' must be a key=value pair")
        pairs.append((key.strip().lower(), value))
    return pairs


def parse_port(text: str) -> list[JsonDict]:
    """Parse `8080:80`, `8000-8001:80-81/udp` or `published=8080,target=80,mode=host`."""
    if "=" in text:
        return [_long_port(text)]
    rest, _, protocol = text.partition("/")
    published, colon, target = rest.rpartition(":")
    if ":" in published:
        raise ValueError(f"hostip is not supported: {text}")
    first, last = _span(target, "containerPort")
    begin, end = _span(published, "hostPort") if colon and published else (0, 0)
    targets = [*range(first, last + 1)]
    if first == last:  # a range of published ports may lead to one target
        targets *= end - begin + 1
    if begin and end - begin + 1 != len(targets):
        raise ValueError(f"invalid ranges specified for container and host Ports: {text}")
    return [
        {
            "Protocol": protocol or "tcp",
            "TargetPort": number,
            **({"PublishedPort": begin + index} if begin else {}),
            "PublishMode": "ingress",
        }
        for index, number in enumerate(targets)
    ]


def _span(text: str, name: str) -> tuple[int, int]:
    first, dash, last = text.partition("-")
    try:
        begin = parse_uint(first, 16)
        return begin, parse_uint(last, 16) if dash else begin
    except ValueError:
        raise ValueError(f"invalid {name}: {text}") from None


def _long_port(text: str) -> JsonDict:
    port: JsonDict = {"Protocol": "tcp", "PublishMode": "ingress"}
    for key, value in _fields(text):
        if key in ("published", "target"):
            name = "PublishedPort" if key == "published" else "TargetPort"
            try:
                port[name] = parse_uint(value, 16)
            except ValueError:
                message = f"invalid {key} port ({value}): value must be an integer"
                raise ValueError(message) from None
        elif key == "protocol":
            if value not in ("tcp", "udp", "sctp"):
                raise ValueError(f"invalid protocol value '{value}'")
            port["Protocol"] = value
        elif key == "mode":
            if value not in ("ingress", "host"):
                raise ValueError(
                    f"invalid publish mode value ({value}): must be either 'ingress' or 'host'"
                )
            port["PublishMode"] = value
        else:
            raise ValueError(f"invalid field key: {key}")
    if not port.get("TargetPort"):
        raise ValueError(f"missing mandatory field 'target' in '{text}'")
    return port


def parse_file(text: str) -> JsonDict:
    """Parse a secret or config: `NAME` or `source=NAME,target=PATH,uid=,gid=,mode=0400`."""
    reference: JsonDict = {"source": "", "target": "", "UID": "0", "GID": "0", "Mode": 0o444}
    if text and "=" not in text and "," not in text:
        return {**reference, "source": text, "target": text}
    for key, value in _fields(text):
        if key in ("source", "src"):
            reference["source"] = value
        elif key == "target":
            reference["target"] = value
        elif key in ("uid", "gid"):
            reference[key.upper()] = value
        elif key == "mode":
            try:
                reference["Mode"] = parse_uint(value, 32)  # as in Docker, 400 is not 0400
            except ValueError:
                raise ValueError(f"invalid mode specified: {value}") from None
        else:
            raise ValueError(f"invalid field in secret request: {key}")
    if not reference["source"]:
        raise ValueError("source is required")
    return {**reference, "target": reference["target"] or reference["source"]}


def parse_preference(text: str) -> JsonDict:
    """Parse a placement preference such as `spread=node.labels.rack`."""
    strategy, equals, argument = text.partition("=")
    if not equals:
        raise ValueError('placement preference must be of the format "<strategy>=<arg>"')
    if strategy != "spread":
        raise ValueError(f"unsupported placement preference {strategy} (only spread is supported)")
    return {"Spread": {"SpreadDescriptor": argument}}


def parse_generic(text: str) -> JsonDict:
    """Parse a generic resource: a count such as `gpu=2`, or a name such as `gpu=UUID`."""
    kind, equals, value = text.partition("=")
    if not equals or not kind:
        raise ValueError(f"could not parse GenericResource: {text}")
    if not value.isdecimal():
        return {"NamedResourceSpec": {"Kind": kind, "Value": value}}
    return {"DiscreteResourceSpec": {"Kind": kind, "Value": int(value)}}


def _ratio(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        raise ValueError(f'strconv.ParseFloat: parsing "{text}": invalid syntax') from None


_CONVERTERS: Mapping[str, Callable[[str], Any]] = {
    "mount": parse_mount,
    "network": parse_network,
    "publish": parse_port,
    "secret": parse_file,
    "config": parse_file,
    "placement-pref": parse_preference,
    "generic-resource": parse_generic,
    "host": RUN_VALIDATORS["add-host"],
    **{name: RUN_VALIDATORS[name] for name in ("dns", "dns-search", "env", "label", "ulimit")},
}
VALIDATORS: Mapping[str, Callable[[str], Any]] = {
    **_CONVERTERS,
    **{f"{name}-add": convert for name, convert in _CONVERTERS.items()},
    "publish-rm": parse_port,
    "placement-pref-rm": parse_preference,
    "update-max-failure-ratio": _ratio,
    "rollback-max-failure-ratio": _ratio,
}

"""Parsing and evaluation of placement constraints such as `node.labels.disk == ssd`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.cluster.swarm.objects import EMPTY, Node

_KEY = re.compile(r"[a-z_][a-z0-9\-_.]+\Z", re.IGNORECASE)
_VALUE = re.compile(r"[a-z0-9:\-_\s.*()?+\[\]\\^$|/]+\Z", re.IGNORECASE)
_OPERATORS = ("==", "!=")
_NODE_LABEL, _ENGINE_LABEL = "node.labels.", "engine.labels."


class Constraint(NamedTuple):
    """A placement constraint on a node."""

    key: str
    is_equal: bool
    value: str


@lru_cache(maxsize=1024)
def parse(texts: tuple[str, ...]) -> tuple[Constraint, ...]:
    """Parse constraints. Raises InvalidParameter with Docker's messages."""
    return tuple(_parse(text) for text in texts)


def _parse(text: str) -> Constraint:
    for operator in _OPERATORS:
        key, separator, value = text.partition(operator)
        if not separator:
            continue
        key, value = key.strip(), value.strip()
        if _KEY.match(key) is None:
            raise InvalidParameter(f"key '{key}' is invalid")
        if _VALUE.match(value) is None:
            raise InvalidParameter(f"value '{value}' is invalid")
        return Constraint(key, operator == "==", value)
    raise InvalidParameter(f"constraint expected one operator from {', '.join(_OPERATORS)}")


def fits(constraints: Sequence[Constraint], node: Node) -> bool:
    """Return whether a node satisfies all constraints. An unknown key matches no node."""
    return all(_holds(constraint, node) for constraint in constraints)


def _holds(constraint: Constraint, node: Node) -> bool:
    key, is_equal, value = constraint
    if key.lower() == "node.ip":
        within = _is_within(node.address, value)
        return within is not None and within == is_equal
    actual = _value(key, node)
    return actual is not None and (actual.casefold() == value.casefold()) == is_equal


def _value(key: str, node: Node) -> str | None:
    """Return the node's value for a constraint key: "" if unset, None if the key is unknown."""
    lower, description = key.lower(), node.description
    if lower.startswith(_NODE_LABEL) and len(key) > len(_NODE_LABEL):
        return str((node.spec.get("Labels") or {}).get(key[len(_NODE_LABEL) :], ""))
    if lower.startswith(_ENGINE_LABEL) and len(key) > len(_ENGINE_LABEL):
        labels = (description.get("Engine") or EMPTY).get("Labels") or {}
        return str(labels.get(key[len(_ENGINE_LABEL) :], ""))
    platform = description.get("Platform") or EMPTY
    attributes = {
        "node.id": node.id,
        "node.hostname": node.hostname,
        "node.role": node.role,
        "node.platform.os": platform.get("OS", ""),
        "node.platform.arch": platform.get("Architecture", ""),
    }
    return attributes.get(lower)


def _is_within(address: str, value: str) -> bool | None:
    """Return whether `address` is in `value`, or None if that is not an address or network."""
    try:
        network = ip_network(value, strict=False)
    except ValueError:
        return None
    try:
        return ip_address(address) in network
    except ValueError:
        return False

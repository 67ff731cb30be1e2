"""Python stand-ins for Go's maps, structs and nil values, and their formatting."""

from __future__ import annotations

import binascii
import json
import math
from collections.abc import Mapping
from typing import Any


class GoBytes(str):
    """A []byte, given as the base64 that it is in JSON. It prints as a list of numbers."""

    __slots__ = ()

    def decoded(self) -> bytes:
        """Return the bytes."""
        return binascii.a2b_base64(self)

    def __str__(self) -> str:
        return f"[{' '.join(map(str, self.decoded()))}]"


class GoMap(dict[str, Any]):
    """A dictionary that acts as a Go map: a missing key is `<no value>`, not an error."""


class GoNilMap(GoMap):
    """A nil Go map: it prints as `map[]` and is null in JSON."""


class GoStruct(dict[str, Any]):
    """A dictionary that acts as a Go struct: it prints as its values in field order.

    JSON omits empty fields, so `layout` lists all fields in order with their zero values.
    `optional` does the same for a struct whose field order is never visible.
    """

    def __init__(
        self,
        items: Mapping[str, Any],
        layout: Mapping[str, Any] | None = None,
        optional: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(items)
        self.layout = layout or {}
        self.optional = optional or {}

    def field(self, name: str) -> Any:
        """Return a field by its Go name, which may differ from its JSON name. Raises KeyError."""
        if name in _ONLY_JSON:
            raise KeyError(name)
        key = name if name in self.layout else _JSON_NAMES.get(name, name)
        for fields in (self, self.layout, self.optional):
            if key in fields:
                return fields[key]
        raise KeyError(name)


# Fields of Docker's types whose Go name differs from their JSON name.
_JSON_NAMES = {
    "ID": "Id",
    "DNS": "Dns",
    "DNSOptions": "DnsOptions",
    "DNSSearch": "DnsSearch",
    "CPUShares": "CpuShares",
    "NanoCPUs": "NanoCpus",
    "CPUPeriod": "CpuPeriod",
    "CPUQuota": "CpuQuota",
    "CPURealtimePeriod": "CpuRealtimePeriod",
    "CPURealtimeRuntime": "CpuRealtimeRuntime",
    "CPUCount": "CpuCount",
    "CPUPercent": "CpuPercent",
    "AuxAddress": "AuxiliaryAddresses",
}
_ONLY_JSON = frozenset(_JSON_NAMES.values())


class GoNil(list[Any]):
    """A nil Go slice: it prints as `[]` and is null in JSON."""


class _NoValue:
    def __repr__(self) -> str:
        return "<no value>"


NO_VALUE = _NoValue()


class _Nil:
    """A nil pointer in a struct."""

    def __repr__(self) -> str:
        return "<nil>"

    def __bool__(self) -> bool:
        return False


GO_NIL = _Nil()


def go_format(value: Any, *, nested: bool = False) -> str:
    """Format a value like Go's `%v`."""
    if value is NO_VALUE or (value is None and not nested):
        return "<no value>"
    if value is None:
        return "<nil>"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return _format_float(value)
    if isinstance(value, GoStruct):
        fields = {**value.layout, **value}
        return "{" + " ".join(go_format(item, nested=True) for item in fields.values()) + "}"
    if isinstance(value, Mapping):
        inner = " ".join(
            f"{key}:{go_format(value[key], nested=True)}" for key in sorted(value, key=str)
        )
        return f"map[{inner}]"
    if isinstance(value, list | tuple):
        return "[" + " ".join(go_format(item, nested=True) for item in value) + "]"
    return str(value)


def _format_float(value: float) -> str:
    if math.isinf(value):
        return "+Inf" if value > 0 else "-Inf"
    if value == int(value) and abs(value) < 1e21:
        return str(int(value))
    text = repr(value)
    if "e" in text:
        mantissa, _, exponent = text.partition("e")
        sign = "-" if exponent.startswith("-") else "+"
        return f"{mantissa}e{sign}{exponent.lstrip('+-').zfill(2)}"
    return text


def go_json(value: Any) -> str:
    """Encode like encoding/json without HTML escaping, as Docker's `json` function does."""
    return json.dumps(_without_nil(value), separators=(",", ":"), ensure_ascii=False, default=str)


def _without_nil(value: Any) -> Any:
    if value is NO_VALUE or value is GO_NIL or isinstance(value, GoNil | GoNilMap):
        return None
    if isinstance(value, Mapping):
        # Go writes a struct's fields as they are declared, and a map's keys sorted.
        keys = sorted(value, key=str) if isinstance(value, GoMap) else value
        return {key: _without_nil(value[key]) for key in keys}
    if isinstance(value, list | tuple):
        return [_without_nil(item) for item in value]
    return value

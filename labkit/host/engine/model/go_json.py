"""Conversion between Docker's JSON and frozen dataclasses, following Go's encoding/json.

Go's decoder matches keys case-insensitively, ignores unknown keys, treats `null` as absent, and
rejects a value of the wrong type with a message naming the struct, field and type. Clients and
tests match on those messages, so they are reproduced.

A wire dataclass declares each field with `wire(key, kind, default)`, which `read` and `write` use.
Lists become tuples. None is distinct from an empty list, because `docker inspect` shows `null` for
one and `[]` for the other.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from typing import Any, NamedTuple, TypeVar

from labkit.base.errors import InvalidParameter

_T = TypeVar("_T")


def _json_type_name(value: object) -> str:
    """Return Go's name for the type of a JSON value, for error messages."""
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, str):
        return "string"
    if isinstance(value, int):
        return "number"
    if isinstance(value, float):
        return f"number {json.dumps(value)}"
    return "array" if isinstance(value, list | tuple) else "object"


def _type_error(value: object, field_path: str, go_type: str) -> InvalidParameter:
    target = f"Go struct field {field_path}" if "." in field_path else "Go value"
    return InvalidParameter(
        f"invalid JSON: json: cannot unmarshal {_json_type_name(value)} into {target} of "
        f"type {go_type}"
    )


@dataclass(frozen=True, slots=True)
class Kind:
    """A Go type: its name, and the functions that read and write its JSON values."""

    go: str
    read: Callable[[Any, str], Any]
    write: Callable[[Any], Any]
    is_pointer: bool = False
    """True for Go's `*T`, whose zero value is not "empty" for `omitempty`."""


def _identity(value: Any) -> Any:
    return value


def _scalar(go_type: str, accept: type[Any], *, low: int = 0, high: int = 0) -> Kind:
    def read_scalar(value: Any, field_path: str) -> Any:
        if type(value) is not accept:  # bool is an int to isinstance
            raise _type_error(value, field_path, go_type)
        if high and not low <= value <= high:
            target = f"Go struct field {field_path}" if "." in field_path else "Go value"
            raise InvalidParameter(
                f"invalid JSON: json: cannot unmarshal number {value} into {target} of "
                f"type {go_type}"
            )
        return value

    return Kind(go_type, read_scalar, _identity)


STRING = _scalar("string", str)
BOOL = _scalar("bool", bool)
INT64 = _scalar("int64", int, low=-(1 << 63), high=(1 << 63) - 1)
INT = _scalar("int", int, low=-(1 << 63), high=(1 << 63) - 1)
UINT16 = _scalar("uint16", int, low=0, high=(1 << 16) - 1)


def _read_float(value: Any, field_path: str) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise _type_error(value, field_path, "float64")
    return float(value)


FLOAT = Kind("float64", _read_float, _identity)


def _read_raw(value: Any, field_path: str) -> Any:  # noqa: ARG001 - one signature for every kind
    return value


RAW = Kind("interface {}", _read_raw, _identity)


def list_of(kind: Kind) -> Kind:
    """Return the Kind for `[]T`, which is None when absent or null."""
    go_type = f"[]{kind.go}"

    def read_list(value: Any, field_path: str) -> tuple[Any, ...]:
        if not isinstance(value, list | tuple):
            raise _type_error(value, field_path, go_type)
        return tuple(kind.read(item, field_path) for item in value if item is not None)

    def write_list(value: Any) -> Any:
        return None if value is None else [kind.write(item) for item in value]

    return Kind(go_type, read_list, write_list)


def map_of(kind: Kind) -> Kind:
    """Return the Kind for `map[string]T`. A null value keeps its key, as unbound ports need."""
    go_type = f"map[string]{kind.go}"

    def read_map(value: Any, field_path: str) -> dict[str, Any]:
        if not isinstance(value, Mapping):
            raise _type_error(value, field_path, go_type)
        return {
            str(key): None if item is None else kind.read(item, field_path)
            for key, item in value.items()
        }

    def write_map(value: Any) -> Any:
        if value is None:
            return None
        return {key: None if item is None else kind.write(item) for key, item in value.items()}

    return Kind(go_type, read_map, write_map)


def _read_set(value: Any, field_path: str) -> tuple[str, ...]:
    if not isinstance(value, Mapping):
        raise _type_error(value, field_path, "map[string]struct {}")
    return tuple(str(key) for key in value)


def _write_set(value: Any) -> Any:
    return None if value is None else {key: {} for key in value}


SET = Kind("map[string]struct {}", _read_set, _write_set)


def _read_strslice(value: Any, field_path: str) -> tuple[str, ...]:
    if isinstance(value, str):
        return (value,)
    if not isinstance(value, list | tuple):
        raise _type_error(value, field_path, "[]string")
    return tuple(STRING.read(item, field_path) for item in value)


STRSLICE = Kind("[]string", _read_strslice, lambda value: None if value is None else list(value))


def optional(kind: Kind) -> Kind:
    """Return the Kind for `*T`, which writes None as null."""
    return Kind(
        kind.go,
        kind.read,
        lambda value: None if value is None else kind.write(value),
        is_pointer=True,
    )


def struct(cls: type[Any]) -> Kind:
    """Return the Kind for a field whose value is the wire dataclass `cls`."""
    return Kind(
        f"container.{cls.__name__}",
        lambda value, field_path: _read_struct(cls, value, field_path),
        lambda value: None if value is None else write(value),
    )


def wire(key: str, kind: Kind, default: Any = None, *, omitempty: bool = False) -> Any:
    """Declare a wire dataclass field with the JSON name `key`; `omitempty` works as in Go."""
    metadata = {"key": key, "kind": kind, "omitempty": omitempty}
    if isinstance(default, dict):
        return field(default_factory=lambda: dict(default), metadata=metadata)
    if isinstance(default, type):
        return field(default_factory=default, metadata=metadata)
    return field(default=default, metadata=metadata)


class _Field(NamedTuple):
    """A field declared with `wire`, and its attribute name."""

    name: str
    key: str
    kind: Kind
    omitempty: bool


class _Layout:
    """The cached fields of a wire dataclass: reflection is slow, and a container has a hundred."""

    def __init__(self, cls: type[Any]) -> None:
        self.fields = tuple(
            _Field(declared.name, metadata["key"], metadata["kind"], metadata["omitempty"])
            for declared in fields(cls)
            for metadata in (declared.metadata,)
        )
        self.by_key = {declared.key.lower(): declared for declared in self.fields}
        self.by_key |= {declared.key: declared for declared in self.fields}


_LAYOUTS: dict[type[Any], _Layout] = {}


def _layout(cls: type[Any]) -> _Layout:
    layout = _LAYOUTS.get(cls)
    if layout is None:
        layout = _LAYOUTS[cls] = _Layout(cls)
    return layout


def _read_struct(cls: type[_T], value: Any, field_path: str) -> _T:
    if not isinstance(value, Mapping):
        raise _type_error(value, field_path, f"container.{cls.__name__}")
    fields_by_key = _layout(cls).by_key
    field_values: dict[str, Any] = {}
    for key, item in value.items():
        declared = fields_by_key.get(key) or fields_by_key.get(str(key).lower())
        if declared is None or item is None or (key != declared.key and declared.key in value):
            continue
        field_values[declared.name] = declared.kind.read(item, f"{field_path}.{declared.key}")
    return cls(**field_values)


def read(cls: type[_T], value: Any, *, name: str | None = None) -> _T:
    """Decode `value` as a `cls`. Raises InvalidParameter with Go's message on a type mismatch."""
    return _read_struct(cls, value, name or cls.__name__)


def write(value: Any) -> dict[str, Any]:
    """Encode a wire dataclass as `docker inspect` shows it."""
    encoded: dict[str, Any] = {}
    for name, key, kind, omitempty in _layout(type(value)).fields:
        item = getattr(value, name)
        if not (omitempty and (item is None if kind.is_pointer else not item)):
            encoded[key] = kind.write(item)
    return encoded


def changed(value: _T, **values: Any) -> _T:
    """Return a copy of `value` with `values` replaced, like dataclasses.replace but faster.

    It avoids a call with sixty arguments, which a container's creation would make four times.
    """
    clone = object.__new__(type(value))
    clone.__dict__.update(value.__dict__, **values)
    return clone

"""Decoding of objects as kube-apiserver does it: types, unknown fields, quantities and defaults.

The first value of a wrong type ends decoding with Go's error message. Unknown fields are collected,
because the client's fieldValidation option decides how they are reported.
"""

from __future__ import annotations

import binascii
import re
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any, TypeAlias

from labkit.base.kubeapi.quantity import InvalidQuantity, canonical
from labkit.base.kubeapi.schema_types import SchemaType

Defaulter: TypeAlias = Callable[[dict[str, Any]], None]
"""A function that sets the missing fields of a struct."""

_LIST_INDEX = re.compile(r"\[\d+\]")
"""The list indexes in a field path, which Go's messages omit."""
_INT_MAX = {"int32": 2**31, "int64": 2**63}


class DecodeError(ValueError):
    """A value that does not match the type of its field."""


class ObjectDecoder:
    """A decoder for one object. `unknown` collects the fields that its type does not have."""

    def __init__(self, defaults: Mapping[str, Defaulter] | None = None) -> None:
        self.unknown: list[str] = []
        self._defaults = defaults or {}

    def read(self, type_: SchemaType, value: Any) -> Any:
        """Return a value in the form in which it is stored. Raises DecodeError."""
        return self._read(type_, value, "", "")

    def _read(self, type_: SchemaType, value: Any, path: str, owner: str) -> Any:
        kind = type_.kind
        if kind == "struct":
            return self._struct(type_, value, path, owner)
        if kind == "string":
            if type(value) is not str:
                raise _mismatch(value, type_, path, owner)
            return value
        if kind == "list":
            return self._list(type_, value, path, owner)
        if kind == "map":
            if not isinstance(value, dict):
                raise _mismatch(value, type_, path, owner)
            assert type_.of is not None
            if type_.of.kind == "string":  # the common case: labels, annotations, data
                for item in value.values():
                    if type(item) is not str and item is not None:
                        raise _mismatch(item, type_.of, path, owner)
                return {k: v or "" for k, v in value.items()}
            return self._map(type_.of, value, path, owner)
        if kind == "any":
            return value
        return _scalar(type_, value, path, owner)

    def _struct(self, type_: SchemaType, value: Any, path: str, owner: str) -> Any:
        if not isinstance(value, dict):
            raise _mismatch(value, type_, path, owner)
        fields = type_.fields
        result: dict[str, Any] = {}
        for name, item in value.items():
            field = fields.get(name)
            field_path = f"{path}.{name}" if path else name
            if field is None:
                self.unknown.append(field_path)
            elif item is not None:
                result[name] = self._read(field.type, item, field_path, type_.name)
        set_defaults = self._defaults.get(type_.name)
        if set_defaults is not None:
            set_defaults(result)
        return result

    def _map(self, item_type: SchemaType, value: dict[str, Any], path: str, owner: str) -> Any:
        result = {}
        for name, item in value.items():
            if item is None:
                if item_type.kind == "bytes":
                    result[name] = ""
                continue
            # Go's type errors omit the key from the path, but the paths of unknown fields have it.
            count = len(self.unknown)
            result[name] = self._read(item_type, item, path, owner)
            self.unknown[count:] = [
                f"{path}.{name}{field.removeprefix(path)}" for field in self.unknown[count:]
            ]
        return result

    def _list(self, type_: SchemaType, value: Any, path: str, owner: str) -> Any:
        if not isinstance(value, list):
            raise _mismatch(value, type_, path, owner)
        item_type = type_.of
        assert item_type is not None
        return [
            self._read(item_type, item, f"{path}[{position}]", owner)
            for position, item in enumerate(value)
            if item is not None
        ]


def _scalar(type_: SchemaType, value: Any, path: str, owner: str) -> Any:
    kind = type_.kind
    if kind in _INT_MAX:
        if type(value) is int and -_INT_MAX[kind] <= value < _INT_MAX[kind]:
            return value
        if type(value) is float and value == int(value) and abs(value) < _INT_MAX[kind]:
            return int(value)
    elif kind == "bool":
        if type(value) is bool:
            return value
    elif kind == "either":
        if type(value) in (int, str):
            return value
    elif kind == "quantity":
        try:
            return canonical(value if type(value) in (int, float, str) else repr(value))
        except InvalidQuantity as error:
            raise DecodeError(str(error)) from None
    elif kind == "number":
        if type(value) in (int, float):
            return value
    elif kind == "bytes" and type(value) is list:  # Go reads an array of numbers too
        if all(item is None or (type(item) is int and 0 <= item < 256) for item in value):
            return binascii.b2a_base64(bytes(item or 0 for item in value), newline=False).decode()
    elif type(value) is str:
        return _bytes(value) if kind == "bytes" else _time(value)
    raise _mismatch(value, type_, path, owner)


def _bytes(value: str) -> str:
    text = value.replace("\n", "").replace("\r", "")
    try:
        binascii.a2b_base64(text, strict_mode=True)
    except (binascii.Error, ValueError):
        raise DecodeError(
            f"illegal base64 data at input byte {_base64_error_offset(value)}"
        ) from None
    return text


_BASE64 = frozenset("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/")


def _base64_error_offset(value: str) -> int:
    """Return the offset that Go's decoder reports: an invalid character or an incomplete group."""
    letters = 0
    for position, letter in enumerate(value):
        if letter in "\r\n":
            continue
        if letter in _BASE64:
            letters += 1
            continue
        if letter == "=" and letters % 4 >= 2:
            rest = value[position:].replace("\n", "").replace("\r", "")
            if rest == "=" * (4 - letters % 4):
                continue
            return position + rest.count("=", 0, 2)
        return position
    return len(value) - letters % 4


def _time(value: str) -> str:
    try:
        datetime.fromisoformat(value)
        if "T" in value and (value.endswith("Z") or value[-6] in "+-"):
            return value
    except (ValueError, IndexError):
        pass
    raise DecodeError(
        f'parsing time "{value}" as "2006-01-02T15:04:05Z07:00": cannot parse "{value}" as "2006"'
    )


def _mismatch(value: Any, type_: SchemaType, path: str, owner: str) -> DecodeError:
    if isinstance(value, bool):
        kind = "bool"
    elif isinstance(value, int | float):
        wants_number = type_.kind in ("int32", "int64")
        kind = f"number {value}" if wants_number else "number"
    else:
        kinds: dict[type, str] = {str: "string", list: "array", dict: "object"}
        kind = kinds.get(type(value), "null")
    if not path:
        return DecodeError(f"json: cannot unmarshal {kind} into Go value of type {type_.go}")
    struct = owner.rpartition(".")[2]
    field_path = _LIST_INDEX.sub("", path)
    return DecodeError(
        f"json: cannot unmarshal {kind} into Go struct field {struct}.{field_path} of "
        f"type {type_.go}"
    )

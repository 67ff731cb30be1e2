"""Decoding of Kubernetes protobuf request bodies, which clients send from 1.32 on, to JSON.

A message has neither field names nor types: the field numbers come from wire_fields.txt and the
types from the OpenAPI definitions. Responses are always JSON, which every client accepts.
"""

from __future__ import annotations

import base64
import struct
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any, TypeAlias

import orjson

from labkit.base.kubeapi.errors import bad_request
from labkit.base.kubeapi.schema_types import SchemaField, SchemaType, type_of
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource

MEDIA_TYPE = "application/vnd.kubernetes.protobuf"
_MAGIC = b"k8s\0"
_ZERO_TIME_S, _YEAR_10000_S = -62_135_596_800, 253_402_300_800
"""Go's zero time, in the year 1, means that a time is not set."""
_SUBRESOURCE_TYPES = {
    "DeleteOptions": "meta.v1.DeleteOptions",
    "Eviction": "policy.v1.Eviction",
    "Scale": "autoscaling.v1.Scale",
    "TokenRequest": "authentication.v1.TokenRequest",
}
_ZERO_IS_UNSET = frozenset(
    {
        *("containerPort", "failureThreshold", "generation", "globalDefault", "hostIPC"),
        *("healthCheckNodePort", "hostNetwork", "hostPID", "hostPort", "initialDelaySeconds"),
        *(
            "minReadySeconds",
            "observedGeneration",
            "nodePort",
            "paused",
            "periodSeconds",
            "publishNotReadyAddresses",
        ),
        *("deprecated", "exclusiveMaximum", "exclusiveMinimum", "nullable", "uniqueItems"),
        *("preserveUnknownFields", "x-kubernetes-embedded-resource", "x-kubernetes-int-or-string"),
        *("readOnly", "stdin", "stdinOnce", "successThreshold", "timeoutSeconds", "tty"),
    }
)
"""Go's non-pointer numbers and booleans, which protobuf always encodes but JSON omits if zero."""
_SCHEMA = "apiextensions.v1.JSONSchemaProps"
_SCHEMA_UNIONS = ("additionalItems", "additionalProperties", "items")
"""The fields of a schema that hold a schema, or else a boolean or a list."""
WireField: TypeAlias = tuple[int, int | bytes]


@cache
def _field_numbers() -> dict[str, dict[int, str]]:
    text = Path(__file__).with_name("wire_fields.txt").read_text()
    by_type = {}
    for line in text.splitlines():
        if line.startswith("#"):
            continue
        name, _, tokens = line.partition(": ")
        number, fields = 1, {}
        for token in tokens.split():
            if token.isdecimal():
                number = int(token)
            else:
                fields[number] = token
                number += 1
        by_type[name] = fields
    return by_type


def decode_protobuf(catalog: Catalog, body: bytes) -> dict[str, Any]:
    """Decode the object in a request body. Raises BadRequest."""
    if not body.startswith(_MAGIC):
        raise bad_request("provided data does not appear to be a protobuf message")
    try:
        envelope = dict(_wire_fields(body[len(_MAGIC) :]))
        type_meta = dict(_wire_fields(_bytes(envelope[1])))
        api, kind = _bytes(type_meta.get(1, b"")).decode(), _bytes(type_meta.get(2, b"")).decode()
        raw = _bytes(envelope.get(2, b""))
        type_ = _type_of(catalog, api, kind)
        value = _message(type_.name, type_, raw)
    except (KeyError, IndexError, ValueError, TypeError, RecursionError, struct.error) as error:
        raise bad_request(f"the protobuf message cannot be read: {error}") from None
    return {"apiVersion": api, "kind": kind, **value}


def _type_of(catalog: Catalog, api: str, kind: str) -> SchemaType:
    """Return the type of a resource's kind, or of a kind that only subresources accept."""
    resource = catalog.of_kind(api, kind)
    if resource is not None:
        return type_of_resource(resource, api.rpartition("/")[2])
    if kind not in _SUBRESOURCE_TYPES:
        raise bad_request(f'no kind "{kind}" is registered for version "{api}"')
    return type_of(_SUBRESOURCE_TYPES[kind])


def _bytes(value: int | bytes) -> bytes:
    if not isinstance(value, bytes):
        raise TypeError("expected a length-delimited field, but found a number")
    return value


def _wire_fields(data: bytes) -> Iterator[WireField]:
    """Yield the field numbers and raw values of a message."""
    offset = 0
    while offset < len(data):
        key, offset = _varint(data, offset)
        value: int | bytes
        match key & 7:
            case 0:
                value, offset = _varint(data, offset)
            case 1:
                value, offset = struct.unpack_from("<Q", data, offset)[0], offset + 8
            case 2:
                size, offset = _varint(data, offset)
                if offset + size > len(data):
                    raise ValueError("the message is truncated")
                value, offset = data[offset : offset + size], offset + size
            case 5:
                value, offset = struct.unpack_from("<I", data, offset)[0], offset + 4
            case _:
                raise ValueError(f"unknown wire type {key & 7}")
        yield key >> 3, value


def _varint(data: bytes, offset: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        byte = data[offset]
        offset += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, offset
        shift += 7
        if shift > 63:
            raise ValueError("a varint is too long")


def _message(name: str, type_: SchemaType, data: bytes) -> dict[str, Any]:
    """Decode a struct, with the field numbers of `name` and the fields of `type_`."""
    numbers = _field_numbers().get(name, {})
    obj: dict[str, Any] = {}
    for number, value in _wire_fields(data):
        field_name = numbers.get(number)
        if field_name is None or field_name == "managedFields":  # the server keeps its own
            continue
        if "." in field_name:
            obj |= _message(field_name, type_, _bytes(value))
            continue
        field = type_.fields.get(field_name)
        if name == _SCHEMA and field_name in _SCHEMA_UNIONS:
            obj[field_name] = _schema_union(field_name, _bytes(value))
        elif field is not None:
            _put(obj, field_name, field, value)
    return obj


def _schema_union(name: str, data: bytes) -> Any:
    """Decode a JSONSchemaPropsOrArray, for `items`, or a JSONSchemaPropsOrBool."""
    fields = list(_wire_fields(data))
    schemas = [_value(type_of(_SCHEMA), value) for _, value in fields if isinstance(value, bytes)]
    if name == "items":
        return schemas[0] if 1 in dict(fields) else schemas
    return schemas[0] if schemas else bool(dict(fields).get(1))


def _put(obj: dict[str, Any], name: str, field: SchemaField, value: int | bytes) -> None:
    kind, item_type = field.type.kind, field.type.of
    if kind == "list":
        assert item_type is not None
        obj.setdefault(name, []).append(_value(item_type, value))
    elif kind == "map":
        assert item_type is not None
        entry = dict(_wire_fields(_bytes(value)))
        item = _value(item_type, entry.get(2, b""))
        obj.setdefault(name, {})[_bytes(entry.get(1, b"")).decode()] = item
    else:
        field_value = _value(field.type, value)
        if kind == "any" or (
            field_value is not None
            and field_value != ""
            and (field_value or name not in _ZERO_IS_UNSET)
        ):
            obj[name] = field_value


def _number(number: float) -> float:
    return int(number) if number.is_integer() and abs(number) < 2**63 else number


def _value(type_: SchemaType, value: int | bytes) -> Any:
    match type_.kind:
        case "struct":
            return _message(type_.name, type_, _bytes(value))
        case "string":
            return _bytes(value).decode()
        case "int32" | "int64":
            assert isinstance(value, int)
            return value - (1 << 64) if value >> 63 else value
        case "bool":
            return bool(value)
        case "number":
            return _number(struct.unpack("<d", struct.pack("<Q", value))[0])
        case "any":  # a RawExtension, or the JSON of a CRD's schema; `status: {}` has no fields
            return orjson.loads(_bytes(dict(_wire_fields(_bytes(value))).get(1, b"{}")))
        case "bytes":
            return base64.b64encode(_bytes(value)).decode()
        case "quantity":
            return _bytes(dict(_wire_fields(_bytes(value))).get(1, b"")).decode()
        case "either":
            fields = dict(_wire_fields(_bytes(value)))
            return _bytes(fields.get(3, b"")).decode() if fields.get(1) else fields.get(2, 0)
        case "time":
            fields = dict(_wire_fields(_bytes(value)))
            seconds = fields.get(1)
            if not isinstance(seconds, int):
                return None
            seconds -= (seconds >> 63) << 64
            if seconds == _ZERO_TIME_S:
                return None
            if not _ZERO_TIME_S < seconds < _YEAR_10000_S:
                raise ValueError("a time is outside the years 1 to 9999")
            moment = datetime.fromtimestamp(seconds, UTC).replace(tzinfo=None)
            if type_.go != "v1.MicroTime":
                return f"{moment.isoformat()}Z"
            # Go's clients cannot parse a MicroTime that lacks its six digits.
            microseconds = int(fields.get(2, 0)) // 1000
            moment = moment.replace(microsecond=microseconds)
            return f"{moment.isoformat(timespec='microseconds')}Z"
    return None

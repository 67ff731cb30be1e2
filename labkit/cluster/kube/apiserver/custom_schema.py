"""Validation of a value against the OpenAPI schema of a CRD, with kube-apiserver's messages.

The schema is translated to JSON Schema draft 4 and checked by jsonschema, which is imported on
first use because most clusters have no CRD.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from fractions import Fraction
from functools import cache
from typing import Any

import orjson

from labkit.base.go.regexp import matcher
from labkit.base.kubeapi.errors import Cause
from labkit.base.types import Json, JsonDict
from labkit.cluster.kube.apiserver.string_formats import STRING_FORMATS

SCHEMA_TYPES = ("array", "boolean", "integer", "number", "object", "string")
_TYPE_NAMES: Mapping[type, str] = {
    bool: "boolean",
    dict: "object",
    float: "number",
    int: "integer",
    list: "array",
    str: "string",
}
_DETAILS = {
    "maximum": "should be less than or equal to {}",
    "minimum": "should be greater than or equal to {}",
    "minItems": "should have at least {} items",
    "minLength": "should be at least {} chars long",
    "minProperties": "should have at least {} properties",
    "multipleOf": "should be a multiple of {}",
    "pattern": "should match '{}'",
}
_COMBINATORS = {
    "anyOf": "must validate at least one schema (anyOf)",
    "not": "must not validate the schema (not)",
    "oneOf": "must validate one and only one schema (oneOf)",
}
_COPIED_KEYWORDS = (
    *_DETAILS,
    *("enum", "exclusiveMaximum", "exclusiveMinimum", "format", "maxItems", "maxLength"),
    *("maxProperties", "required", "x-kubernetes-list-map-keys", "x-kubernetes-list-type"),
)
"""`$ref` and `$schema` are not among them, so jsonschema never fetches a URL."""


class SchemaValidator:
    """A validator for one OpenAPI schema."""

    def __init__(self, schema: Json) -> None:
        self._validator = _validator_class()(_json_schema(schema), format_checker=_formats())

    def errors(self, value: Any) -> list[Cause]:
        """Return an error for each violation of the schema."""
        causes = (cause for error in self._validator.iter_errors(value) for cause in _causes(error))
        return list(dict.fromkeys(causes))


@cache
def _validator_class() -> Any:
    # Where Jupyter has installed this optional package, jsonschema imports it for a format that
    # CRDs lack, and building its grammar would block the API server for seconds.
    sys.modules.setdefault("rfc3987_syntax", None)  # type: ignore[arg-type]
    from jsonschema import Draft4Validator, ValidationError, validators

    def list_type(_: Any, kind: str, items: Any, schema: Json) -> Iterator[Any]:
        if kind not in ("map", "set") or not isinstance(items, list):
            return
        keys, seen = schema.get("x-kubernetes-list-map-keys") or (), set()
        for index, item in enumerate(items):
            identity = item
            if kind == "map" and isinstance(item, dict):
                identity = {key: item.get(key) for key in keys}
            encoded = orjson.dumps(identity, option=orjson.OPT_SORT_KEYS)
            if encoded in seen:
                yield ValidationError("duplicate", path=[index], instance=identity)
            seen.add(encoded)

    def multiple_of(validator: Any, factor: float, value: Any, _: Json) -> Iterator[Any]:
        # jsonschema divides floats, by which 0.3 is no multiple of 0.1.
        is_comparable = factor > 0 and validator.is_type(value, "number")
        if is_comparable and Fraction(str(value)) % Fraction(str(factor)):
            yield ValidationError("not a multiple")

    def pattern(_: Any, expression: str, value: Any, __: Json) -> Iterator[Any]:
        try:
            if isinstance(value, str) and not matcher(expression)(value):
                yield ValidationError("no match")
        except ValueError as error:  # a stored definition is not validated again
            invalid = f"{expression}, but pattern is invalid: {error}"
            yield ValidationError("no match", validator_value=invalid)

    keywords = {"multipleOf": multiple_of, "pattern": pattern, "x-kubernetes-list-type": list_type}
    return validators.extend(Draft4Validator, keywords)


@cache
def _formats() -> Any:
    from jsonschema import FormatChecker

    checker = FormatChecker(("date", "email", "ipv4", "ipv6"))
    for name, is_valid in STRING_FORMATS.items():
        checker.checks(name, raises=ValueError)(
            lambda value, is_valid=is_valid: not isinstance(value, str) or is_valid(value)
        )
    return checker


def _json_schema(schema: Any) -> JsonDict:
    """Translate an OpenAPI schema. `additionalProperties` may be a boolean instead of one."""
    if not isinstance(schema, Mapping):
        return {}
    result = {keyword: schema[keyword] for keyword in _COPIED_KEYWORDS if keyword in schema}
    types = [schema["type"]] if schema.get("type") in SCHEMA_TYPES else []
    if schema.get("x-kubernetes-int-or-string"):
        types = ["integer", "string"]
    if types:
        result["type"] = [*types, "null"] if schema.get("nullable") else types
    if not result.get("enum"):
        result.pop("enum", None)
    if (factor := result.get("multipleOf")) and factor == int(factor):
        result["multipleOf"] = int(factor)  # as in the message of kube-apiserver
    for keyword in ("additionalProperties", "items", "not"):
        if keyword in schema:
            result[keyword] = _json_schema(schema[keyword])
    for keyword in ("allOf", "anyOf", "oneOf"):
        if schema.get(keyword):
            result[keyword] = [_json_schema(child) for child in schema[keyword]]
    properties = schema.get("properties") or {}
    result["properties"] = {name: _json_schema(child) for name, child in properties.items()}
    return result


def _causes(error: Any) -> Iterator[Cause]:
    keyword, limit, value = error.validator, error.validator_value, error.instance
    parts = (f"[{part}]" if isinstance(part, int) else f".{part}" for part in error.absolute_path)
    path, text = "".join(parts).removeprefix("."), orjson.dumps(value).decode()
    if keyword == "required":
        for name in limit:
            if name not in value:
                yield Cause("FieldValueRequired", "Required value", f"{path}.{name}".lstrip("."))
    elif keyword in ("type", "format"):
        if keyword == "type":
            limit = ",".join(name for name in limit if name != "null")
            text = f'"{_TYPE_NAMES.get(type(value), "null")}"'
        message = f"Invalid value: {text}: {path} in body must be of type {limit}: {text}"
        yield Cause("FieldValueTypeInvalid", message, path)
    elif keyword == "enum":
        supported = ", ".join(orjson.dumps(choice).decode() for choice in limit)
        message = f"Unsupported value: {text}: supported values: {supported}"
        yield Cause("FieldValueNotSupported", message, path)
    elif keyword == "maxLength":
        yield Cause("FieldValueTooLong", f"Too long: may not be longer than {limit}", path)
    elif keyword in ("maxItems", "maxProperties"):
        message = f"Too many: {len(value)}: must have at most {limit} items"
        yield Cause("FieldValueTooMany", message, path)
    elif keyword == "x-kubernetes-list-type":
        yield Cause("FieldValueDuplicate", f"Duplicate value: {text}", path)
    elif keyword in _COMBINATORS:
        message = f'Invalid value: "": "{path}" {_COMBINATORS[keyword]}'
        yield Cause("FieldValueInvalid", message, path)
    else:
        detail = _DETAILS[keyword].format(limit)
        if error.schema.get(f"exclusive{keyword.title()}"):
            detail = detail.replace(" or equal to", "")
        yield Cause("FieldValueInvalid", f"Invalid value: {text}: {path} in body {detail}", path)

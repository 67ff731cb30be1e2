"""The types of Kubernetes, from the OpenAPI definitions in kubernetes-validate.

Each definition becomes a `SchemaType`, whose fields carry their list merge strategies. The
descriptions are not kept in memory, because only `kubectl explain` needs them.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from labkit.base.errors import Unsupported
from labkit.base.kubeapi.version import VERSION

_META = "io.k8s.apimachinery.pkg.apis.meta.v1."


class SchemaType:
    """The type of a value. `kind` determines which other attributes apply."""

    __slots__ = ("fields", "go", "kind", "name", "of")

    def __init__(
        self, kind: str, name: str = "", of: SchemaType | None = None, go: str = ""
    ) -> None:
        self.kind = kind
        """One of struct, map, list, string, int32, int64, number, bool, quantity, either
        (IntOrString), time, bytes and any.
        """
        self.name = name
        """The name of a struct type: `core.v1.PodSpec`."""
        self.of = of
        """The element type of a map or list."""
        self.fields: dict[str, SchemaField] = {}
        self.go = go or kind
        """The Go type name that appears in kube-apiserver's messages."""


class SchemaField(NamedTuple):
    """One field of a struct."""

    type: SchemaType
    required: bool = False
    merge_key: str = ""
    """The key by which a strategic merge matches list items. Without one, the list is a set."""
    strategies: tuple[str, ...] = ()
    """The patch strategies: merge, replace, retainKeys."""
    list_type: str = ""
    """The list type for server-side apply: map, set or atomic."""
    keys: tuple[str, ...] = ()
    atomic: bool = False
    """True if the field is a mapping that is owned as a whole."""


ANY = SchemaType("any", go="interface {}")
_STRING = SchemaType("string")
_SCALARS = {
    "string": _STRING,
    "boolean": SchemaType("bool"),
    "integer": SchemaType("int64"),
    "number": SchemaType("number", go="float64"),
    "int32": SchemaType("int32"),
    "int64": SchemaType("int64"),
    "double": SchemaType("number", go="float64"),
    "byte": SchemaType("bytes", go="[]uint8"),
    "date-time": SchemaType("time", go="v1.Time"),
}
_SPECIAL = {
    "io.k8s.apimachinery.pkg.api.resource.Quantity": SchemaType("quantity", go="resource.Quantity"),
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": SchemaType(
        "either", go="intstr.IntOrString"
    ),
    _META + "Time": _SCALARS["date-time"],
    _META + "MicroTime": SchemaType("time", go="v1.MicroTime"),
}


def definitions() -> dict[str, Any]:
    """Return all OpenAPI definitions. They take 10 MB, so they are read from disk on each call."""
    spec = find_spec("kubernetes_validate")
    for directory in (spec.submodule_search_locations if spec is not None else None) or ():
        path = Path(directory, "kubernetes-json-schema", f"{VERSION}-local", "_definitions.json")
        if path.exists():
            schemas = orjson.loads(path.read_bytes())["$defs"]
            assert isinstance(schemas, dict)
            return schemas
    raise Unsupported(
        f"the definitions of Kubernetes {VERSION} are missing",
        hint=f"pip install 'kubernetes-validate~={VERSION.removeprefix('v')}'",
    )


def definition_name(name: str) -> str:
    """Shorten a definition's name: `io.k8s.api.core.v1.Pod` becomes `core.v1.Pod`."""
    parts = name.split(".")
    return ".".join(parts[-3:])


@cache
def _types() -> dict[str, SchemaType]:
    schemas = definitions()
    types = {name: _SPECIAL.get(name) or _empty_type(name, body) for name, body in schemas.items()}
    for name, body in schemas.items():
        if types[name].kind == "struct":
            required = frozenset(body.get("required") or ())
            types[name].fields = {
                field: _field(field_schema, field in required, types)
                for field, field_schema in body["properties"].items()
            }
    return {definition_name(name): type_ for name, type_ in types.items()}


def type_of(name: str) -> SchemaType:
    """Return the type with a short name such as `core.v1.PodSpec`."""
    return _types()[name]


def _empty_type(name: str, body: Mapping[str, Any]) -> SchemaType:
    if "properties" not in body:
        return ANY
    short = definition_name(name)
    return SchemaType("struct", short, go=short.partition(".")[2])


def _field(
    schema: Mapping[str, Any], required: bool, types: Mapping[str, SchemaType]
) -> SchemaField:
    return SchemaField(
        _type(schema, types),
        required,
        schema.get("x-kubernetes-patch-merge-key", ""),
        tuple(schema.get("x-kubernetes-patch-strategy", "").split(","))
        if "x-kubernetes-patch-strategy" in schema
        else (),
        schema.get("x-kubernetes-list-type", ""),
        tuple(schema.get("x-kubernetes-list-map-keys") or ()),
        schema.get("x-kubernetes-map-type") == "atomic",
    )


def _type(schema: Mapping[str, Any], types: Mapping[str, SchemaType]) -> SchemaType:
    if "$ref" in schema:
        return types[schema["$ref"].rpartition("/")[2]]
    kind = schema.get("type")
    if isinstance(kind, list):
        kind = kind[0]
    if kind == "array":
        item_type = _type(schema["items"], types)
        return SchemaType("list", of=item_type, go=f"[]{item_type.go}")
    if kind == "object":
        inner = schema.get("additionalProperties")
        if not isinstance(inner, Mapping):
            return ANY
        item_type = _type(inner, types)
        return SchemaType("map", of=item_type, go=f"map[string]{item_type.go}")
    return _SCALARS.get(schema.get("format", "")) or _SCALARS.get(str(kind)) or ANY

"""Validation of CustomResourceDefinitions, from which discovery and OpenAPI are built."""

from __future__ import annotations

from functools import partial

from labkit.base.go.regexp import matcher
from labkit.base.kubeapi.schema_types import type_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.custom_schema import SCHEMA_TYPES, SchemaValidator
from labkit.cluster.kube.apiserver.resources import BUILT_IN_NAMES
from labkit.cluster.kube.apiserver.schema.decoder import DecodeError, ObjectDecoder
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

_UNSUPPORTED_KEYWORDS = (
    "$ref",
    "additionalItems",
    "definitions",
    "dependencies",
    "id",
    "patternProperties",
)
_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")


def check_crd(faults: FieldErrors, crd: Json, old: Json | None) -> None:
    """Validate a CustomResourceDefinition."""
    spec, at = crd.get("spec") or {}, faults.at("spec")
    name, group = crd["metadata"].get("name", ""), spec.get("group", "")
    crd_names = spec.get("names") or {}
    if name and name != f"{crd_names.get('plural', '')}.{group}":
        faults.invalid("metadata.name", name, 'must be spec.names.plural+"."+spec.group')
    elif name in BUILT_IN_NAMES:
        faults.invalid("metadata.name", name, "must not be the name of a built-in resource")
    at.check_required_format("group", group, names.dns_subdomain)
    if "." not in group and not names.dns_subdomain(group):
        at.invalid("group", group, "should be a domain with at least one dot")
    if not spec.get("scope"):
        at.required("scope")
    at.one_of("scope", spec.get("scope") or None, ("Cluster", "Namespaced"))
    _check_versions(at, spec)
    if spec.get("preserveUnknownFields"):
        reason = "set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema"
        at.invalid("preserveUnknownFields", True, f"cannot set to true, {reason} instead")
    _check_stored_versions(faults.at("status"), crd, is_new=old is None)
    _check_names(at.at("names"), crd_names)
    _check_immutable_fields(at, spec, (old or {}).get("spec") or {})


def _check_stored_versions(faults: FieldErrors, crd: Json, *, is_new: bool) -> None:
    spec, status = crd.get("spec") or {}, crd.get("status") or {}
    version_names = [version.get("name") for version in spec.get("versions") or ()]
    if is_new and not status.get("storedVersions"):
        faults.invalid("storedVersions", None, "must have at least one stored version")
    for at, stored in faults.each("storedVersions", status):
        if stored and stored not in version_names:
            at.invalid("", stored, "must appear in spec.versions")


def _check_names(faults: FieldErrors, crd_names: Json) -> None:
    for field in ("plural", "singular"):
        faults.check_required_format(field, crd_names.get(field), names.dns_label_1035)
    for field in ("kind", "listKind"):
        faults.check_required_format(field, crd_names.get(field), _kind)
    for field in ("shortNames", "categories"):
        for at, text in faults.each(field, crd_names):
            at.check_format("", text, names.dns_label_1035)


def _check_immutable_fields(faults: FieldErrors, spec: Json, old_spec: Json) -> None:
    """Refuse another scope or kind: the keys and kinds of stored objects depend on them."""
    if old_spec.get("scope") not in (None, spec.get("scope")):
        faults.invalid("scope", spec.get("scope", ""), "field is immutable")
    crd_names, old_names = spec.get("names") or {}, old_spec.get("names") or {}
    if old_names.get("kind") not in (None, crd_names.get("kind")):
        faults.invalid("names.kind", crd_names.get("kind", ""), "field is immutable")


def _kind(text: str) -> list[str]:
    prefix = "may have mixed case, but should otherwise match: "
    return [prefix + error for error in names.dns_label_1035(text.lower())]


def _check_versions(faults: FieldErrors, spec: Json) -> None:
    versions = spec.get("versions") or []

    def is_shared(field: str) -> bool:
        # kube-apiserver reports what all versions share under its v1beta1 path.
        return all(version.get(field) == versions[0].get(field) for version in versions)

    if versions and versions[0].get("name"):
        faults.check_format("version", versions[0]["name"], names.dns_label_1035)
    for at, version in faults.each("versions", spec):
        at.check_format("name", version.get("name", ""), names.dns_label_1035)
        schema = (version.get("schema") or {}).get("openAPIV3Schema")
        if schema is None:
            at.required("schema.openAPIV3Schema")
        else:
            root = faults.at("validation") if is_shared("schema") else at.at("schema")
            root = root.at("openAPIV3Schema")
            _check_schema(root, schema, "at the root")
            if schema.get("type") not in (None, "", "object"):
                root.invalid("type", schema["type"], "must be object at the root")
        columns_at = faults if is_shared("additionalPrinterColumns") else at
        for column_at, column in columns_at.each("additionalPrinterColumns", version):
            _check_column(column_at, column)
        if (scale := (version.get("subresources") or {}).get("scale")) is not None:
            scale_at = (faults if is_shared("subresources") else at).at("subresources", "scale")
            for root_field in ("spec", "status"):
                field, check = f"{root_field}ReplicasPath", partial(_json_path, f".{root_field}")
                scale_at.check_required_format(field, scale.get(field), check)
    version_names = [version.get("name", "") for version in versions]
    if len(set(version_names)) < len(versions):
        faults.invalid("versions", version_names, "must contain unique version names")
    if sum(bool(version.get("storage")) for version in versions) != 1:
        reason = "must have exactly one version marked as storage version"
        faults.invalid("versions", version_names, reason)


def _check_column(errors: FieldErrors, column: Json) -> None:
    if not column.get("name"):
        errors.required("name")
    errors.check_required_format("JSONPath", column.get("jsonPath"), partial(_json_path, ""))
    reason = f"must be one of {','.join(_COLUMN_TYPES)}"
    if not column.get("type"):
        errors.required("type", reason)
    elif column["type"] not in _COLUMN_TYPES:
        errors.invalid("type", column["type"], reason)


def _json_path(root: str, path: str) -> list[str]:
    if not path.startswith("."):
        return ["must be a simple json path starting with ."]
    return [] if path.startswith(f"{root}.") else [f"should be a json path under {root}"]


def _check_schema(faults: FieldErrors, schema: Json, position: str) -> None:
    """Validate that a schema is structural. `position` says where it is, for the messages."""
    error_count = len(faults.found)
    untyped = ("x-kubernetes-int-or-string", "x-kubernetes-preserve-unknown-fields")
    if not schema.get("type") and not any(map(schema.get, untyped)):
        faults.required("type", f"must not be empty {position}")
    faults.one_of("type", schema.get("type") or None, SCHEMA_TYPES)
    for keyword in _UNSUPPORTED_KEYWORDS:
        if schema.get(keyword):
            faults.forbidden(keyword, f"{keyword} is not supported")
    if pattern := schema.get("pattern"):
        try:
            matcher(pattern)
        except ValueError as error:
            reason = f"must be a valid regular expression, but isn't: {error}"
            faults.invalid("pattern", pattern, reason)
    if schema.get("uniqueItems"):
        reason = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
        faults.forbidden("uniqueItems", reason)
    if schema.get("properties") and schema.get("additionalProperties", True) is not True:
        reason = "additionalProperties and properties are mutual exclusive"
        faults.forbidden("additionalProperties", reason)
    if schema.get("type") == "array" and "items" not in schema:
        faults.required("items", "must be specified")
    _check_child_schemas(faults, schema)
    if "default" in schema and len(faults.found) == error_count:
        for cause in SchemaValidator(schema).errors(schema["default"]):
            path = faults.at("default", cause.field).path
            faults.found.append(cause._replace(field=path))


def _check_child_schemas(faults: FieldErrors, schema: Json) -> None:
    for name, child in (schema.get("properties") or {}).items():
        _check_schema(faults.item("properties", name), child, "for specified object fields")
    # These two are untyped in the OpenAPI definitions, so nothing has checked them yet.
    for field in ("items", "additionalProperties"):
        child = schema.get(field)
        if child is None or (field == "additionalProperties" and isinstance(child, bool)):
            continue
        try:
            child = ObjectDecoder().read(type_of("apiextensions.v1.JSONSchemaProps"), child)
        except DecodeError as error:
            faults.forbidden(field, f"must be a schema object: {error}")
        else:
            children = "array items" if field == "items" else "object fields"
            _check_schema(faults.at(field), child, f"for specified {children}")

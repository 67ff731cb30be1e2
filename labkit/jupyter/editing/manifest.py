"""Completion and errors in Kubernetes manifests, from the schemas that the API server publishes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from functools import cache

import yaml

from labkit.base.files.text_files import describe_yaml_cause
from labkit.base.files.yaml_loader import Loader, json_as_yaml
from labkit.base.kubeapi.schema_types import definitions
from labkit.base.types import Json
from labkit.cluster.kube.apiserver import openapi_v3
from labkit.cluster.kube.apiserver.resources import BUILT_IN
from labkit.commands.lab import gateway_crds
from labkit.jupyter.editing import schema_completion
from labkit.jupyter.editing.outline import ITEM, Place
from labkit.jupyter.editing.results import Problem, Suggestion
from labkit.jupyter.editing.schema_completion import child_schema

_COMMON_FIELDS = ("apiVersion", "kind", "metadata")
_TYPES = {"map": "object", "seq": "array", "str": "string", "bool": "boolean"}
_TYPE_NAMES = {
    "object": "a mapping",
    "array": "a list",
    "string": "a string",
    "boolean": "true or false",
    "integer": "a number",
}
_TYPE_HINTS = {
    ("array", "object"): "begin each entry with '- '",
    ("object", "array"): "leave out the '-'",
    ("object", "string"): "write 'key: value' on the next line, with a space after the ':'",
    ("string", "integer"): "put the value in quotes",
    ("string", "boolean"): "put the value in quotes",
    ("integer", "string"): "write only digits, without quotes",
}


@cache
def _schemas() -> Json:
    schemas, all_definitions = {}, definitions()
    for version in {
        version for resource in BUILT_IN for version in (resource.version, *resource.served)
    }:
        resources = [item for item in BUILT_IN if version in (item.version, *item.served)]
        schemas.update(
            openapi_v3.document(version, resources, all_definitions)["components"]["schemas"]
        )
    return schemas


@cache
def _kinds() -> dict[str, dict[str, Json]]:
    """Return the schemas of built-in and Gateway API resources, by kind and apiVersion."""
    kinds: dict[str, dict[str, Json]] = {resource.kind: {} for resource in BUILT_IN}
    for _, schema in sorted(_schemas().items()):
        for gvk in schema.get("x-kubernetes-group-version-kind", ()):
            if gvk["kind"] in kinds:
                kinds[gvk["kind"]][f"{gvk['group']}/{gvk['version']}".lstrip("/")] = schema
    common = {name: kinds["Pod"]["v1"]["properties"][name] for name in _COMMON_FIELDS}
    for spec in (definition["spec"] for definition in gateway_crds.definitions()):
        versions = kinds[spec["names"]["kind"]] = {}
        for version in spec["versions"]:
            schema = version["schema"]["openAPIV3Schema"]
            fields = schema["properties"] | common
            versions[f"{spec['group']}/{version['name']}"] = {**schema, "properties": fields}
    return {kind: versions for kind, versions in sorted(kinds.items()) if versions}


@cache
def _api_versions() -> dict[str, list[str]]:
    """Return the kinds of each apiVersion."""
    api_versions: dict[str, list[str]] = {"v1": [], "apps/v1": []}  # the usual ones first
    for kind, versions in _kinds().items():
        for version in versions:
            api_versions.setdefault(version, []).append(kind)
    return api_versions


def suggest(place: Place) -> Iterator[Suggestion]:
    """Yield what may stand at a place in a manifest."""
    api_version = place.root.child("apiVersion").value
    versions = _kinds().get(place.root.child("kind").value, {})
    if place.path == ("kind",):
        for kind in sorted(_kinds(), key=lambda kind: api_version not in _kinds()[kind]):
            version = _preferred(_kinds()[kind])
            schema = _kinds()[kind][version]
            yield Suggestion(
                kind, "value", f"{schema.get('description', '')}\napiVersion: {version}"
            )
    elif place.path == ("apiVersion",):
        for version in versions or _api_versions():
            yield Suggestion(version, "value", f"For {', '.join(_api_versions()[version])}.")
    else:
        schema = versions.get(api_version) or next(iter(versions.values()), _any_object())
        yield from schema_completion.suggest(_schemas(), schema, place)


def _any_object() -> Json:
    fields = _kinds()["Pod"]["v1"]["properties"]
    return {"properties": {name: fields[name] for name in _COMMON_FIELDS}}


def problems(text: str) -> Iterator[Problem]:
    """Yield unknown fields and wrong values. Missing ones are no error: the text may be a patch."""
    try:
        documents = list(yaml.compose_all(json_as_yaml(text), Loader))
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        yield Problem(line, str(error.problem), describe_yaml_cause(error, text))
        return
    for document in documents:
        if isinstance(document, yaml.MappingNode):
            yield from _check_object(document)


def _check_object(document: yaml.MappingNode) -> Iterator[Problem]:
    scalars = {str(key.value): node for key, node in document.value if node.id == "scalar"}
    kind, version = scalars.get("kind"), scalars.get("apiVersion")
    if kind is None or version is None or kind.value.endswith("List"):
        return
    versions = _kinds().get(kind.value, {})
    if version.value in versions:
        yield from _check(document, versions[version.value], kind.value, _line(document))
    elif _is_known_group(version.value.rpartition("/")[0]):
        message = f'no kind "{kind.value}" in version "{version.value}"'
        if versions:
            yield Problem(_line(version), message, f"write apiVersion: {_preferred(versions)}")
        elif "." not in version.value and (hint := _nearest(kind.value, _kinds())):
            yield Problem(_line(kind), message, hint)


def _is_known_group(group: str) -> bool:
    """Return False for the group of a custom resource, which always has a dot."""
    return "." not in group or any(known.startswith(f"{group}/") for known in _api_versions())


def _preferred(versions: Iterable[str]) -> str:
    return max(versions, key=lambda version: ("beta" not in version, version))


def _check(node: yaml.Node, schema: Json, name: str, line: int) -> Iterator[Problem]:
    tag, expected = node.tag.rpartition(":")[2], schema.get("type")
    takes_both = schema.get("x-name") in ("Quantity", "IntOrString")
    if tag == "null" or takes_both or expected not in _TYPE_NAMES:
        return
    actual = _TYPES.get(tag, "integer" if tag in ("int", "float") else "string")
    if actual != expected:
        hint = _TYPE_HINTS.get((expected, actual), "")
        yield Problem(line, f"{name} must be {_TYPE_NAMES[expected]}", hint)
    elif isinstance(node, yaml.SequenceNode):
        item_schema = child_schema(_schemas(), schema, ITEM)
        for item in node.value:
            yield from _check(item, item_schema, f"an entry of {name}", _line(item))
    elif isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            field = str(key.value)
            if field_schema := child_schema(_schemas(), schema, field):
                if field != "<<":
                    yield from _check(value, field_schema, field, _line(key))
            elif "properties" in schema and not field.startswith(("$", "<<")):
                hint = _nearest(field, schema["properties"]) or "check its indentation"
                yield Problem(_line(key), f'unknown field "{field}" in {name}', hint)
    elif "enum" in schema:
        choices = [str(choice) for choice in schema["enum"] if choice]
        if node.value and node.value not in choices:
            yield Problem(line, f"{name} must be one of {', '.join(choices)}")


def _line(node: yaml.Node) -> int:
    return int(node.start_mark.line) + 1


def _nearest(word: str, known: Iterable[str]) -> str:
    names = {name.lower(): name for name in known}
    matches = get_close_matches(word.lower(), names, n=1, cutoff=0.8)
    return f"did you mean '{names[matches[0]]}'?" if matches else ""

"""Parsing of API requests: the resource path, content negotiation, the body and the options."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import lru_cache
from math import isfinite
from typing import Any, NamedTuple

import orjson
from aiohttp import web

from labkit.base.files.text_files import describe_yaml_error
from labkit.base.kubeapi.errors import StatusError, bad_request, invalid
from labkit.base.kubeapi.schema_types import type_of
from labkit.cluster.kube.apiserver.discovery import routes_of
from labkit.cluster.kube.apiserver.registry.verbs import RequestOptions
from labkit.cluster.kube.apiserver.resources import Catalog, Resource
from labkit.cluster.kube.apiserver.schema import protobuf
from labkit.cluster.kube.apiserver.schema.decoder import DecodeError, ObjectDecoder
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

# kube-apiserver's MaxRequestBodyBytes.
_BODY_MAX = 3 * 1024 * 1024
_OPTION_KINDS = {"POST": "CreateOptions", "PUT": "UpdateOptions", "PATCH": "PatchOptions"}
_PROPAGATION_POLICIES = ("Foreground", "Background", "Orphan")


class RequestInfo(NamedTuple):
    """A parsed API path, like RequestInfo in kube-apiserver."""

    resource: Resource
    version: str
    """The requested version; with its group for the core events that events.k8s.io serves."""
    namespace: str = ""
    name: str = ""
    part: str = ""
    """The subresource, such as status or log."""
    rest: str = ""
    """The path after the subresource, for proxy requests."""

    @property
    def key(self) -> str:
        """The key of the object."""
        return self.resource.key(self.namespace, self.name)

    @property
    def prefix(self) -> str:
        """The key prefix of a list in one namespace, or "" for all namespaces."""
        return f"{self.resource.name}/{self.namespace}/" if self.namespace else ""


class ResponseFormat(NamedTuple):
    """The requested response format. `shape` is `Table`, `PartialObjectMetadata` or "" (full)."""

    shape: str = ""
    yaml: bool = False


def unknown_path() -> StatusError:
    """Return the NotFound error for a path that is not served."""
    return StatusError("NotFound", "the server could not find the requested resource")


def parse_request_info(catalog: Catalog, path: str) -> RequestInfo:
    """Parse a path under /api or /apis. Raises NotFound."""
    parts = path.strip("/").split("/")
    if parts[0] == "api":
        group, version, rest = "", parts[1] if len(parts) > 1 else "", parts[2:]
    elif parts[0] == "apis" and len(parts) > 2:
        group, version, rest = parts[1], parts[2], parts[3:]
    else:
        raise unknown_path()
    namespace = ""
    # `status` and `finalize` are subresources of the Namespace itself, not resources in it.
    if len(rest) > 2 and rest[0] == "namespaces" and rest[2] not in ("status", "finalize"):
        namespace, rest = rest[1], rest[2:]
    if not rest:
        raise unknown_path()
    resource = catalog.at(group, version, rest[0])
    if resource is None or (namespace and not resource.namespaced):
        raise unknown_path()
    rest += [""] * (3 - len(rest))
    if rest[1] and resource.namespaced and not namespace:
        raise unknown_path()
    if rest[2] and (not rest[1] or rest[2] not in routes_of(resource)):
        raise unknown_path()
    if rest[3:] and rest[2] != "proxy":
        raise unknown_path()
    return RequestInfo(resource, version, namespace, rest[1], rest[2], "/".join(rest[3:]))


@lru_cache(maxsize=32)
def negotiate_response_format(accept: str, *, has_metadata: bool = True) -> ResponseFormat:
    """Return the first supported format in an Accept header. Raises NotAcceptable."""
    for media_range in accept.split(",") if accept else ("*/*",):
        media_type, *pairs = (field.strip() for field in media_range.split(";"))
        params = dict(field.split("=", 1) for field in pairs if "=" in field)
        if media_type not in ("application/json", "application/yaml", "*/*", "application/*"):
            continue
        kind = params.get("as", "")
        if kind and (params.get("v") != "v1" or not has_metadata):
            continue  # clients that offer v1beta1 offer v1 too
        if kind in ("", "Table", "PartialObjectMetadata", "PartialObjectMetadataList"):
            return ResponseFormat(kind.removesuffix("List"), media_type == "application/yaml")
    raise StatusError(
        "NotAcceptable",
        "only the following media types are accepted: application/json, application/yaml, "
        "application/json;as=Table;v=v1;g=meta.k8s.io",
    )


async def body_of(request: web.Request, catalog: Catalog | None = None) -> Any:
    """Decode a JSON, YAML or protobuf request body. Raises BadRequest."""
    if (request.content_length or 0) > _BODY_MAX:
        raise StatusError(
            "RequestEntityTooLarge", f"Request entity too large: limit is {_BODY_MAX}"
        )
    text = await request.read()
    if not text.strip():
        return None
    media = request.content_type
    if media == protobuf.MEDIA_TYPE:
        return protobuf.decode_protobuf(catalog or Catalog(), text)
    try:
        return orjson.loads(text)  # kubectl labels a server-side apply as YAML, but sends JSON
    except orjson.JSONDecodeError as error:
        if media.endswith("yaml"):
            return _from_yaml(text)
        raise bad_request(f"couldn't get version/kind; json parse error: {error}") from None


def _from_yaml(text: bytes) -> Any:
    import yaml

    from labkit.base.files.yaml_loader import Loader

    try:
        return yaml.load(text, Loader)  # noqa: S506  a safe loader, see there
    except yaml.YAMLError as error:
        problem = describe_yaml_error(error, text.decode(errors="replace"))
        raise bad_request(f"error decoding YAML: {problem}") from None


async def duplicate_keys(request: web.Request) -> tuple[str, ...]:
    """Return an error for each key that a body repeats. `body_of` has accepted the body."""
    text, is_yaml = await request.read(), request.content_type.endswith("yaml")
    if text.lstrip().startswith(b"{"):
        try:
            return tuple(_duplicates_in_json(json.loads(text, object_pairs_hook=tuple), ""))
        except (RecursionError, ValueError) as error:
            if not is_yaml:
                raise bad_request(f"json parse error: {error}") from None
    if not is_yaml:
        return ()
    import yaml

    from labkit.base.files.yaml_loader import Loader

    return tuple(dict.fromkeys(_duplicates_in_yaml(yaml.compose(text, Loader))))


def _duplicates_in_json(value: Any, path: str) -> Iterator[str]:
    """Yield the repeated keys of a value whose objects are tuples of pairs."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _duplicates_in_json(item, f"{path}[{index}]")
    elif isinstance(value, tuple):
        counts: Counter[str] = Counter()
        for key, item in value:
            counts[key] += 1
            child_path = f"{path}.{key}" if path else key
            if counts[key] == 2:
                yield f'duplicate field "{child_path}"'
            yield from _duplicates_in_json(item, child_path)


def _duplicates_in_yaml(node: Any) -> Iterator[str]:
    if node is None or node.id == "scalar":
        return
    keys = set()
    for key, child in node.value if node.id == "mapping" else ((None, item) for item in node.value):
        if key is not None:
            if key.value in keys:
                yield f'line {key.start_mark.line + 1}: key "{key.value}" already set in map'
            keys.add(key.value)
        yield from _duplicates_in_yaml(child)


def delete_options_of(request: web.Request, body: Any) -> dict[str, Any]:
    """Return the DeleteOptions of a body, with or without `kind`, and of the query.

    Raises BadRequest and Invalid: a misspelt option must not turn into an ordinary deletion.
    """
    query = request.query
    try:
        options: dict[str, Any] = ObjectDecoder().read(
            type_of("meta.v1.DeleteOptions"), {} if body is None else body
        )
    except DecodeError as error:
        raise bad_request(str(error)) from None
    if "gracePeriodSeconds" in query:
        options["gracePeriodSeconds"] = int(seconds_of(query["gracePeriodSeconds"]))
    if query.get("propagationPolicy"):
        options["propagationPolicy"] = query["propagationPolicy"]
    if options.get("orphanDependents") or is_set(query, "orphanDependents"):
        options.setdefault("propagationPolicy", "Orphan")
    policy = options.get("propagationPolicy")
    if policy is not None and policy not in _PROPAGATION_POLICIES:
        raise _unsupported(
            "DeleteOptions", "propagationPolicy", policy, (*_PROPAGATION_POLICIES, "nil")
        )
    return options


def _unsupported(kind: str, field: str, value: Any, supported: tuple[str, ...]) -> StatusError:
    field_errors = FieldErrors()
    field_errors.unsupported(field, value, supported)
    return invalid(kind, "meta.k8s.io", "", field_errors.found)


def options_of(request: web.Request, body: Any = None) -> RequestOptions:
    """Return the options of a write; `body` is the result of `delete_options_of`, if any.

    It is a dry run if the query or the body says so. Raises BadRequest and Invalid.
    """
    query = request.query
    dry_run = [*query.getall("dryRun", ()), *(body or {}).get("dryRun", ())]
    if any(value != "All" for value in dry_run):
        kind = _OPTION_KINDS.get(request.method, "DeleteOptions")
        raise _unsupported(kind, "dryRun", dry_run, ("All",))
    field_validation = query.get("fieldValidation", "") or "Warn"
    if field_validation not in ("Strict", "Warn", "Ignore"):
        raise bad_request(
            f'fieldValidation: Unsupported value: "{field_validation}": supported values: '
            '"Ignore", "Strict", "Warn"'
        )
    manager = query.get("fieldManager", "") or _user_agent_name(request)
    return RequestOptions(manager, bool(dry_run), field_validation, is_set(query, "force"))


def _user_agent_name(request: web.Request) -> str:
    # A field manager's name has at most 128 characters (FieldManagerMaxLength).
    return request.headers.get("User-Agent", "").partition("/")[0][:128] or "unknown"


def is_set(query: Mapping[str, str], name: str) -> bool:
    """Read a Boolean parameter as apimachinery does; Python's client, for one, sends `True`."""
    return query.get(name, "0").lower() not in ("0", "false")


def seconds_of(text: str) -> float:
    """Parse a non-negative number from a query; "" is 0. Raises BadRequest."""
    try:
        seconds = float(text or 0)
        if isfinite(seconds):
            return max(0.0, seconds)
        raise ValueError
    except ValueError:
        raise bad_request(f'strconv.ParseInt: parsing "{text}": invalid syntax') from None

"""The verbs of the API: create, update, patch, apply, delete and bind.

A request is decided at once, against the latest state. All field errors of an object are reported
together, with kube-apiserver's messages.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeAlias

from labkit.base.kubeapi import errors, json_patch, strategic_merge
from labkit.base.kubeapi.conditions import conditions_of, with_condition
from labkit.base.types import JsonDict
from labkit.cluster.control import merged
from labkit.cluster.kube.apiserver.admission import admit, drop_stale_node_ports
from labkit.cluster.kube.apiserver.admission.pod_security import pod_security_warnings
from labkit.cluster.kube.apiserver.admission.pods import add_default_tolerations
from labkit.cluster.kube.apiserver.field_manager import apply
from labkit.cluster.kube.apiserver.field_manager.managed_fields import FieldManager, track_update
from labkit.cluster.kube.apiserver.name_generator import suffix
from labkit.cluster.kube.apiserver.registry import metadata
from labkit.cluster.kube.apiserver.registry.registry import PendingWrite, Registry
from labkit.cluster.kube.apiserver.registry.watch_history import ChangeOrigin
from labkit.cluster.kube.apiserver.resources import Resource
from labkit.cluster.kube.apiserver.schema.conversion import as_stored
from labkit.cluster.kube.apiserver.schema.decoder import DecodeError
from labkit.cluster.kube.apiserver.schema.objects import read, type_of_resource, with_defaults
from labkit.cluster.kube.apiserver.unimplemented import unenforceable_causes, unimplemented_warnings
from labkit.cluster.kube.apiserver.validation import validate
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.resize import resize_errors, resized_spec
from labkit.cluster.kube.apiserver.validation.warnings import warnings_for

Admit: TypeAlias = Callable[[JsonDict, JsonDict | None], JsonDict]
"""Takes a valid object and its stored state; returns what to store, or raises StatusError."""
_NAME_MAX = 63 - 5
_PATCHES = {
    "application/json-patch+json": "json",
    "application/merge-patch+json": "merge",
    "application/strategic-merge-patch+json": "strategic",
    "application/apply-patch+yaml": "apply",
}
_STATUS_KEEPS_METADATA = frozenset(
    {
        *("APIService", "FlowSchema", "PriorityLevelConfiguration", "ResourceClaim"),
        *("ServiceCIDR", "ValidatingAdmissionPolicy", "VolumeAttachment"),
    }
)
"""The built-in kinds whose status updates cannot change labels and annotations."""


class RequestOptions(NamedTuple):
    """The options of a write request, mostly from its query string."""

    manager: str = "unknown"
    dry_run: bool = False
    checking: str = "Warn"
    """The fieldValidation mode for unknown fields: Strict, Warn or Ignore."""
    force: bool = False
    asked_at: float = 0.0
    """The time at which the request arrived."""
    admit: Admit | None = None
    """The admission steps that depend on the requesting user."""
    duplicates: tuple[str, ...] = ()
    """The errors for the keys that the body repeats, which strict validation refuses."""


class RequestResult(NamedTuple):
    """The result of a request. `pending` is its unconfirmed write, or None if nothing is
    written.
    """

    value: JsonDict
    pending: PendingWrite | None = None
    created: bool = False
    warnings: tuple[str, ...] = ()


class Requests:
    """The API's write verbs on one registry."""

    def __init__(self, registry: Registry, clock: Callable[[], float]) -> None:
        self._registry = registry
        self._clock = clock

    def origin(self, options: RequestOptions) -> ChangeOrigin:
        """Return the origin of a change that a request makes now."""
        now = self._clock()
        return ChangeOrigin(options.manager, True, options.asked_at or now, now)

    def _store(
        self, key: str, value: JsonDict | None, options: RequestOptions
    ) -> PendingWrite | None:
        """Write or remove an object, unless this is a dry run. Every verb writes through here."""
        return None if options.dry_run else self._registry.put(key, value, self.origin(options))

    # -- create --------------------------------------------------

    def create(
        self, resource: Resource, namespace: str, body: Any, options: RequestOptions
    ) -> RequestResult:
        """Handle a POST. Raises StatusError if the object is rejected."""
        value, warnings = self._decode(resource, body, options)
        object_metadata = value["metadata"] = dict(value.get("metadata") or {})
        self._set_namespace(resource, object_metadata, namespace)
        if not object_metadata.get("name") and object_metadata.get("generateName"):
            object_metadata["name"] = object_metadata["generateName"][:_NAME_MAX] + suffix(
                self._registry.rng
            )
        return self._create(resource, value, options, tuple(warnings))

    def _set_namespace(self, resource: Resource, object_metadata: JsonDict, namespace: str) -> None:
        if not resource.namespaced:
            object_metadata.pop("namespace", None)
        elif object_metadata.setdefault("namespace", namespace) != namespace:
            raise errors.bad_request(
                "the namespace of the provided object does not match the namespace sent on the "
                "request"
            )

    def _create(
        self,
        resource: Resource,
        value: JsonDict,
        options: RequestOptions,
        warnings: tuple[str, ...] = (),
        manager: FieldManager | None = None,
    ) -> RequestResult:
        registry, now = self._registry, self._clock()
        object_metadata = value["metadata"]
        if resource.status and resource.name not in ("namespaces", "nodes"):
            value.pop("status", None)
            if resource.name in ("persistentvolumeclaims", "persistentvolumes"):
                value["status"] = {"phase": "Pending"}
            elif resource.kind == "CustomResourceDefinition":
                versions = (value.get("spec") or {}).get("versions") or ()
                stored = [version.get("name", "") for version in versions if version.get("storage")]
                value["status"] = {"storedVersions": stored[:1]}
        name = object_metadata.get("name") or ""
        key = resource.key(object_metadata.get("namespace", ""), name)
        if name:
            registry.check_namespace(resource.name, key)
        obj = metadata.prepare_for_create(resource, value, now, registry.rng)
        if manager is None:
            empty: JsonDict = {"metadata": {}}
            creator = FieldManager(options.manager)
            obj = track_update(
                empty, obj, type_of_resource(resource), creator, metadata.timestamp(now)
            )
        causes = validate(resource, obj) or unenforceable_causes(resource, obj)
        if causes:
            raise errors.invalid(resource.kind, resource.group, name, causes)
        if options.admit is not None:
            obj = options.admit(obj, None)
        if registry.get_latest(key) is not None:
            raise errors.already_exists(resource.name, name)
        warnings += _warnings(resource, obj) + self._security_warnings(resource, obj, None)
        obj = admit(registry.known, resource, _in_storage_version(resource, obj))
        return RequestResult(obj, self._store(key, obj, options), True, warnings)

    # -- delete and bind --------------------------------------------------

    def delete(
        self,
        resource: Resource,
        key: str,
        delete_options: Mapping[str, Any],
        options: RequestOptions,
        mark: Callable[[JsonDict], JsonDict] | None = None,
    ) -> RequestResult:
        """Start the deletion of an object, which `mark` changes in the same write.

        Raises NotFound, Conflict and Forbidden.
        """
        registry, name = self._registry, key.rpartition("/")[2]
        current = registry.get_latest(key)
        if current is None:
            raise errors.not_found(resource.name, name)
        preconditions = {"metadata": delete_options.get("preconditions")}
        self._check_version(resource, key, name, current, preconditions)
        value = metadata.prepare_for_delete(
            resource,
            mark(current) if mark else current,
            self._clock(),
            delete_options.get("gracePeriodSeconds"),
            delete_options.get("propagationPolicy", ""),
        )
        if value is not None:
            value = metadata.prepare_for_update(resource, current, value)
            if value == current:
                return RequestResult(current)
        return RequestResult(value or current, self._store(key, value, options))

    def bind(self, key: str, pod: JsonDict, node: str, options: RequestOptions) -> RequestResult:
        """Assign a pod to a node. Raises Conflict unless it is waiting for one."""
        name, spec = pod["metadata"]["name"], pod["spec"]
        if pod["metadata"].get("deletionTimestamp"):
            reason = f"pod {name} is being deleted, cannot be assigned to a host"
            raise errors.conflict("pods/binding", name, reason)
        if spec.get("nodeName"):
            reason = f'pod {name} is already assigned to node "{spec["nodeName"]}"'
            raise errors.conflict("pods/binding", name, reason)
        if spec.get("schedulingGates"):
            reason = f"pod {name} has non-empty .spec.schedulingGates"
            raise errors.conflict("pods/binding", name, reason)
        old_conditions = conditions_of(pod.get("status"))
        conditions = with_condition(old_conditions, "PodScheduled", "True", self._clock())
        value = merged(pod, {"spec": {"nodeName": node}, "status": {"conditions": conditions}})
        return RequestResult(value, self._store(key, value, options))

    # -- change --------------------------------------------------

    def replace(
        self, resource: Resource, key: str, body: Any, options: RequestOptions, part: str = ""
    ) -> RequestResult:
        """Handle a PUT of an object or of a subresource."""
        value, warnings = self._decode(resource, body, options)
        object_metadata = value.get("metadata") or {}
        name = key.rpartition("/")[2]
        if object_metadata.get("name", name) != name:
            raise errors.bad_request(
                f"the name of the object ({object_metadata['name']}) does not match the "
                "name on the URL "
                f"({name})"
            )
        current = self._registry.get_latest(key)
        if current is None:
            raise errors.not_found(resource.name, name)
        return self._update(resource, key, current, value, options, part, tuple(warnings))

    def patch(
        self,
        resource: Resource,
        key: str,
        body: Any,
        form: str,
        options: RequestOptions,
        part: str = "",
    ) -> RequestResult:
        """Handle a PATCH of the content type `form`. An apply may create the object."""
        kind = _PATCHES.get(form)
        if kind is None:
            raise errors.StatusError(
                "UnsupportedMediaType",
                "the body of the request was in an unknown format - accepted media types include: "
                + ", ".join(_PATCHES),
            )
        if kind == "apply":
            return self._apply(resource, key, body, options, part)
        name = key.rpartition("/")[2]
        current = self._registry.get_latest(key)
        if current is None:
            raise errors.not_found(resource.name, name)
        if kind == "strategic" and resource.custom:
            raise errors.StatusError(
                "UnsupportedMediaType",
                "the body of the request was in an unknown format - accepted media types include: "
                "application/json-patch+json, application/merge-patch+json, "
                "application/apply-patch+yaml",
            )
        result: Any
        served = _in_request_version(resource, current)
        if kind == "json":
            result = json_patch.patched(served, body)
        elif kind == "merge":
            if not isinstance(body, Mapping):
                raise errors.bad_request("error decoding patch: a merge patch is a mapping")
            result = merged(served, body)
        else:
            result = strategic_merge.patched(current, body, type_of_resource(resource))
        value, warnings = self._decode(resource, result, options)
        if not _has_resource_version(body, kind):
            value.get("metadata", {}).pop("resourceVersion", None)
        return self._update(resource, key, current, value, options, part, tuple(warnings))

    def _apply(
        self, resource: Resource, key: str, body: Any, options: RequestOptions, subresource: str
    ) -> RequestResult:
        _check_type_meta(body)
        if not body.get("apiVersion"):
            raise errors.bad_request("error decoding YAML: apiVersion and kind must be set")
        if (body.get("metadata") or {}).get("managedFields"):
            raise errors.bad_request("metadata.managedFields must be nil")
        # The manager owns only what it specifies, so defaults are applied after the merge.
        _, warnings = self._decode(resource, body, options, is_apply=True)
        config = _without_nulls(body)
        parts = key.split("/")
        object_metadata = config["metadata"] = dict(config.get("metadata") or {})
        object_metadata["name"] = parts[-1]
        if resource.namespaced:
            self._set_namespace(resource, object_metadata, parts[1])
        object_metadata.pop("resourceVersion", None)
        current = self._registry.get_latest(key)
        if current is None and subresource:
            raise errors.not_found(resource.name, parts[-1])
        now = metadata.timestamp(self._clock())
        manager = FieldManager(options.manager, "Apply", subresource)
        type_ = type_of_resource(resource)
        served = current and _in_request_version(resource, current)
        result = apply.server_side_apply(served, config, type_, manager, now, force=options.force)
        value, _ = self._decode(resource, result, options)
        if current is None:
            return self._create(resource, value, options, tuple(warnings), manager)
        value["metadata"].pop("resourceVersion", None)
        return self._update(
            resource, key, current, value, options, subresource, tuple(warnings), tracking=False
        )

    def change(
        self,
        resource: Resource,
        key: str,
        known: JsonDict,
        value: JsonDict,
        options: RequestOptions,
    ) -> RequestResult:
        """Write an object that was changed through the scale subresource."""
        return self._update(resource, key, known, value, options, "scale", ())

    def _update(
        self,
        resource: Resource,
        key: str,
        current: JsonDict,
        value: JsonDict,
        options: RequestOptions,
        subresource: str,
        warnings: tuple[str, ...],
        tracking: bool = True,
    ) -> RequestResult:
        registry, name = self._registry, key.rpartition("/")[2]
        self._check_version(resource, key, name, current, value)
        value = _restrict_to_subresource(resource, current, value, subresource)
        if resource.name == "pods" and not subresource:
            value = {**value, "spec": dict(value.get("spec") or {})}
            if value["spec"].get("tolerations") != current["spec"].get("tolerations"):
                add_default_tolerations(value["spec"])
        type_ = type_of_resource(resource)
        after = metadata.prepare_for_update(
            resource, current, _with_deletion_of(resource, current, value)
        )
        if resource.name == "services":
            after = drop_stale_node_ports(current, after)
        before = current
        if subresource in ("ephemeralcontainers", "resize"):  # the rest of the spec is unchanged
            before = {**current, "spec": after["spec"]}
        causes = validate(resource, after, before)
        if causes:
            # The errors of the stored object must not block its repair, or the removal of a
            # finalizer (Kubernetes calls this validation ratcheting).
            tolerated = validate(resource, current)
            # A default that it lacks is no change of an immutable field.
            with contextlib.suppress(DecodeError):
                causes = validate(resource, after, with_defaults(resource, before))
            causes = [cause for cause in causes if cause not in tolerated]
        if subresource == "resize" and not causes:
            causes = resize_errors(after, current)
        if subresource in ("", "ephemeralcontainers") and not causes:
            causes = unenforceable_causes(resource, after, current)
        if causes:
            raise errors.invalid(resource.kind, resource.group, name, causes)
        if not subresource:
            warnings += _update_warnings(resource, current, after)
        if subresource in ("", "ephemeralcontainers"):
            warnings += self._security_warnings(resource, after, current)
        after = _in_storage_version(resource, after)
        if options.admit is not None:
            after = options.admit(after, current)
        if subresource != "status":
            after = admit(registry.known, resource, after, current)
        if tracking:
            manager = FieldManager(options.manager, "Update", subresource)
            now = metadata.timestamp(self._clock())
            after = track_update(current, after, type_, manager, now)
        if _is_noop(current, after):
            return RequestResult(current, None, False, warnings)
        is_removed = metadata.is_ready_for_removal(resource, after)
        return RequestResult(
            after, self._store(key, None if is_removed else after, options), False, warnings
        )

    def _security_warnings(
        self, resource: Resource, obj: JsonDict, before: JsonDict | None
    ) -> tuple[str, ...]:
        get_latest, every = self._registry.get_latest, self._registry.every
        return tuple(pod_security_warnings(get_latest, every, resource.name, obj, before))

    def _check_version(
        self, resource: Resource, key: str, name: str, current: JsonDict, value: JsonDict
    ) -> None:
        object_metadata = value.get("metadata") or {}
        version = object_metadata.get("resourceVersion")
        if version and version != str(self._registry.version(key)):
            raise errors.conflict(resource.name, name)
        uid = current["metadata"]["uid"]
        if object_metadata.get("uid", uid) != uid:
            raise errors.conflict(
                resource.name,
                name,
                f"Precondition failed: UID in precondition: {object_metadata['uid']}, "
                f"UID in object meta: {uid}",
            )

    # -- reading --------------------------------------------------

    def _decode(
        self, resource: Resource, body: Any, options: RequestOptions, *, is_apply: bool = False
    ) -> tuple[JsonDict, list[str]]:
        """Return the decoded object with its defaults, and any warnings. Raises BadRequest."""
        _check_type_meta(body)
        kind, api = body.get("kind") or resource.kind, body.get("apiVersion")
        api = api or resource.api_version
        if kind != resource.kind and self._registry.catalog.of_kind(api, kind) is None:
            raise errors.bad_request(
                f'{kind} in version "{api.rpartition("/")[2]}" cannot be handled as a '
                f'{resource.kind}: no kind "{kind}" is registered for version "{api}" in scheme '
                '"pkg/api/legacyscheme/scheme.go:30"'
            )
        if kind != resource.kind or api.rpartition("/")[0] != resource.group:
            raise errors.bad_request(
                f"{kind} in version {api.rpartition('/')[2]!r} cannot be handled as a "
                f"{resource.kind}: the API version in the data ({api}) does not match the expected "
                f"API version ({resource.api_version})"
            )
        prefix = f'{kind} in version "{api.rpartition("/")[2]}" cannot be handled as a {kind}: '
        try:
            value, unknown = read(resource, as_stored(resource, body))
        except DecodeError as error:
            raise errors.bad_request(prefix + str(error)) from None
        if unknown and is_apply:
            raise errors.StatusError(
                "",
                f"failed to create typed patch object ({api}, Kind={kind}): "
                + "; ".join(f".{field}: field not declared in schema" for field in unknown),
                code=500,
            )
        problems = [f'unknown field "{field}"' for field in unknown]
        if options.checking == "Strict" and (problems := [*problems, *options.duplicates]):
            raise errors.bad_request(f"{prefix}strict decoding error: {', '.join(problems)}")
        value["apiVersion"], value["kind"] = resource.api_version, resource.kind
        value["metadata"] = dict(value.get("metadata") or {})
        return value, problems if options.checking == "Warn" else []


def _warnings(resource: Resource, obj: JsonDict) -> tuple[str, ...]:
    return (*warnings_for(resource, obj), *unimplemented_warnings(resource, obj))


def _update_warnings(resource: Resource, current: JsonDict, after: JsonDict) -> tuple[str, ...]:
    """Return all warnings if the spec has changed, and otherwise only the new ones."""
    warnings = _warnings(resource, after)
    if not warnings or current.get("spec") != after.get("spec"):
        return warnings
    earlier = _warnings(resource, current)
    return tuple(warning for warning in warnings if warning not in earlier)


def _in_request_version(resource: Resource, obj: JsonDict) -> JsonDict:
    return obj if resource.custom is None else resource.custom.convert(resource.version, obj)


def _in_storage_version(resource: Resource, obj: JsonDict) -> JsonDict:
    custom = resource.custom
    if custom is None or custom.storage_version == resource.version:
        return obj
    return custom.convert(custom.storage_version, obj)


def _check_type_meta(body: Any) -> None:
    """Check apiVersion, kind and metadata, which are needed to decode the rest."""
    if not isinstance(body, Mapping):
        raise errors.bad_request("the object provided is unrecognized: it must be a mapping")
    for name in ("apiVersion", "kind"):
        if not isinstance(body.get(name, ""), str | None):
            raise errors.bad_request(
                f"couldn't get version/kind; json parse error: {name} is not a string"
            )
    if not isinstance(object_metadata := body.get("metadata") or {}, Mapping):
        kind, version = body.get("kind"), str(body.get("apiVersion")).rpartition("/")[2]
        given = {list: "array", str: "string", bool: "bool"}.get(type(object_metadata), "number")
        raise errors.bad_request(
            f'{kind} in version "{version}" cannot be handled as a {kind}: json: cannot unmarshal '
            f"{given} into Go struct field {kind}.metadata of type v1.ObjectMeta"
        )


def _has_resource_version(body: Any, kind: str) -> bool:
    """Return whether a patch specifies a resourceVersion."""
    if kind == "json":
        return any(operation.get("path") == "/metadata/resourceVersion" for operation in body)
    object_metadata = body.get("metadata")
    return isinstance(object_metadata, Mapping) and bool(object_metadata.get("resourceVersion"))


def _without_nulls(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {name: _without_nulls(child) for name, child in value.items() if child is not None}
    if isinstance(value, list):
        return [_without_nulls(child) for child in value if child is not None]
    return value


def _with_deletion_of(resource: Resource, current: JsonDict, value: JsonDict) -> JsonDict:
    """Return `value` with the stored deletion fields: only DELETE starts or hastens a deletion."""
    stored, requested = current["metadata"], dict(value["metadata"])
    field_errors = FieldErrors("metadata")
    for field in ("deletionTimestamp", "deletionGracePeriodSeconds"):
        if field in stored:
            requested[field] = stored[field]
        elif field in requested:
            field_errors.invalid(field, requested[field], "field is immutable")
    if field_errors.found:
        raise errors.invalid(resource.kind, resource.group, stored["name"], field_errors.found)
    return {**value, "metadata": requested}


def _restrict_to_subresource(
    resource: Resource, current: JsonDict, value: JsonDict, subresource: str
) -> JsonDict:
    """Limit an update to its subresource: it changes the status or the rest, never both."""
    if subresource == "ephemeralcontainers":
        added = (value.get("spec") or {}).get("ephemeralContainers") or []
        return {**current, "spec": {**current["spec"], "ephemeralContainers": added}}
    if subresource == "resize":
        return {**current, "spec": resized_spec(current["spec"], value.get("spec") or {})}
    if subresource in ("status", "approval"):
        object_metadata = dict(current["metadata"])
        if resource.custom is None and resource.kind not in _STATUS_KEEPS_METADATA:
            for field in ("annotations", *(() if resource.kind == "Deployment" else ("labels",))):
                if field in value["metadata"]:
                    object_metadata[field] = value["metadata"][field]
                else:
                    object_metadata.pop(field, None)
        return {**current, "metadata": object_metadata, "status": value.get("status") or {}}
    if resource.kind == "CertificateSigningRequest":  # an approval holds for this request only
        value = {**value, "spec": current.get("spec") or {}}
    if not resource.status:
        return value
    result = {name: field_value for name, field_value in value.items() if name != "status"}
    return result | ({"status": current["status"]} if "status" in current else {})


def _is_noop(current: JsonDict, after: JsonDict) -> bool:
    """Return whether a write would change only the timestamps in `managedFields`."""
    if current == after:
        return True
    return all(
        current.get(name) == after.get(name)
        for name in (current.keys() | after.keys()) - {"metadata"}
    ) and _comparable_metadata(current) == _comparable_metadata(after)


def _comparable_metadata(value: JsonDict) -> JsonDict:
    comparable = dict(value["metadata"])
    comparable.pop("resourceVersion", None)
    comparable["managedFields"] = [
        {name: field_value for name, field_value in entry.items() if name != "time"}
        for entry in comparable.get("managedFields") or ()
    ]
    return comparable

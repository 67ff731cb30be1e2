"""The rules of the `resize` subresource, through which a pod's CPU and memory change in place."""

from __future__ import annotations

from labkit.base.kubeapi.errors import Cause
from labkit.base.types import Json, JsonDict
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.kubelet.qos import qos_class

_LISTS = ("initContainers", "containers")
_RESIZABLE = ("cpu", "memory")
_ONLY_RESOURCES = "only cpu and memory resources are mutable"


def resized_spec(current: Json, requested: Json) -> JsonDict:
    """Return the current spec with the resources and resize policies of the requested one.

    If the requested spec has other containers, it is returned as it is, for `resize_errors`.
    """
    if _container_names(current) != _container_names(requested):
        return dict(requested)
    spec = _with_fields(current, requested, "resources")
    for field in spec.keys() & _LISTS:
        pairs = zip(current[field], requested.get(field, ()), strict=True)
        spec[field] = [_with_fields(*pair, "resources", "resizePolicy") for pair in pairs]
    return spec


def _container_names(spec: Json) -> list[list[str]]:
    return [[container.get("name") for container in spec.get(field) or ()] for field in _LISTS]


def _with_fields(target: Json, source: Json, *fields: str) -> JsonDict:
    kept = {name: value for name, value in target.items() if name not in fields}
    return kept | {name: source[name] for name in fields if name in source}


def resize_errors(after: Json, before: Json) -> list[Cause]:
    """Return the reasons for which a pod cannot be resized to an otherwise valid spec."""
    errors, spec, old = FieldErrors("spec"), after["spec"], before["spec"]
    if "kubernetes.io/config.mirror" in (before["metadata"].get("annotations") or ()):
        errors.forbidden("", "static pods cannot be resized")
    elif _container_names(spec) != _container_names(old):
        errors.forbidden(
            "containers", "containers may not be added, removed, renamed or reordered on resize"
        )
    if errors.found:
        return errors.found
    if (old_class := qos_class(before)) != qos_class(after):
        errors.invalid("", old_class, "Pod QOS Class may not change as a result of resizing")
    _check_resources(errors, spec, old, "pod-level resource")
    for field in _LISTS:
        for (at, container), old_container in zip(
            errors.each(field, spec), old.get(field) or (), strict=True
        ):
            _check_resources(at, container, old_container, "resource")
    return errors.found


def _check_resources(errors: FieldErrors, owner: Json, old_owner: Json, noun: str) -> None:
    resources, old_resources = owner.get("resources") or {}, old_owner.get("resources") or {}
    for field in ("requests", "limits"):
        new, old = resources.get(field) or {}, old_resources.get(field) or {}
        if old.keys() - new.keys():
            errors.forbidden(f"resources.{field}", f"{noun} {field} cannot be removed")
        elif any(new[name] != old.get(name) for name in new.keys() - _RESIZABLE):
            FieldErrors("spec", errors.found).forbidden("", _ONLY_RESOURCES)

"""Validation of PersistentVolumes, PersistentVolumeClaims and StorageClasses."""

from __future__ import annotations

from labkit.base.kubeapi.quantity import amount
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.metadata import check_selector
from labkit.cluster.kube.apiserver.validation.scheduling import check_node_selector

_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")


def _check_modes(faults: FieldErrors, spec: Json, why: str) -> None:
    if not spec.get("accessModes"):
        faults.required("accessModes", why)
    for mode in spec.get("accessModes") or ():
        faults.one_of("accessModes", mode, _MODES)
    faults.one_of("volumeMode", spec.get("volumeMode"), ("Block", "Filesystem"))


def _storage(spec: Json) -> str:
    return str(((spec.get("resources") or {}).get("requests") or {}).get("storage") or "")


def check_claim(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a PersistentVolumeClaim."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    _check_modes(at, spec, "at least 1 access mode is required")
    if "storage" not in ((spec.get("resources") or {}).get("requests") or {}):
        at.item("resources", "storage").required()
    elif amount(_storage(spec)) <= 0:
        at.item("resources", "storage").invalid("", _storage(spec), "must be greater than zero")
    check_selector(at.at("selector"), spec.get("selector") or {})
    if before is None:
        return
    old = before.get("spec") or {}
    size, old_size = _storage(spec), _storage(old)
    if size and old_size and amount(size) < amount(old_size):
        why = "field can not be less than previous value"
        at.at("resources", "requests").forbidden("storage", why)
    mutable = {"resources", "volumeAttributesClassName"} | ({"volumeName"} - old.keys())
    if old.get("storageClassName") is None:
        mutable.add("storageClassName")
    if any(spec.get(field) != old.get(field) for field in (spec.keys() | old.keys()) - mutable):
        at.forbidden(
            "",
            "spec is immutable after creation except resources.requests and "
            "volumeAttributesClassName for bound claims",
        )


_NO_SOURCE = frozenset(
    {
        "accessModes",
        "capacity",
        "claimRef",
        "mountOptions",
        "nodeAffinity",
        "persistentVolumeReclaimPolicy",
        "storageClassName",
        "volumeAttributesClassName",
        "volumeMode",
    }
)


def check_volume(faults: FieldErrors, value: Json) -> None:
    """Validate a PersistentVolume."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    _check_modes(at, spec, "")
    if not spec.get("capacity"):
        at.required("capacity")
    if list(spec.get("capacity") or ()) != ["storage"]:
        at.unsupported("capacity", spec.get("capacity"), ("storage",))
    policies = ("Delete", "Recycle", "Retain")
    at.one_of("persistentVolumeReclaimPolicy", spec.get("persistentVolumeReclaimPolicy"), policies)
    sources = [field for field in spec if field not in _NO_SOURCE]
    if not sources:
        at.required("", "must specify a volume type")
    for source in sources[1:]:
        at.forbidden(source, "may not specify more than 1 volume type")
    if "required" in (affinity := spec.get("nodeAffinity") or {}):
        check_node_selector(at.at("nodeAffinity", "required"), affinity["required"])
    elif "nodeAffinity" in spec:
        at.required("nodeAffinity.required", "must specify required node constraints")
    elif "local" in spec:
        at.required("nodeAffinity", "Local volume requires node affinity")


def check_storage_class(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a StorageClass."""
    if not value.get("provisioner"):
        faults.required("provisioner")
    faults.one_of("reclaimPolicy", value.get("reclaimPolicy"), ("Delete", "Retain"))
    modes = ("Immediate", "WaitForFirstConsumer")
    faults.one_of("volumeBindingMode", value.get("volumeBindingMode"), modes)
    for name in ("parameters", "provisioner", "reclaimPolicy", "volumeBindingMode"):
        if before is not None and value.get(name) != before.get(name):
            faults.forbidden(name, f"updates to {name} are forbidden.")

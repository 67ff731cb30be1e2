"""Describers for PersistentVolumeClaims, PersistentVolumes and StorageClasses."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import PrefixWriter, format_bool

_MODES = {
    "ReadWriteOnce": "RWO",
    "ReadOnlyMany": "ROX",
    "ReadWriteMany": "RWX",
    "ReadWriteOncePod": "RWOP",
}
_BETA_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
_DEFAULT_CLASS_ANNOTATION = "storageclass.kubernetes.io/is-default-class"
_SOURCES = {
    "hostPath": ("HostPath (bare host directory volume)",
                 (("Path", "path"), ("HostPathType", "type"))),
    "local": ("LocalVolume (a persistent volume backed by local storage on a node)",
              (("Path", "path"),)),
    "nfs": ("NFS (an NFS mount that lasts the lifetime of a pod)",
            (("Server", "server"), ("Path", "path"), ("ReadOnly", "readOnly"))),
    "csi": ("CSI (a Container Storage Interface (CSI) volume source)",
            (("Driver", "driver"), ("VolumeHandle", "volumeHandle"))),
}  # fmt: skip


def _modes(spec: Json) -> str:
    return ",".join(_MODES.get(mode, mode) for mode in spec.get("accessModes") or ())


def _class(value: Json) -> str:
    old = (value["metadata"].get("annotations") or {}).get(_BETA_CLASS_ANNOTATION)
    return str(old or value["spec"].get("storageClassName") or "")


def _bracketed(names: Sequence[str]) -> str:
    return f"[{' '.join(names)}]"


def _state(value: Json) -> str:
    is_deleted = "deletionTimestamp" in value["metadata"]
    phase = (value.get("status") or {}).get("phase", "")
    return (
        f"Terminating (lasts {phase})"
        if is_deleted and not phase
        else "Terminating"
        if is_deleted
        else phase
    )


def describe_claim(ask: ApiGetter, value: Json) -> str:
    """Describe a PersistentVolumeClaim, including the pods that use it."""
    metadata, spec, status = value["metadata"], value["spec"], value.get("status") or {}
    bound, text = bool(spec.get("volumeName")), PrefixWriter()
    text.fields(
        0,
        [
            ("Name", metadata["name"]),
            ("Namespace", metadata["namespace"]),
            ("StorageClass", _class(value)),
            ("Status", _state(value)),
            ("Volume", spec.get("volumeName") or ""),
        ],
    )
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    text.field(0, "Finalizers", _bracketed(metadata.get("finalizers") or ()))
    capacity = (status.get("capacity") or {}).get("storage", "")
    text.field(0, "Capacity", capacity if bound else "")
    text.field(0, "Access Modes", _modes(status) if bound else "")
    if spec.get("volumeMode"):
        text.field(0, "VolumeMode", spec["volumeMode"])
    pods = ask(f"/api/v1/namespaces/{metadata['namespace']}/pods").get("items") or ()
    users = [
        pod["metadata"]["name"]
        for pod in pods
        for volume in pod["spec"].get("volumes") or ()
        if (volume.get("persistentVolumeClaim") or {}).get("claimName") == metadata["name"]
    ]
    for number, name in enumerate(users or ["<none>"]):
        text.line(0, f"{'' if number else 'Used By:'}\t{name}")
    show_events(text, ask, value)
    return str(text)


def describe_volume(ask: ApiGetter, value: Json) -> str:
    """Describe a PersistentVolume, including its source."""
    metadata, spec, text = value["metadata"], value["spec"], PrefixWriter()
    status = value.get("status") or {}
    claim = spec.get("claimRef") or {}
    text.field(0, "Name", metadata["name"])
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    text.fields(
        0,
        [
            ("Finalizers", _bracketed(metadata.get("finalizers") or ())),
            ("StorageClass", _class(value)),
            ("Status", _state(value)),
            ("Claim", f"{claim['namespace']}/{claim['name']}" if claim else ""),
            ("Reclaim Policy", spec.get("persistentVolumeReclaimPolicy", "")),
            ("Access Modes", _modes(spec)),
        ],
    )
    if spec.get("volumeMode"):
        text.field(0, "VolumeMode", spec["volumeMode"])
    text.field(0, "Capacity", (spec.get("capacity") or {}).get("storage", ""))
    _affinity(text, spec.get("nodeAffinity") or {})
    text.field(0, "Message", status.get("message", ""))
    text.line(0, "Source:")
    for field, (source_type, source_fields) in _SOURCES.items():
        if field in spec:
            text.line(2, f"Type:\t{source_type}")
            for name, key in source_fields:
                setting = spec[field].get(key)
                text.field(2, name, format_bool(setting) if key == "readOnly" else setting or "")
    show_events(text, ask, value)
    return str(text)


def _affinity(text: PrefixWriter, affinity: Json) -> None:
    required = affinity.get("required")
    if not required:
        text.field(0, "Node Affinity", "<none>")
        return
    text.line(0, "Node Affinity:\t")
    text.line(1, "Required Terms:\t")
    for number, term in enumerate(required.get("nodeSelectorTerms") or ()):
        for position, rule in enumerate(term.get("matchExpressions") or ()):
            values = f" [{', '.join(rule['values'])}]" if rule.get("values") else ""
            head = f"Term {number}:" if not position else ""
            text.line(2, f"{head}\t{rule['key']} {str(rule['operator']).lower()}{values}")


def describe_class(ask: ApiGetter, value: Json) -> str:
    """Describe a StorageClass: its provisioner, reclaim policy and binding mode."""
    metadata, text = value["metadata"], PrefixWriter()
    annotations = metadata.get("annotations") or {}
    parameters = value.get("parameters") or {}
    allows_expansion, options = value.get("allowVolumeExpansion"), value.get("mountOptions") or ()

    def pairs(mapping: Json) -> str:
        return ",".join(f"{name}={mapping[name]}" for name in sorted(mapping)) or "<none>"

    text.fields(
        0,
        [
            ("Name", metadata["name"]),
            (
                "IsDefaultClass",
                "Yes" if annotations.get(_DEFAULT_CLASS_ANNOTATION) == "true" else "No",
            ),
            ("Annotations", pairs(annotations)),
            ("Provisioner", value.get("provisioner", "")),
            ("Parameters", pairs(parameters)),
            (
                "AllowVolumeExpansion",
                "<unset>" if allows_expansion is None else str(bool(allows_expansion)),
            ),
        ],
    )
    if not options:
        text.field(0, "MountOptions", "<none>")
    else:
        text.line(0, "MountOptions:")
        for option in options:
            text.line(1, option)
    text.field(0, "ReclaimPolicy", value.get("reclaimPolicy", ""))
    text.field(0, "VolumeBindingMode", value.get("volumeBindingMode", ""))
    show_events(text, ask, value)
    return str(text)

"""Validation of ConfigMaps and Secrets."""

from __future__ import annotations

import base64
from collections.abc import Mapping

import orjson

from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

_DATA_MAX = 1 << 20
_BASIC_AUTH_KEYS = ("username", "password")


def check_config(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a ConfigMap."""
    size = 0
    for field in ("data", "binaryData"):
        for key, text in (value.get(field) or {}).items():
            faults.item(field, key).check_format("", key, names.config_key)
            size += len(text.encode())
            if field == "binaryData" and key in (value.get("data") or {}):
                faults.item(field, key).invalid("", key, "duplicate of key present in data")
    if size > _DATA_MAX:
        faults.too_long("", _DATA_MAX)
    _check_immutable(faults, value, before, ("data", "binaryData"))


_KEYS: Mapping[str, tuple[str, ...]] = {
    "kubernetes.io/dockerconfigjson": (".dockerconfigjson",),
    "kubernetes.io/dockercfg": (".dockercfg",),
    "kubernetes.io/ssh-auth": ("ssh-privatekey",),
    "kubernetes.io/tls": ("tls.crt", "tls.key"),
}


def check_secret(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a Secret."""
    data = value.get("data") or {}
    size = 0
    for key, text in data.items():
        faults.item("data", key).check_format("", key, names.config_key)
        size += len(base64.b64decode(text or ""))
    if size > _DATA_MAX:
        faults.too_long("data", _DATA_MAX)
    for key in _KEYS.get(value.get("type", ""), ()):
        if key not in data:
            faults.item("data", key).required()
    if value.get("type") == "kubernetes.io/basic-auth" and not data.keys() & _BASIC_AUTH_KEYS:
        for key in _BASIC_AUTH_KEYS:
            faults.item("data", key).required()
    for key in _KEYS.get(value.get("type", ""), ()):
        if key.startswith(".docker") and key in data and not _is_json(data[key]):
            reason = "must be a JSON object"
            faults.item("data", key).invalid("", "<secret contents redacted>", reason)
    annotation = "kubernetes.io/service-account.name"
    is_token = value.get("type") == "kubernetes.io/service-account-token"
    if is_token and not annotations_of(value).get(annotation):
        faults.item("metadata.annotations", annotation).required()
    if before is not None and value.get("type") != before.get("type"):
        faults.invalid("type", value.get("type", ""), "field is immutable")
    _check_immutable(faults, value, before, ("data",))


def _is_json(data: str) -> bool:
    try:
        return isinstance(orjson.loads(base64.b64decode(data)), dict)
    except ValueError:
        return False


def _check_immutable(
    faults: FieldErrors, value: Json, before: Json | None, fields: tuple[str, ...]
) -> None:
    if before is None or not before.get("immutable"):
        return
    for field in ("immutable", *fields):
        if value.get(field) != before.get(field):
            faults.forbidden(field, "field is immutable when `immutable` is set")

"""Describers for ConfigMaps and Secrets."""

from __future__ import annotations

import base64

from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import describe_metadata


def describe_configmap(ask: ApiGetter, value: Json) -> str:
    """Describe a ConfigMap, including its data."""
    text = describe_metadata(value)
    text.line(0, "\nData\n====")
    for key, content in sorted((value.get("data") or {}).items()):
        text.line(0, f"{key}:\n----\n{content}\n")
    text.line(0, "\nBinaryData\n====")
    for key, content in sorted((value.get("binaryData") or {}).items()):
        text.line(0, f"{key}: {len(base64.b64decode(content))} bytes")
    text.line(0, "")
    show_events(text, ask, value)
    return str(text)


def describe_secret(ask: ApiGetter, value: Json) -> str:  # noqa: ARG001
    """Describe a Secret with the size of each value; only a ServiceAccount token is printed."""
    text = describe_metadata(value)
    text.line(0, f"\nType:\t{value.get('type') or ''}")
    text.line(0, "\nData\n====")
    for key, encoded in sorted((value.get("data") or {}).items()):
        decoded = base64.b64decode(encoded)
        is_token = value.get("type") == "kubernetes.io/service-account-token" and key == "token"
        text.field(0, key, decoded.decode() if is_token else f"{len(decoded)} bytes")
    return str(text)

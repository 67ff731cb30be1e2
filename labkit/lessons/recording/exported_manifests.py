"""Removal of the cluster-assigned fields from manifests that a student has exported.

A student may run `kubectl get service web -o yaml > web.yaml`, edit the file and apply it. That
works in their own cluster. The grader's cluster would refuse it, because `resourceVersion`, `uid`
and `clusterIP` belong to another cluster's object.
"""

from __future__ import annotations

import json
import re
from dataclasses import replace

from labkit.records.course.notebook_file import Attachment

_YAML_IDENTITY = re.compile(
    r"""(?m)^ +resourceVersion: ["']\d+["']\r?\n( +uid: \S+\r?\n)?|^  uid: [0-9a-f-]{36}\r?\n"""
)
_YAML_ADDRESS = re.compile(r"(?m)^ +clusterIP(:|s:\r?\n +-) [\d.]+\r?\n")
_JSON_MEMBERS = (
    r'"resourceVersion":\s*"\d+"(,\s*"uid":\s*"[^"]*")?',
    r'"clusterIP":\s*"[\d.]+"',
    r'"clusterIPs":\s*\[\s*"[\d.]+"\s*\]',
)


def portable_text(text: str) -> str:
    """Remove the values that a cluster assigned to exported objects, which another would refuse."""
    text, is_exported = _YAML_IDENTITY.subn("", text)
    if is_exported:
        text = _YAML_ADDRESS.sub("", text)
    if re.search(r'"(uid|creationTimestamp)":\s*"', text):
        for member in _JSON_MEMBERS:  # each with one of its commas
            text = re.sub(rf",\s*{member}|{member},\s*", "", text)
    return text


def portable_data(data: bytes) -> bytes:
    """Apply `portable_text` to the content of a text file. Other files stay as they are."""
    encoding = json.detect_encoding(data)
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError:
        return data
    if "\0" in text:  # an archive or a program, in which no length may change
        return data
    portable = portable_text(text)
    return data if portable == text else portable.encode(encoding)


def portable_file(file: Attachment) -> Attachment:
    """Apply `portable_text` to a file of any name, except to a Python program."""
    if file.path.endswith(".py"):
        return file
    return replace(file, data=portable_data(file.data))

"""Validation of repository names, tags, digests and upload ids (spec, "Pulling manifests").

Every URL segment that becomes part of a path on disk passes through here first.
"""

from __future__ import annotations

import re

from labkit.base.dockerapi.image_reference import PATH, TAG
from labkit.daemon.api.registry.errors import RegistryError

_NAME = re.compile(rf"{PATH}\Z")
_TAG = re.compile(rf"{TAG}\Z")
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}\Z")
_ALGORITHM = re.compile(r"[a-z0-9]+(?:[.+_-][a-z0-9]+)*:[a-zA-Z0-9=_-]+\Z")
_UPLOAD = re.compile(r"[0-9a-f]{32}\Z")
_NAME_CHARS_MAX = 255


def check_name(name: str) -> str:
    """Return a repository name if it is valid. Raises RegistryError NAME_INVALID."""
    if len(name) > _NAME_CHARS_MAX or not _NAME.match(name):
        raise RegistryError("NAME_INVALID", {"name": name[:_NAME_CHARS_MAX]})
    return name


def is_digest(reference: str) -> bool:
    """Return whether a reference is a digest. Tags have no colon."""
    return ":" in reference


def check_digest(digest: str) -> str:
    """Return a digest if it is valid SHA-256. Raises RegistryError DIGEST_INVALID otherwise."""
    if _DIGEST.match(digest):
        return digest
    if _ALGORITHM.match(digest) and not digest.startswith("sha256:"):
        algorithm = digest.partition(":")[0]
        message = f"unsupported digest algorithm {algorithm[:32]}"
        raise RegistryError("DIGEST_INVALID", message=message)
    raise RegistryError("DIGEST_INVALID", message="invalid checksum digest format")


def check_tag(tag: str) -> str:
    """Return a tag if it is valid. Raises RegistryError TAG_INVALID."""
    if not _TAG.match(tag):
        raise RegistryError("TAG_INVALID", {"tag": tag[:128]}, message="invalid tag name")
    return tag


def check_upload(upload: str) -> str:
    """Return an upload ID if it is well formed. Raises RegistryError BLOB_UPLOAD_UNKNOWN."""
    if not _UPLOAD.match(upload):
        raise RegistryError("BLOB_UPLOAD_UNKNOWN")
    return upload

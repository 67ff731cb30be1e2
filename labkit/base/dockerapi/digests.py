"""The three hashes that identify a layer.

- *digest*: sha256 of the blob as a registry serves it, usually compressed;
- *diff-id*: sha256 of the same layer uncompressed (what an image's config lists);
- *chain-id*: the hash of a stack of diff-ids, which identifies a layer together with all
  below it (OCI image specification, config.md, "Layer ChainID").
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from typing import Any

REPO_DIGEST_ANNOTATION = "org.labkit.repo-digest"
"""The annotation with the NAME@DIGEST that a registry reported. An archive cannot list that index
itself, because it lacks the other platforms.
"""


def digest_of(data: bytes, like: str = "sha256:") -> str:
    """Return the sha256 digest of `data`, or its digest by the algorithm of the digest `like`."""
    algorithm = like.partition(":")[0]
    return f"{algorithm}:{hashlib.new(algorithm, data).hexdigest()}"


def hex_of(digest: str) -> str:
    """Return the 64 hex digits of a sha256 digest. Raises ValueError for anything else."""
    algorithm, _, encoded = digest.partition(":")
    if (
        algorithm != "sha256"
        or len(encoded) != 64
        or any(character not in "0123456789abcdef" for character in encoded)
    ):
        raise ValueError(f"not a sha256 digest: {digest!r}")
    return encoded


def chain_ids(diff_ids: Sequence[str]) -> list[str]:
    """Return the chain IDs, bottom first: chain(0) = diff(0), then H(chain + ' ' + diff)."""
    chains: list[str] = []
    for diff_id in diff_ids:
        chains.append(digest_of(f"{chains[-1]} {diff_id}".encode()) if chains else diff_id)
    return chains


def canonical_json(value: Any) -> bytes:
    """Encode JSON with sorted keys and no spaces, so that equal values have equal digests."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()

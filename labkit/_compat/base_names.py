"""Released names of `labkit.base` that labkit itself no longer uses."""

from __future__ import annotations

from dataclasses import replace

from labkit.base.image_reference import Reference, validate_digest


def with_digest(self: Reference, digest: str) -> Reference:
    """Return a reference to the same repository by digest.

    Raises InvalidParameter for an invalid digest.
    """
    validate_digest(digest)
    return replace(self, tag="", digest=digest)

"""Matching of tolerations against node taints."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.types import Json


def tolerates(tolerations: Sequence[Json], taint: Json) -> bool:
    """Return whether any of the tolerations matches a taint."""
    return any(
        toleration.get("effect") in (None, "", taint.get("effect"))
        and (toleration.get("key") == taint.get("key") or not toleration.get("key"))
        and (
            toleration.get("operator") == "Exists"
            or (
                bool(toleration.get("key"))
                and (toleration.get("value") or "") == (taint.get("value") or "")
            )
        )
        for toleration in tolerations
    )

"""Why a package manager found no package, if the lab's index had only its cache."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

_MISSING = {
    "pip": r"No matching distribution found for (?!\S+\.txt)(\S+)",
    "npm": r"404 +(?:The requested resource )?'(\S+)' |No matching version found for (\S+)\.",
    "apt": r"Unable to locate package (\S+)|'(\S+)' has no installation candidate",
    "apk": r"(\S+) \(no such package\)",
}


def explain_offline_package(
    output: str, offline_managers: Callable[[], Sequence[str]]
) -> str | None:
    """Return that the lab is offline, if that is why a package is missing. Otherwise None."""
    for manager, pattern in _MISSING.items():
        missing = re.search(pattern, output)
        if missing and manager in offline_managers():
            return (
                f"the lab’s package mirror is offline for {manager}, and its cache lacks "
                f"{''.join(missing.groups(''))}. If that name is right, try again with a network; "
                "`labkit doctor` tests the connection"
            )
    return None

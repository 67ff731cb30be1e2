"""`python -m labkit.daemon.uml.needed`: check whether this host needs a UML kernel built.

It prints the reason and exits with 0 if the host does not let the user run containers and no UML
kernel is installed; `make lab` prints this as an offer.
"""

from __future__ import annotations

import platform
import sys

from labkit.base.errors import LabkitError
from labkit.daemon.uml.kernel import find_kernel
from labkit.daemon.uml.kernel_selection import is_chosen, requested_kernel

__all__ = ["main", "reason"]


def reason() -> str:
    """Return why a UML kernel must be built, or "" if none is needed or possible."""
    if not sys.platform.startswith("linux") or platform.machine() != "x86_64":
        return ""
    try:
        find_kernel()
        return ""
    except LabkitError:
        from labkit.host.isolation.probe import probe

        features = probe()
    if not is_chosen(requested_kernel(), "auto", features.mode):
        return ""
    failed_check = next((finding for finding in features.reasons if not finding.ok), None)
    return f"{failed_check.name}: {failed_check.found}" if failed_check else "it was asked for"


def main() -> int:
    """Return the exit code: 0 if a UML kernel must be built."""
    cause = reason()
    if cause:
        print(
            f"labkit: this machine lets you run no containers ({cause}).\n"
            "  With sudo, `make setup` may fix that in a minute; `labkit doctor` says whether.\n"
            "  Without sudo, `make kernel` builds a kernel of the lab's own, in about 15 minutes."
        )
    return not cause


if __name__ == "__main__":
    sys.exit(main())

"""`python -m labkit.daemon.uml.needed`: check whether this host needs a UML kernel built.

It prints the reason and exits with 0 if the host does not let the user run containers and no UML
kernel is installed.
"""

from __future__ import annotations

import sys

from labkit.base.packages.uml_installation import (
    installation_advice,
    installed_kernel,
    why_impossible,
)
from labkit.daemon.uml.kernel_selection import is_chosen, requested_kernel


def reason() -> str:
    """Return why a UML kernel must be built, or "" if none is needed or possible."""
    return "" if installed_kernel() else selection_reason()


def selection_reason() -> str:
    """Return why the lab would start in a UML kernel, installed or not, or "" if it would not."""
    if not sys.platform.startswith("linux") or why_impossible():
        return ""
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
        print(f"labkit: this machine lets you run no containers ({cause}): {installation_advice()}")
    return not cause


if __name__ == "__main__":
    sys.exit(main())

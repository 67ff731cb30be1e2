"""The report of `labkit status` and `doctor` on the active kernel and the other kernel's state."""

from __future__ import annotations

from pathlib import Path

from labkit.base.lab.lab_state import COPIED, DISK, has_state
from labkit.daemon.uml.kernel_selection import MACHINE, inside
from labkit.host.isolation.findings import Finding


def findings() -> list[Finding]:
    """Return the doctor's findings on the UML kernel; none in the host's kernel."""
    guest = inside()
    if guest is None:
        return []
    explanation = f"because {guest.reason}"
    uml_finding = Finding("kernel of its own", True, f"User-Mode Linux, {explanation}", explanation)
    return [uml_finding, *(Finding(name, False, *rest) for name, *rest in guest.missing)]


def offer(mode: str) -> list[Finding]:
    """Return the doctor's suggestion of a UML kernel if containers run as the host's root."""
    if mode != "rootful" or inside() is not None:
        return []
    suggestion = "the machine's; `labkit up --kernel own` gives them one without rights on it"
    return [Finding("kernel of containers", True, suggestion)]


def warnings(home: Path) -> list[str]:
    """Return the kernel-related warnings for the lab in `home`."""
    messages = [
        f"{finding.name}: {finding.found} ({finding.fix})"
        for finding in findings()
        if not finding.ok
    ]
    if inside() is None:
        here, other, name = "machine", "own", "a kernel of its own"
        has_other_state = (home / DISK).exists()
    else:
        here, other, name = "own", "machine", "the machine's kernel"
        has_other_state = not (home / MACHINE / COPIED).exists() and has_state(home / MACHINE)
    if has_other_state:
        messages.append(
            f"the data of this lab in {name} is kept apart: `labkit down; labkit up "
            f"--kernel {other}`"
            f" opens it, and `labkit move {here}` brings it here"
        )
    return messages

"""The start page's notice on what the machine lacks."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.packages.uml_installation import WITHOUT_CONTAINERS

# The doctor's findings that make cells fail, not skip, in the learner's terms.
_EFFECTS = {
    "sub-ids": "Containers can run only as root, so images such as nginx and postgres fail",
    "file system": "The lab's directory is on a file system on which some images fail",
    "outbound network": "Containers cannot reach the internet",
    "nftables": "The kernel refuses firewall rules, which networks, Swarm and Kubernetes need",
}
_FEW_CELLS = (
    "## This machine\n\nThe lab is ready. A few cells need a feature that this machine lacks; "
    "each says so and is skipped. `%lab doctor` shows how to get it.\n"
)
_SETUP = "In a clone, `make setup` runs `labkit setup`. Afterwards, start JupyterLab again. "
_DETAILS = "`%lab doctor` shows the details.\n"


def machine_notice(status: Mapping[str, Any], findings: Sequence[Mapping[str, Any]]) -> str:
    """Return Markdown on what is missing, from /v1/status and /v1/doctor; "" if nothing is."""
    failed = [finding for finding in findings if not finding["ok"]]
    failed = [finding for finding in failed if finding["name"] != "addresses"]  # stops no cell
    if status["mode"] == "hollow":
        title = "The lab cannot run containers here"
        causes = failed[:1] + [f for f in failed[1:] if f["name"] == "kernel of its own"]
        items = [_item(f"{cause['name']}: {cause['found']}", cause) for cause in causes]
        items.append(f"\n{WITHOUT_CONTAINERS}")
    else:
        title = "Some chapters need one more setup step"
        items = [_item(_EFFECTS[f["name"]], f) for f in failed if f["name"] in _EFFECTS]
        if not items:
            # A packaged kernel of the lab's own lacks network features that a few cells use.
            lacks_features = failed and status.get("kernel") == "own"
            lacks_limits = any(f["name"] in ("memory limits", "cpu limits") for f in failed)
            return _FEW_CELLS if lacks_features or lacks_limits else ""
        items.insert(0, "You can begin anyway: the chapters are below. What is missing:\n")
    setup = _SETUP if any("labkit setup" in item for item in items) else ""
    return "\n".join([f"# {title}", "", *items, "", setup + _DETAILS])


def start_failure_notice(error: str) -> str:
    """Return Markdown that says why the daemon did not start."""
    return (
        "# The lab did not start\n\nYou can read the chapters, but the lab cannot run containers."
        f"\n\n{textwrap.indent(error, '    ')}\n\n"
        "In a terminal, `labkit up` tries again and `labkit doctor` lists what is missing.\n"
    )


def _item(effect: str, finding: Mapping[str, Any]) -> str:
    return f"- **{effect}.**" + (f" To fix it: {finding['fix']}." if finding["fix"] else "")

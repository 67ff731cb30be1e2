"""The restart of a lab that started before an update, or before the machine gained a feature."""

from __future__ import annotations

import sys
from typing import Any

from labkit.base.lab.paths import LabPaths
from labkit.client import Client, LabClient, is_daemon_running
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.client.version_skew import find_version_skew

_RESTART = "labkit down && labkit up"


def _gained_features(paths: LabPaths) -> str:
    if sys.platform != "linux" or not is_daemon_running(paths):
        return ""
    from labkit.host.isolation.features import gained_features

    return ", ".join(gained_features(paths))


def stop_if_outdated(paths: LabPaths) -> str:
    """Stop an idle lab that a restart would improve, and return a sentence that says so, or "".

    A lab with running containers or nodes is left alone. The sentence then asks for a restart,
    unless the lab runs other code, which its next use reports.
    """
    if is_daemon_running(paths) and (skew := find_version_skew(paths)):
        if skew.is_newer or is_busy(paths):
            return ""
        take_down(paths)
        return "restarting the lab, because labkit has been updated"
    features = _gained_features(paths)
    if not features:
        return ""
    if is_busy(paths):
        return f"this machine now offers {features}; when your work can stop, run: {_RESTART}"
    take_down(paths)
    return f"restarting the lab, because this machine now offers {features}"


def is_busy(paths: LabPaths) -> bool:
    """Return whether a running lab has containers that run, or nodes."""
    engine = Client.of_lab(Selection(paths))
    lab = LabClient(Selection(paths))
    try:
        status = lab.json("GET", "/v1/status")
        has_nodes_or_boxes = len(status["nodes"]) > 1 or status["leftovers"]["boxes"]
        return bool(has_nodes_or_boxes or engine.json("GET", "/containers/json"))
    finally:
        engine.close()
        lab.close()


def current_findings(lab: Client, paths: LabPaths) -> list[dict[str, Any]]:
    """Return the doctor's findings. Advice is withheld until an outdated lab has restarted."""
    findings: list[dict[str, Any]] = lab.json("GET", "/v1/doctor")
    features = _gained_features(paths)
    if not features:
        return findings
    outdated = {
        "name": "lab",
        "ok": False,
        "found": f"started before this machine offered {features}",
        "meaning": "the findings below describe the machine as it was then",
        "fix": _RESTART,
    }
    return [outdated, *({**finding, "fix": ""} for finding in findings)]

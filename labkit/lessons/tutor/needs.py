"""The features that a cell requires of the machine, and the tests for them."""

from __future__ import annotations

from contextlib import closing
from functools import cache
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.kubeapi.programs import find_program, installed_programs
from labkit.base.lab.paths import LabPaths
from labkit.client import LabClient
from labkit.client.kustomize import find_kubectl
from labkit.client.selection import Selection

if TYPE_CHECKING:
    from labkit.lessons.cells.execution import LabConnections


_DOCTOR = "`%lab doctor` shows how to get"
_OWN_KERNEL = "in the kernel, which this machine lacks; `labkit up --kernel own` provides it"
_NEEDS = {
    "memory-limit": f"the memory cgroup, which this engine cannot use; {_DOCTOR} cgroups",
    "cpu-limit": f"CPU limits, which this engine does not enforce; {_DOCTOR} them",
    "pids-limit": f"process limits, which this engine does not enforce; {_DOCTOR} them",
    "pause": f"the cgroup freezer, which this engine cannot use; {_DOCTOR} cgroups",
    "lab": "the lab's own engine, and another one is selected",
    "overlayfs": "OverlayFS, which this engine cannot mount",
    "user-ids": f"a range of user IDs, and this lab has only one ID; {_DOCTOR} a range",
    "wireguard": f"WireGuard {_OWN_KERNEL}",
    "ipsec": f"IPsec (ESP) {_OWN_KERNEL}",
    "netem": f"netem {_OWN_KERNEL}",
    "ipvlan": f"ipvlan {_OWN_KERNEL}",
    "macvlan": f"macvlan {_OWN_KERNEL}",
    "builtin-control-plane": "labkit's built-in control plane, and this cluster has another",
    "upstream": "the upstream Kubernetes programs; `%lab tools install kubernetes` gets them",
    "kustomize": "the real kubectl, for its Kustomize; `%lab tools install kubectl` gets it",
}
_INFO_FIELDS = {
    "memory-limit": "MemoryLimit",
    "cpu-limit": "CpuCfsQuota",
    "pids-limit": "PidsLimit",
}
_PROGRAM = "program:"


def describe_need(need: str) -> str:
    """Return the words that follow "needs". Raises InvalidParameter for an unknown need."""
    if need.startswith(_PROGRAM):
        return f"the program `{need.removeprefix(_PROGRAM)}`, which is not on PATH"
    if need not in _NEEDS:
        raise InvalidParameter(
            f"unknown need {need!r}", hint=f"one of: {', '.join(_NEEDS)}, {_PROGRAM}NAME"
        )
    return _NEEDS[need]


def missing_need(session: LabConnections, needs: str, selection: Selection) -> str:
    """Describe the first of the space-separated `needs` that this machine lacks, or return ""."""
    for need in needs.split():
        description = describe_need(need)
        if not _is_available(session, need, selection):
            return description
    return ""


def single_id_warning(session: LabConnections, selection: Selection) -> str:
    """Return the lab's warning that it has only one user ID, or ""."""
    if not session.docker(selection).lab_node:  # another engine has its own IDs
        return ""
    warnings: list[str] = session.lab(selection).json("GET", "/v1/status")["warnings"]
    return next((text for text in warnings if text.startswith("one user id only")), "")


def _is_available(session: LabConnections, need: str, selection: Selection) -> bool:
    if need.startswith(_PROGRAM):
        return find_program(need.removeprefix(_PROGRAM)) is not None
    if need in _INFO_FIELDS:
        return bool(session.docker(selection).json("GET", "/info").get(_INFO_FIELDS[need]))
    if need == "pause":
        return bool(session.docker(selection).json("GET", "/info").get("CgroupDriver") != "none")
    if need == "lab":
        try:
            return bool(session.docker(selection).lab_node)
        except CommandError:  # the context's node is gone, and the cell may create it again
            return True
    if need == "overlayfs":
        return "overlay" in session.docker(selection).json("GET", "/info")["Driver"]
    if need == "kustomize":
        return find_kubectl() is not None
    if need == "upstream":
        return bool(installed_programs())
    lab = session.lab(selection)
    if need == "builtin-control-plane":
        return not lab.json("GET", "/v1/kube").get("upstream")
    if need == "user-ids":
        return not single_id_warning(session, selection)
    status = lab.json("GET", "/v1/status")
    return need in _kernel_features(selection.paths, status["started_at"])


@cache
def _kernel_features(paths: LabPaths, _started_at: float) -> list[str]:
    """Return the kernel's optional network features. A restarted lab may have another kernel."""
    with closing(LabClient(Selection(paths))) as lab:
        return list(lab.json("GET", "/v1/netlink/features"))

"""The confinement panel of the namespaces view: cgroup gauges, capabilities and seccomp.

A gauge has a length and a number; a capability is a square that is filled (held), crossed out
(in Docker's default set, but dropped) or empty (not in the default set).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.views.common.sizes import size_text
from labkit.views.common.svg import Drawing

HEIGHT = 134.0
"""Pixels that `draw_confinement` takes."""


def confinement_state(
    data: Mapping[str, Any] | None, catalogue: Mapping[str, Any]
) -> dict[str, Any] | None:
    """Build the panel's state from one `confinement` entry of GET /v1/views/namespaces.

    `catalogue` is its `capabilities`: all there are, and Docker's default set.
    """
    if not data:
        return None
    effective, default = set(data["capabilities"]["effective"]), set(catalogue["default"])
    return {
        "gauges": _gauges(data.get("cgroup") or {}),
        "capabilities": [
            {
                "name": name.removeprefix("CAP_"),
                "state": "held" if name in effective else "dropped" if name in default else "never",
            }
            for name in catalogue["all"]
        ],
        "held": len(effective),
        "seccomp": _seccomp(data["seccomp"]),
        "filtered": data["seccomp"]["mode"] == "filter",
        "privileges": "no-new-privileges: setuid programs gain no privileges"
        if data["no_new_privs"]
        else "setuid programs can gain capabilities of the bounding set",
        "identity": _identity(data),
        "closed": _describe_masked_paths(data),
    }


def _gauges(cgroup: Mapping[str, Any]) -> list[dict[str, Any]]:
    gauges = []
    if memory := cgroup.get("memory"):
        kills = int(memory["oom_kills"])
        gauges.append(
            _gauge(
                "memory",
                int(memory["used_bytes"]),
                int(memory["limit_bytes"]),
                _binary_size,
                f"{kills} OOM kill{'' if kills == 1 else 's'}" if kills else "",
            )
        )
    if pids := cgroup.get("pids"):
        gauges.append(
            _gauge("processes and threads", int(pids["used"]), int(pids["limit"]), str, "")
        )
    if cpu := cgroup.get("cpu"):
        limit, throttled = float(cpu["limit_cpus"]), int(cpu["throttled_periods"])
        gauges.append(
            {
                "name": "CPUs",
                "text": f"at most {limit:g}" if limit else "no limit",
                "share": None,
                "note": f"throttled in {throttled} of {cpu['periods']} periods"
                if throttled
                else "",
            }
        )
    return gauges


def _gauge(name: str, used: int, limit: int, format_value: Any, note: str) -> dict[str, Any]:
    return {
        "name": name,
        "text": f"{format_value(used)} of {format_value(limit)}"
        if limit
        else f"{format_value(used)}, no limit",
        "share": min(1.0, used / limit) if limit else None,
        "note": note,
    }


def _binary_size(count: int) -> str:
    return size_text(count, binary=True)


def _seccomp(seccomp: Mapping[str, Any]) -> str:
    if seccomp["mode"] != "filter":
        return "no filter: every system call reaches the kernel"
    count = int(seccomp["filters"])
    return f"{count} filter{'' if count == 1 else 's'} before every system call"


def _identity(data: Mapping[str, Any]) -> str:
    rows = data.get("uid_map") or []
    uid = int(data["uid"])
    is_identity_map = len(rows) == 1 and rows[0]["inside"] == rows[0]["outside"] == 0
    if is_identity_map and uid == 0:
        return "user 0 inside is user 0 outside: root"
    if is_identity_map:
        return f"user {uid}, the same inside and outside"
    for row in rows:
        if row["outside"] <= uid < row["outside"] + row["count"]:
            inside = uid - row["outside"] + row["inside"]
            return f"user {inside} inside is user {uid} outside"
    return f"user {uid} outside, not mapped inside"


def _describe_masked_paths(data: Mapping[str, Any]) -> str:
    masked, readonly = len(data["masked"]), len(data["readonly"])
    if not masked and not readonly:
        return "no path of /proc or /sys is masked"
    return f"{masked} paths of /proc and /sys masked, {readonly} read-only"


def confinement_lines(state: Mapping[str, Any] | None) -> list[str]:
    """Return the panel as lines of text."""
    if state is None:
        return []
    lines = [
        f"  {gauge['name']}: {gauge['text']}" + (f" ({gauge['note']})" if gauge["note"] else "")
        for gauge in state["gauges"]
    ]
    effective = [
        capability["name"] for capability in state["capabilities"] if capability["state"] == "held"
    ]
    dropped = [
        capability["name"]
        for capability in state["capabilities"]
        if capability["state"] == "dropped"
    ]
    total = len(state["capabilities"])
    names = "all" if len(effective) == total else ", ".join(effective) or "none"
    lines.append(f"  capabilities, {len(effective)} of {total}: {names}")
    if dropped and effective:
        lines.append(f"  dropped: {', '.join(dropped)}")
    lines.append(f"  seccomp: {state['seccomp']}; {state['privileges']}")
    lines.append(f"  {state['identity']}; {state['closed']}")
    return lines


def draw_confinement(
    drawing: Drawing, state: Mapping[str, Any], x: float, y: float, width: float, colour: str
) -> None:
    """Draw a row of gauges, one square per capability, and the seccomp status."""
    drawing.rect(x, y, width, 1, fill="var(--line)", radius=0)
    step = width / 3
    for number, gauge in enumerate(state["gauges"]):
        left, gauge_width = x + number * step, step - 12
        drawing.text(left, y + 17, gauge["name"], size=10.5, classes="s")
        drawing.text(left, y + 32, gauge["text"], size=11.5)
        drawing.rect(left, y + 37, gauge_width, 6, stroke="var(--soft)", radius=3)
        if gauge["share"] is not None:
            drawing.rect(
                left, y + 37, max(2.0, gauge_width * gauge["share"]), 6, fill=colour, radius=3
            )
        if gauge["note"]:
            drawing.text(left, y + 54, gauge["note"], size=10, classes="s")
    if not state["gauges"]:
        drawing.text(x, y + 24, "no cgroup: no accounting and no limits", classes="s")
    top = y + 66
    total = len(state["capabilities"])
    size = width / total - 1.6
    for number, capability in enumerate(state["capabilities"]):
        left = x + number * (size + 1.6)
        if capability["state"] == "held":
            drawing.rect(left, top, size, 13, fill=colour, radius=1.5)
            continue
        drawing.rect(left, top, size, 13, stroke="var(--line)", radius=1.5)
        if capability["state"] == "dropped":
            drawing.rect(left + 1, top + 5.5, size - 2, 2, fill="var(--soft)", radius=0)
    drawing.text(
        x, top + 28, f"{state['held']} of {total} capabilities · {state['seccomp']}", size=10.5
    )
    drawing.text(x, top + 43, state["identity"], size=10.5, classes="s")
    drawing.text(x, top + 58, state["closed"], size=10.5, classes="s")

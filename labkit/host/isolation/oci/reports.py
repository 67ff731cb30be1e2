"""The output of `state`, `list` and `ps`."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Sequence
from typing import Any

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.host.isolation.oci.cgroups import members
from labkit.host.isolation.oci.state import STOPPED, ContainerRecord, records


def _describe(record: ContainerRecord) -> dict[str, Any]:
    status = record.status()
    state = {
        "ociVersion": record.data["ociVersion"],
        "id": record.name,
        "pid": 0 if status == STOPPED else int(record.data.get("pid") or 0),
        "status": status,
        "bundle": record.data["bundle"],
        "rootfs": record.data["rootfs"],
        "created": record.data["created"],
        "owner": _owner(int(record.data.get("owner") or 0)),
    }
    if record.data.get("annotations"):
        state["annotations"] = record.data["annotations"]
    return state


def _owner(uid: int) -> str:
    if uid == 0:
        return ""
    import pwd

    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def state_text(record: ContainerRecord) -> str:
    """Return the state as JSON, with runc's additions to the specification's keys."""
    return json.dumps(_describe(record), indent=2)


def list_text(root: str, form: str, *, quiet: bool) -> str:
    """Return the list of all containers as names, a table or JSON."""
    states = [_describe(record) for record in records(root)]
    if quiet:
        return "".join(f"{state['id']}\n" for state in states)
    for state in states:
        state["owner"] = state["owner"] or "root"  # runc does this in `list` but not in `state`
    if form == "json":
        return json.dumps(states, separators=(",", ":"))
    if form not in ("", "table"):
        raise InvalidParameter("invalid format option")
    rows = [("ID", "PID", "STATUS", "BUNDLE", "CREATED", "OWNER")]
    rows += [
        (
            state["id"],
            str(state["pid"]),
            state["status"],
            state["bundle"],
            state["created"],
            state["owner"],
        )
        for state in states
    ]
    # runc's table has columns of at least 12 characters, with 3 of padding.
    widths = [max(12, *(len(row[column]) + 3 for row in rows)) for column in range(5)]
    lines = [
        "".join([*(cell.ljust(width) for cell, width in zip(row, widths, strict=False)), row[5]])
        for row in rows
    ]
    return "\n".join(lines) + "\n"


def ps_text(record: ContainerRecord, form: str, options: Sequence[str]) -> str:
    """Return the container's processes: their PIDs as JSON, or their lines in the output
    of ps(1).
    """
    pids = members(record.data.get("groups") or {})
    if form == "json":
        return json.dumps(pids, separators=(",", ":")) + "\n"
    if form not in ("", "table"):
        raise InvalidParameter("invalid format option")
    try:
        completed = subprocess.run(
            ["ps", *(options or ("-ef",))], capture_output=True, text=True, check=False
        )
    except OSError as error:
        raise Unsupported(f"cannot run ps: {error.strerror}", hint="use --format json") from error
    lines = completed.stdout.splitlines()
    if completed.returncode != 0 or not lines:
        raise InvalidParameter(f"ps failed: {completed.stderr.strip()}")
    headers = lines[0].split()
    if "PID" not in headers:
        raise InvalidParameter("couldn't find PID field in ps output")
    column = headers.index("PID")
    container_lines = [
        line for line in lines[1:] if line.split()[column : column + 1] in ([str(p)] for p in pids)
    ]
    return "\n".join([lines[0], *container_lines]) + "\n"

"""The list of a learner's labs in `labkit status` and `%lab status`."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client.spawn import is_daemon_running
from labkit.client.storage import free_bytes, list_parts
from labkit.records.labs.labs import all_labs


def list_labs(paths: LabPaths) -> list[dict[str, Any]]:
    """Describe the learner's own lab and those of the lessons, without starting any."""
    labs = {"own": paths.own} | {lab.name: lab.paths for lab in all_labs(paths)}
    return [
        {
            "name": name,
            "home": str(lab.home),
            "running": is_daemon_running(lab),
            "selected": lab.home == paths.home,
        }
        for name, lab in labs.items()
    ]


def format_labs(labs: list[dict[str, Any]]) -> str:
    """Return the lines that say which labs run, or "" if no lesson has a lab."""
    if len(labs) == 1:
        return ""
    text = "Labs (a stopped lesson resumes with its next cell):\n"
    for title, is_running in (("running", True), ("stopped", False)):
        names = [
            for_terminal(lab["name"]) + (" (selected)" if lab["selected"] else "")
            for lab in labs
            if lab["running"] == is_running
        ]
        if names:
            text += f"  {title}  {', '.join(names)}\n"
    return text


def format_still_running(labs: list[dict[str, Any]]) -> str:
    """Return what `labkit lab` says when it ends."""
    names = [for_terminal(lab["name"]) for lab in labs if lab["running"]]
    if not names:
        return "labkit: no lab is running.\n"
    subject = "this lab still runs" if len(names) == 1 else "these labs still run"
    return (
        f"labkit: {subject}: {', '.join(names)}\n"
        f"labkit: to free the memory, run `{_program()} down`. That keeps your images, volumes and "
        "files, and a lesson resumes with its next cell.\n"
    )


def _program() -> str:
    """Return `labkit` as the user's shell can find it: `make lab` activates no environment."""
    program = Path(sys.executable).with_name("labkit")
    return shlex.quote(str(program)) if program.exists() else "labkit"


def format_disk(paths: LabPaths, program: str) -> str:
    """Return the lines on disk space, or "" if nothing is stored yet."""
    try:
        parts = list_parts(paths)
    except (LabkitError, OSError) as error:
        return f"Disk: unknown ({error})\n"
    total = sum(part.size_bytes for part in parts)
    if not total:
        return ""
    used, free = format_size(total, digits=3), format_size(free_bytes(paths), digits=3)
    width = max(len(part.name) for part in parts)
    lines = [
        f"Disk: {used} used, {free} free. To make room: {program} reset NAME",
        f"  {'NAME':<{width}}  {'SIZE':>7}  A RESET LOSES",
    ]
    for part in parts:
        size = format_size(part.size_bytes, digits=3)
        lines.append(f"  {for_terminal(part.name):<{width}}  {size:>7}  {part.loss}")
    return "\n".join(lines) + "\n"

"""The findings of `labkit doctor`, also for a lab that cannot start."""

from __future__ import annotations

import platform
import sys
from dataclasses import asdict
from typing import Any

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.base.version import __version__
from labkit.client import LabClient, ensure_daemon
from labkit.client.daemon_log import last_error
from labkit.client.selection import Selection
from labkit.client.version_skew import VersionSkew
from labkit.commands.lab.restart import current_findings


def diagnose(paths: LabPaths) -> list[dict[str, Any]]:
    """Start the lab and return its findings; if it fails, the machine's and the reason."""
    python = f"Python {platform.python_version()} on {sys.platform} {platform.machine()}"
    version = _finding("labkit", f"{__version__}, {python}")
    lab = LabClient(Selection(paths))
    has_started = False
    try:
        ensure_daemon(paths)
        has_started = True
        return [version, *current_findings(lab, paths)]
    except (Unavailable, SystemFailure, VersionSkew) as error:
        from labkit.host.isolation.doctor import examine

        # The daemon answers pings before it has opened the lab, and only its log says what failed.
        logged = last_error(paths) if has_started else ""
        failure = _finding("lab", logged or error.message) | {
            "ok": False,
            "required": True,
            "meaning": "nothing can run until this is fixed",
            "fix": "labkit repair; if that fails, labkit report" if logged else error.hint or "",
        }
        return [version, *map(asdict, examine(paths)), failure]
    finally:
        lab.close()


def _finding(name: str, text: str) -> dict[str, Any]:
    return {"name": name, "ok": True, "found": text, "meaning": "", "fix": ""}


def format_findings(findings: list[dict[str, Any]]) -> str:
    """Return the findings as text for a terminal."""
    text = ""
    for finding in findings:
        text += f"{'ok ' if finding['ok'] else 'NO '} {finding['name']}: {finding['found']}\n"
        if not finding["ok"]:
            text += f"      means: {finding['meaning']}\n"
            text += f"      fix:   {finding['fix']}\n" if finding["fix"] else ""
    return text

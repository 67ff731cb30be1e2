"""Starting the lab's Kubernetes cluster on demand, for a typed command and for its replay."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from contextlib import closing

from labkit.base.variables import ENVIRONMENT
from labkit.client.selection import Selection


def start_lessons_cluster(argv: Sequence[str], selection: Selection) -> None:
    """Start the cluster for the first `kubectl` or `helm` of a lesson, as a cell does."""
    if selection.paths.kubeconfig.exists():
        return
    from labkit.client import LabClient, ensure_daemon
    from labkit.lessons.recording.command_line import CommandLine

    is_labs_shell = selection.is_in_lesson or "LABKIT_LAB" in ENVIRONMENT
    if is_labs_shell and CommandLine(argv).needs_cluster(selection):
        if sys.stderr.isatty():
            print("(starting the lab's cluster)", file=sys.stderr)
        ensure_daemon(selection.paths)
        with closing(LabClient(selection, timeout_s=None)) as lab:
            lab.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})

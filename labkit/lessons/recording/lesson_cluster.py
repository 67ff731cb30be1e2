"""Starting the lab's Kubernetes cluster on demand, for a typed command and for its replay."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from contextlib import closing

from labkit.base.lab.paths import LabPaths


def start_lessons_cluster(argv: Sequence[str]) -> None:
    """Start the cluster for the first `kubectl` or `helm` of a lesson, as a cell does."""
    if LabPaths.from_environment().kubeconfig.exists():
        return
    from labkit.client import LabClient, ensure_daemon, inherited
    from labkit.lessons.recording.command_line import CommandLine

    is_labs_shell = inherited.is_in_lesson() or "LABKIT_LAB" in os.environ
    if is_labs_shell and CommandLine(argv).needs_cluster:
        if sys.stderr.isatty():
            print("(starting the lab's cluster)", file=sys.stderr)
        with closing(LabClient(f"unix://{ensure_daemon().lab_socket}", timeout_s=None)) as lab:
            lab.json("POST", "/v1/kube", {"nodes": 0, "hollow": 0})

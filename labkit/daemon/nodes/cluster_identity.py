"""The ID of the lab's Kubernetes cluster, which is known even while the cluster is stopped."""

from __future__ import annotations

import json
import os
import secrets
from contextlib import suppress

from labkit.base.lab.paths import LabPaths


def cluster_identity(paths: LabPaths) -> tuple[str, list[str]]:
    """Return the cluster's ID and the names of its nodes, or "" and none without a cluster."""
    directory = paths.home / "kube"
    try:
        nodes = json.loads((directory / "nodes.json").read_text())["nodes"]
        with suppress(FileExistsError):  # a link is written atomically, and only once
            os.symlink(secrets.token_hex(16), directory / "id")
        return os.readlink(directory / "id"), list(nodes)
    except (FileNotFoundError, ValueError, KeyError):
        return "", []

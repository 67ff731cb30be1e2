"""The programs of the upstream Kubernetes control plane, and where a user keeps them."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

__all__ = [
    "DIRECTORY_VARIABLE",
    "PROGRAMS",
    "UPSTREAM_NEED",
    "installed_programs",
    "locate_programs",
]

PROGRAMS = ("etcd", "etcdctl", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_OPTIONAL_PROGRAMS = ("etcdutl",)
"""etcdutl restores snapshots from etcd 3.5 on. conda-forge's etcd 3.4 does not have it."""
DIRECTORY_VARIABLE = "LABKIT_KUBE_BINARIES"
UPSTREAM_NEED = "upstream-kubernetes"
"""The entry of `needs` with which an exercise asks for these programs."""


def locate_programs(search_path: str) -> dict[str, str]:
    """Return the real path of each program that is in a directory of `search_path`, by name."""
    names = (*PROGRAMS, *_OPTIONAL_PROGRAMS)
    located = {name: shutil.which(name, path=search_path) for name in names}
    return {name: str(Path(path).resolve()) for name, path in located.items() if path}


def installed_programs() -> dict[str, str]:
    """Return the programs that this process's environment leads to, or {} if any is missing."""
    directory = os.path.expanduser(os.environ.get(DIRECTORY_VARIABLE, ""))
    programs = locate_programs(directory or os.environ.get("PATH", ""))
    return programs if programs.keys() >= set(PROGRAMS) else {}

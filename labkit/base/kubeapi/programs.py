"""The programs of the upstream Kubernetes control plane, and where a user keeps them."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

PROGRAMS = ("etcd", "etcdctl", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_OPTIONAL_PROGRAMS = ("etcdutl",)
"""etcdutl restores snapshots from etcd 3.5 on. conda-forge's etcd 3.4 does not have it."""
DIRECTORY_VARIABLE = "LABKIT_KUBE_BINARIES"
TERMINAL_SCRIPTS = "labkit-clients-"
"""The prefix of the directory with the scripts `docker` and `kubectl` of Jupyter's terminals."""
UPSTREAM_NEED = "upstream-kubernetes"
"""The entry of `needs` with which an exercise asks for these programs."""


def tools_directory() -> Path:
    """Return where `labkit tools install` puts programs. They outlive a reset of the lab."""
    data = os.getenv("XDG_DATA_HOME") or os.path.expanduser("~/.local/share")
    return Path(data, "labkit-tools", "bin")


def program_search_path() -> str:
    """Return PATH with absolute directories, followed by the directory of labkit's tools."""
    directories = [path for path in os.get_exec_path() if TERMINAL_SCRIPTS not in path]
    return os.pathsep.join(map(os.path.abspath, (*directories, str(tools_directory()))))


def find_program(name: str) -> str | None:
    """Return the path of a program on PATH or among labkit's tools, or None."""
    return shutil.which(name, path=program_search_path())


def locate_programs(search_path: str) -> dict[str, str]:
    """Return the real path of each program that is in a directory of `search_path`, by name."""
    names = (*PROGRAMS, *_OPTIONAL_PROGRAMS)
    located = {name: shutil.which(name, path=search_path) for name in names}
    return {name: str(Path(path).resolve()) for name, path in located.items() if path}


def installed_programs() -> dict[str, str]:
    """Return the programs that this process's environment leads to, or {} if any is missing."""
    directory = os.path.expanduser(os.getenv(DIRECTORY_VARIABLE, ""))
    programs = locate_programs(directory or program_search_path())
    return programs if programs.keys() >= set(PROGRAMS) else {}

"""The search for the upstream binaries, and the check of their version."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import Conflict, NotFound, Unsupported
from labkit.base.kubeapi.programs import PROGRAMS, locate_programs

_OLDEST = (1, 31)
_VERSION = re.compile(r"v(\d+)\.(\d+)\.\d+")
_VERSION_TIMEOUT_S = 30.0
_INSTALL_HINT = "labkit tools install kubernetes"


class Binaries(NamedTuple):
    """The path of each program by its name, and the Kubernetes version, such as `v1.31.4`."""

    paths: Mapping[str, str]
    version: str


class BinariesRequest(NamedTuple):
    """Where to look for the binaries: in `directory`, or if that is "", on the user's PATH."""

    directory: str = ""
    search_path: str = ""


def select_binaries(request: BinariesRequest | None, current: Binaries | None) -> Binaries:
    """Return the binaries for a start. A cluster keeps its own unless a directory is named.

    Blocks. Raises NotFound, Unsupported and Conflict.
    """
    if current is not None and (request is None or not request.directory):
        missing = [path for path in current.paths.values() if not Path(path).is_file()]
        if not missing:
            return current
        if request is None:
            raise NotFound(
                f"cannot start the upstream control plane: {missing[0]} no longer exists",
                hint="labkit kube start --upstream --binaries DIRECTORY",
            )
    assert request is not None
    where = f"in {request.directory}" if request.directory else "on PATH"
    binaries = _find_binaries(request.directory or request.search_path, where)
    if current is not None:
        _check_upgrade(current.version, binaries.version)
    return binaries


def _find_binaries(search_path: str, where: str) -> Binaries:
    paths = locate_programs(search_path)
    if missing := [name for name in PROGRAMS if name not in paths]:
        raise NotFound(
            f"cannot start the upstream control plane: {', '.join(missing)} not found {where}",
            hint=_INSTALL_HINT,
        )
    version = _version_of(paths["kube-apiserver"])
    if _minor_version(version) < _OLDEST:
        raise Unsupported(
            f"cannot start the upstream control plane: {paths['kube-apiserver']} is {version}, "
            "and the lab's kubelet needs v{}.{} or later".format(*_OLDEST),
            hint=_INSTALL_HINT,
        )
    return Binaries(paths, version)


def _check_upgrade(current: str, requested: str) -> None:
    """Raise Conflict unless data that one version stored may be served by the other."""
    major, minor = _minor_version(current)
    if _minor_version(requested) not in ((major, minor), (major, minor + 1)):
        raise Conflict(
            f"cannot change the cluster from {current} to {requested}: Kubernetes supports only "
            "upgrades by one minor version",
            hint="labkit kube delete, then start a new cluster",
        )


def _minor_version(version: str) -> tuple[int, int]:
    major, minor = version.removeprefix("v").split(".")[:2]
    return int(major), int(minor)


def _version_of(program: str) -> str:
    try:
        result = subprocess.run(
            [program, "--version"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=_VERSION_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Unsupported(f"cannot run {program} --version: {error}", hint=_INSTALL_HINT) from None
    match = _VERSION.search(result.stdout)
    if match is None:
        raise Unsupported(f"{program} --version prints no Kubernetes version", hint=_INSTALL_HINT)
    return match[0]

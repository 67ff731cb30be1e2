"""What the machine offered when the lab started, and what it has gained since.

A lab host keeps its user namespace, uplink and cgroups for life, so it must restart to use more.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.packages.uml_installation import BUILT_KERNEL, installed_kernel
from labkit.base.packages.unpacked_packages import find_system_program
from labkit.host.isolation.findings import Probe
from labkit.host.isolation.idmap import has_subordinate_ids
from labkit.host.isolation.outbound import TOOLS
from labkit.host.isolation.probe import probe

_RECORD = "features.json"


def record_features(paths: LabPaths, result: Probe | None) -> None:
    """Record the features that a new lab starts with; None if the user chose a weaker mode."""
    with contextlib.suppress(OSError):
        (paths.run / _RECORD).write_text(json.dumps(_features(result) if result else None))


def gained_features(paths: LabPaths) -> list[str]:
    """Probe the machine again, and return the features that the running lab started without."""
    try:
        recorded = json.loads((paths.run / _RECORD).read_text())
    except (OSError, ValueError):
        return []
    if not isinstance(recorded, list):
        return []
    return [feature for feature in _features(probe(paths)) if feature not in recorded]


def _own_kernel_features() -> list[str]:
    kernel = installed_kernel()
    if kernel is None or not find_system_program("mkfs.ext4"):
        return []
    if kernel == BUILT_KERNEL:
        return ["labkit's kernel"]
    return ["User-Mode Linux"] if find_system_program("modprobe") else []


def _features(result: Probe) -> list[str]:
    if result.mode != "rootless":
        return ["containers"] if result.mode == "rootful" else _own_kernel_features()
    features = ["containers"]
    if has_subordinate_ids():
        features.append("a range of user IDs")
    if os.access("/dev/net/tun", os.R_OK | os.W_OK):
        features += [f"outbound networking with {tool}" for tool in TOOLS if shutil.which(tool)]
    uid = os.getuid()
    manager = Path(f"/sys/fs/cgroup/user.slice/user-{uid}.slice/user@{uid}.service")
    with contextlib.suppress(OSError):
        if Path(f"/run/user/{uid}/bus").exists():
            controllers = (manager / "cgroup.controllers").read_text().split()
            features += [f"{controller} limits" for controller in controllers]
    return features

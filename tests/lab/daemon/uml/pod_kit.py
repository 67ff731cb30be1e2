"""A pod as Binder and JupyterHub make them: an ordinary user, no capability, Docker's own profile.

Nothing there can make a container, so the lab brings its own kernel.
"""

from __future__ import annotations

import contextlib
import io
import os
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.base.errors import Unsupported
from labkit.daemon.uml.kernel import find_kernel
from tests.lab.conftest import ROOT, Lab, need_docker, private_lab

VISITOR = 1000
HOME = "/home/visitor"
KERNEL = "/srv/linux"
_MACHINES = ("/var/lib/dpkg", "/etc/ssl", "/etc/alternatives")
"""What a Debian image has beside /usr."""


def _image() -> bytes:
    """A file tree for one visitor; programs are the machine's, mounted."""
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar:
        for name in ("bin", "lib", "lib64", "sbin"):
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = tarfile.SYMTYPE, f"usr/{name}"
            tar.addfile(entry)
        folders = (("tmp", 0o1777, 0), ("var", 0o755, 0), (HOME.strip("/"), 0o755, VISITOR))
        for name, mode, owner in folders:
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode, entry.uid = tarfile.DIRTYPE, mode, owner
            tar.addfile(entry)
        passwd = f"visitor:x:{VISITOR}:{VISITOR}::{HOME}:/bin/sh\n".encode()
        entry = tarfile.TarInfo("etc/passwd")
        entry.size = len(passwd)
        tar.addfile(entry, io.BytesIO(passwd))
    return file.getvalue()


class Pod:
    """One pod of a lab on this machine."""

    def __init__(self, lab: Lab, name: str) -> None:
        self._lab = lab
        self._name = name

    def run(self, *args: str, timeout_s: float = 240) -> subprocess.CompletedProcess[str]:
        """A command of the visitor's."""
        return self._lab.docker("exec", f"-w={HOME}", self._name, *args, timeout_s=timeout_s)

    def ok(self, *args: str, timeout_s: float = 240) -> str:
        """What it prints; it must succeed."""
        result = self.run(*args, timeout_s=timeout_s)
        assert result.returncode == 0, (
            f"{' '.join(args)}:\n{result.stdout[-4000:]}{result.stderr[-4000:]}"
        )
        return result.stdout

    def processes(self) -> str:
        """Those of the pod, as the machine sees them."""
        return self._lab.ok("top", self._name)


def need_kernel() -> Path:
    """Skip where there is none to boot, or no client to make a pod with."""
    try:
        program = find_kernel()
    except Unsupported as missing:
        pytest.skip(missing.message)
    need_docker()
    if not Path("/bin").is_symlink():
        pytest.skip("this machine's /bin is no link to /usr/bin")
    return program


def need_built_kernel() -> None:
    """Skip where there is Debian's only."""
    if need_kernel().name == "linux.uml":
        pytest.skip("Debian's kernel lacks nftables and more: make kernel")


@contextlib.contextmanager
def lab_for_pods() -> Iterator[Lab]:
    """A lab of this machine that has the pods' image."""
    need_kernel()
    with private_lab() as lab:
        process = subprocess.run(
            ["docker", "import", "-", "pod"], env=lab.env, input=_image(), check=False, timeout=60
        )
        assert process.returncode == 0
        yield lab


@contextlib.contextmanager
def pod(lab: Lab, name: str, *options: str, **settings: str) -> Iterator[Pod]:
    """A pod that has this machine's programs and this repository, read-only."""
    folders = {"/usr", sys.base_prefix, sys.prefix, str(ROOT), *filter(os.path.isdir, _MACHINES)}
    mounts = [f"--volume={folder}:{folder}:ro" for folder in sorted(folders)]
    variables = {
        "HOME": HOME,
        "LABKIT_LINUX": KERNEL,
        "LABKIT_OFFLINE": "images",
        "PATH": f"{sys.prefix}/bin:/usr/bin:/bin",
        "PYTHONPATH": str(ROOT),
        **settings,
    }
    lab.ok(
        "run", "-d", f"--name={name}", f"--user={VISITOR}", "--cap-drop=ALL", "--memory=2g",
        *mounts, f"--volume={need_kernel()}:{KERNEL}:ro", *options,
        *(f"--env={name}={value}" for name, value in variables.items()),
        "pod", "sleep", "infinity",
    )  # fmt: skip
    yield Pod(lab, name)
    lab.ok("rm", "-f", name)

"""`labkit tools`: install Helm, the real kubectl and the upstream control plane."""

from __future__ import annotations

import hashlib
import os
import platform
import shutil
import sys
import tarfile
import tempfile
import zipfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from labkit.base.errors import InvalidParameter, SystemFailure, Unavailable, Unsupported
from labkit.base.files.stored_file import locked
from labkit.base.kubeapi.programs import find_program, tools_directory
from labkit.base.network.download import download
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Surface
from labkit.commands.terminal import TerminalSurface

TABLE = Command(
    "",
    "[install [helm] [kubectl] [kubernetes]]",
    """List or install Helm, the real kubectl and the upstream Kubernetes control plane

`install` without names installs all three. On x86-64 they come from conda-forge, or from its mirror
in LABKIT_CONDA_CHANNEL; on ARM, from each project's releases. Downloads are verified by checksum,
and an interrupted one is resumed. The lab finds the programs without PATH. `kubectl apply -k` and
`kubectl kustomize` need the real kubectl, for its Kustomize.""",
    "",
    operands=(0, 4),
    flags="",
)
_CHANNEL = "https://conda.anaconda.org/conda-forge"
_MAX_BYTES = 1 << 30


@dataclass(frozen=True, slots=True)
class Package:
    """A conda package or a tar archive, and the programs to take from it."""

    file: str
    size_bytes: int
    """0 if its publisher does not state the size."""
    sha256: str
    programs: tuple[str, ...]
    base_url: str = ""
    """The directory of a release that is not in the conda channel."""
    sha512: str = ""
    """The checksum, if its publisher states no SHA-256."""


TOOLS = {
    "helm": (
        Package(
            "kubernetes-helm-4.2.0-h519d9b9_0.conda",
            14_583_884,
            "3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b",
            ("helm",),
        ),
    ),
    "kubectl": (
        Package(
            "kubernetes-client-1.34.3-h6950dcc_0.conda",
            26_335_888,
            "1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e",
            ("kubectl",),
        ),
    ),
    "kubernetes": (
        Package(
            "etcd-3.4.16-ha8f183a_0.tar.bz2",
            23_939_076,
            "0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4",
            ("etcd", "etcdctl"),
        ),
        Package(
            "kubernetes-server-1.34.3-h6950dcc_0.conda",
            62_080_794,
            "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907",
            ("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
        ),
    ),
}
# The checksums are from Helm's release notes, Kubernetes' CHANGELOG-1.34.md and, for etcd,
# Kubespray's checksums.yml. etcd supports ARM from 3.5 on.
ARM_TOOLS = {
    "helm": (
        Package(
            "helm-v4.2.0-linux-arm64.tar.gz",
            0,
            "1f8de130dfbd04de64978e7b852a7a547be1404956a366608276d2520b678670",
            ("helm",),
            "https://get.helm.sh",
        ),
    ),
    "kubectl": (
        Package(
            "kubernetes-client-linux-arm64.tar.gz",
            0,
            "",
            ("kubectl",),
            "https://dl.k8s.io/v1.34.3",
            sha512="02ebf150cfa3d69e0143e6efbe131c84c514de55c5baf3e0422fd6b24b9a8289f9fb1c1d409852ccca3105fcbb481a4717289535e95904449268a99773d2ead5",
        ),
    ),
    "kubernetes": (
        Package(
            "etcd-v3.6.5-linux-arm64.tar.gz",
            0,
            "7010161787077b07de29b15b76825ceacbbcedcb77fe2e6832f509be102cab6b",
            ("etcd", "etcdctl", "etcdutl"),
            "https://github.com/etcd-io/etcd/releases/download/v3.6.5",
        ),
        Package(
            "kubernetes-server-linux-arm64.tar.gz",
            0,
            "",
            ("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
            "https://dl.k8s.io/v1.34.3",
            sha512="788e89509219b22e08ec436bc4ba39ccf47237b78253bdb26b1d2287c22d2edabacb8f2102d657fd259e3c7d2d2b671ba33ca60383beabd480873bcc30773d7b",
        ),
    ),
}


def main(argv: Sequence[str], selection: Selection) -> int:  # noqa: ARG001 - it needs no lab
    """Run `labkit tools`. Raises LabkitError."""
    return run(argv, TerminalSurface(), "labkit tools")


def run(argv: Sequence[str], surface: Surface, program: str) -> int:
    """Run the command under the name `program`, in a terminal or a notebook."""
    line = parse_command_line(program, TABLE, argv, surface, {})
    if line is None:
        return 0
    if not (operands := line[1]):
        for package in (package for packages in TOOLS.values() for package in packages):
            for name in package.programs:
                surface.out(f"{name:<25}{find_program(name) or 'not installed'}\n")
        return 0
    if operands[0] != "install" or not TOOLS.keys() >= set(operands[1:]):
        raise InvalidParameter(
            f"unknown arguments: {program} {' '.join(operands)}",
            hint=f"{program} install [helm] [kubectl] [kubernetes]",
        )
    tools = {"x86_64": TOOLS, "aarch64": ARM_TOOLS}.get(platform.machine())
    if sys.platform != "linux" or tools is None:
        raise Unsupported(
            "cannot install the tools: labkit has checksums for Linux on x86_64 and aarch64, and "
            f"this is {sys.platform} on {platform.machine()}",
            hint="put your machine's builds on PATH; `labkit tools` lists the programs",
        )
    channel = os.getenv("LABKIT_CONDA_CHANNEL") or _CHANNEL
    for name in operands[1:] or tools:
        directory = Path(sys.prefix, "bin")  # where the container image has Helm and kubectl
        if not all(_is_installed(package, directory) for package in tools[name]):
            directory = tools_directory()
        for package in tools[name]:
            install_package(package, channel, directory, _progress(surface, package))
        surface.out(f"{name} is installed in {directory}\n")
    return 0


def _progress(surface: Surface, package: Package) -> Callable[[int], None]:
    """Return a callback that shows the megabytes received: on one line, or a line for every 20."""
    total = f" of {package.size_bytes // 10**6}" if package.size_bytes else ""
    shown_mb = -1

    def show(received: int) -> None:
        nonlocal shown_mb
        received_mb = received // 10**6
        if received_mb != shown_mb and (surface.interactive or received_mb % 20 == 0):
            shown_mb = received_mb
            line = f"{package.programs[0]}: {received_mb}{total} MB"
            surface.out(f"{line:<32}\r" if surface.interactive else f"{line}\n")

    return show


def _stamp(package: Package, directory: Path) -> Path:
    # Kubernetes' archives have the same name in every release.
    return directory / f".{package.file}{package.sha512[:12]}"


def _is_installed(package: Package, directory: Path) -> bool:
    programs = [directory / name for name in package.programs]
    return all(path.exists() for path in (_stamp(package, directory), *programs))


def install_package(
    package: Package, channel: str, directory: Path, progress: Callable[[int], None]
) -> None:
    """Download a package, verify it, and put its programs into `directory`, unless they are there.

    Raises Unavailable if the download fails, and SystemFailure for a wrong checksum or a full disk.
    """
    if _is_installed(package, directory):
        return
    url = f"{package.base_url or channel.rstrip('/') + '/linux-64'}/{package.file}"
    partial = directory / f".{package.file}.partial"
    try:
        directory.mkdir(parents=True, exist_ok=True)
        with locked(partial):
            download(url, partial, package.size_bytes or _MAX_BYTES, progress)
            _verify(partial, package)
            with partial.open("rb") as archive:
                _extract(archive, package, directory)
            _stamp(package, directory).touch()
            partial.unlink()
    except Unavailable as error:
        hint = "check the network and run the command again, which resumes the download"
        if not package.base_url:
            hint += "; LABKIT_CONDA_CHANNEL can name a mirror of conda-forge"
        raise Unavailable(f"cannot download {package.file}: {error.message}", hint=hint) from error
    except OSError as error:
        raise SystemFailure(f"cannot install into {directory}: {error.strerror}") from error


def _verify(path: Path, package: Package) -> None:
    """Delete a download that has the wrong checksum, and raise SystemFailure."""
    bits, expected = (512, package.sha512) if package.sha512 else (256, package.sha256)
    with path.open("rb") as file:
        actual = hashlib.file_digest(file, f"sha{bits}").hexdigest()
    if actual != expected:
        path.unlink()
        raise SystemFailure(
            f"cannot install {package.file}: the download has the wrong SHA-{bits} checksum",
            hint="try again; a proxy or a login page may have changed it",
        )


def _extract(archive: IO[bytes], package: Package, directory: Path) -> None:
    import zstandard

    if package.file.endswith(".conda"):  # a zip file, with the files in a Zstandard tar archive
        member = f"pkg-{package.file.removesuffix('.conda')}.tar.zst"
        with zipfile.ZipFile(archive) as outer:
            archive = zstandard.ZstdDecompressor().stream_reader(outer.read(member))
    with (
        tarfile.open(fileobj=archive, mode="r|*") as tar,
        tempfile.TemporaryDirectory(dir=directory, prefix=".") as staging,
    ):
        for entry in tar:
            parent, _, name = entry.name.rpartition("/")
            # A conda package also has completion scripts under its programs' names.
            is_program = name in package.programs and (package.base_url or parent == "bin")
            if is_program and (content := tar.extractfile(entry)):
                path = Path(staging, name)
                with path.open("wb") as file:
                    shutil.copyfileobj(content, file)
                path.chmod(0o755)
        # Not `replacing`: no program is installed before the whole archive has been read.
        for name in package.programs:
            Path(staging, name).replace(directory / name)

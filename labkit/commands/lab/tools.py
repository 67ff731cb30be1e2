"""`labkit tools`: install the programs that chapters 23 and 24 use, from conda-forge's builds."""

from __future__ import annotations

import hashlib
import http.client
import os
import platform
import shutil
import sys
import tarfile
import tempfile
import urllib.request
import zipfile
from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from labkit.base.errors import InvalidParameter, SystemFailure, Unavailable, Unsupported
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Surface
from labkit.commands.terminal import TerminalSurface
from labkit.kubeapi.programs import find_program, tools_directory

__all__ = ["TABLE", "TOOLS", "Package", "install_package", "main", "run"]

TABLE = Command(
    "",
    "[install [helm] [kubernetes]]",
    """List or install Helm and the upstream Kubernetes control plane

`install` without names installs both. Downloads come from conda-forge, or from the mirror of it in
LABKIT_CONDA_CHANNEL, and are verified with SHA-256. The lab finds them without PATH.""",
    "",
    operands=(0, 3),
    flags="",
)
_CHANNEL = "https://conda.anaconda.org/conda-forge"
_CHUNK_BYTES = 1 << 18
_TIMEOUT_S = 60


@dataclass(frozen=True, slots=True)
class Package:
    """A conda package for x86-64 Linux, and the programs to take from it."""

    file: str
    size_bytes: int
    sha256: str
    programs: tuple[str, ...]


TOOLS = {
    "helm": (
        Package(
            "kubernetes-helm-4.2.0-h519d9b9_0.conda",
            14_583_884,
            "3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b",
            ("helm",),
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


def main(argv: Sequence[str]) -> int:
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
            hint=f"{program} install [helm] [kubernetes]",
        )
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        raise Unsupported(
            "cannot install the tools: labkit has checksums only for x86-64 Linux",
            hint="put helm, etcd, etcdctl and Kubernetes' server binaries for your machine on PATH",
        )
    channel = os.environ.get("LABKIT_CONDA_CHANNEL") or _CHANNEL
    for name in operands[1:] or TOOLS:
        for package in TOOLS[name]:
            install_package(package, channel, tools_directory(), _progress(surface, package))
        surface.out(f"{name} is installed in {tools_directory()}\n")
    return 0


def _progress(surface: Surface, package: Package) -> Callable[[int], None]:
    """Return a callback that shows the bytes received on one line, when their share changes."""
    percent_shown = -1

    def show(received: int) -> None:
        nonlocal percent_shown
        percent = 100 * received // package.size_bytes
        if percent != percent_shown and (surface.interactive or percent % 25 == 0):
            percent_shown = percent
            end = "\r" if surface.interactive and percent < 100 else "\n"
            # A line that wraps in a narrow terminal cannot be overwritten.
            name = package.file[:28] if surface.interactive else package.file
            surface.out(f"{name}: {percent}% of {package.size_bytes / 1e6:.0f} MB{end}")

    return show


def install_package(
    package: Package, channel: str, directory: Path, progress: Callable[[int], None]
) -> None:
    """Download a package, verify it, and put its programs into `directory`, unless they are there.

    Raises Unavailable if the download fails, and SystemFailure for a wrong checksum or a full disk.
    """
    stamp = directory / f".{package.file}"
    if all(path.exists() for path in (stamp, *(directory / name for name in package.programs))):
        return
    try:
        directory.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=directory) as archive:
            url = f"{channel.rstrip('/')}/linux-64/{package.file}"
            if _download(url, archive, package, progress) != package.sha256:
                raise SystemFailure(
                    f"cannot install {package.file}: the download has the wrong SHA-256 checksum",
                    hint="try again; a proxy or a login page may have changed it",
                )
            archive.seek(0)
            _extract(archive, package, directory)
        stamp.touch()
    except OSError as error:
        raise SystemFailure(f"cannot install into {directory}: {error.strerror}") from error


def _download(
    url: str, target: IO[bytes], package: Package, progress: Callable[[int], None]
) -> str:
    """Write at most the package's size to `target`, and return the SHA-256 digest."""
    digest, received, chunks = hashlib.sha256(), 0, _chunks(url, package)
    for chunk in chunks:
        digest.update(chunk)
        received += len(chunk)
        if received > package.size_bytes:
            break
        target.write(chunk)
        progress(received)
    chunks.close()
    return digest.hexdigest()


def _chunks(url: str, package: Package) -> Generator[bytes, None, None]:
    try:
        with urllib.request.urlopen(url, timeout=_TIMEOUT_S) as response:  # noqa: S310 - verified
            yield from iter(lambda: response.read(_CHUNK_BYTES), b"")
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise Unavailable(
            f"cannot download {package.file}: {getattr(error, 'reason', error)}",
            hint="check the network, or set LABKIT_CONDA_CHANNEL to a mirror of conda-forge",
        ) from error


def _extract(archive: IO[bytes], package: Package, directory: Path) -> None:
    import zstandard

    if package.file.endswith(".conda"):  # a zip file, with the files in a Zstandard tar archive
        member = f"pkg-{package.file.removesuffix('.conda')}.tar.zst"
        with zipfile.ZipFile(archive) as outer:
            archive = zstandard.ZstdDecompressor().stream_reader(outer.read(member))
    names = {f"bin/{name}": name for name in package.programs}
    with (
        tarfile.open(fileobj=archive, mode="r|*") as tar,
        tempfile.TemporaryDirectory(dir=directory, prefix=".") as staging,
    ):
        for entry in tar:
            if entry.name in names and (content := tar.extractfile(entry)):
                path = Path(staging, names[entry.name])
                with path.open("wb") as file:
                    shutil.copyfileobj(content, file)
                path.chmod(0o755)
        for name in package.programs:
            Path(staging, name).replace(directory / name)

"""The download of a User-Mode Linux that the lab can use, and of its source, on any apt system.

The machine's archive comes first, because it may be the only one within reach. Ubuntu's has no such
kernel, and Linux 6.19 is too new, so Debian 12's follows. Its kernel needs only glibc 2.34.
"""

from __future__ import annotations

import contextlib
import re
import shutil
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.packages import uml_modules
from labkit.base.packages.apt_archives import Archive, open_archives, run_tool
from labkit.base.packages.uml_installation import (
    DOWNLOAD_FAILURE,
    KERNEL_PACKAGE,
    kernel_release,
    why_too_new,
)
from labkit.base.packages.uml_modules import PROGRAM
from labkit.base.packages.unpacked_packages import UNPACKED, unpack_files

_SOURCE_RECORD = "kernel-source"
"""The file in UNPACKED that names the source package of the unpacked kernel."""


def provide_kernel() -> None:
    """Install Debian's kernel, or replace one that cannot be completed. Raises SystemFailure."""
    program = uml_modules.packaged_kernel()
    too_new = why_too_new(kernel_release(program)) if program else ""
    can_boot = program is not None and not too_new
    if can_boot and not uml_modules.are_missing():
        return
    with _locked_archives() as archives:
        DOWNLOAD_FAILURE.unlink(missing_ok=True)
        if uml_modules.packaged_kernel() != program:  # another process has installed one meanwhile
            return
        if can_boot and _has_source(archives):
            return
        if program:
            reason = too_new or "its modules need its source, which no archive within reach has"
            print(f"labkit: looking for a replacement of {program}: {reason}", flush=True)
        try:
            _install_first_kernel(archives, needs_source=can_boot)
        except SystemFailure as error:
            replace_file(DOWNLOAD_FAILURE, error.message, mode=0o644)
            raise
        if program:
            print("labkit: a running lab changes to it with `labkit down && labkit up`.")


def download_kernel_source(target: Path) -> None:
    """Download the exact source of the installed kernel into a directory. Raises SystemFailure."""
    source = _installed_source()
    if not source:
        raise SystemFailure("the installed kernel does not name its source")
    failures = []
    with open_archives(target) as archives:
        for archive in archives:
            try:
                archive.download_source(source, target)
            except SystemFailure as error:
                failures.append(f"{archive.name}: {error.message}")
            else:
                return
    raise SystemFailure(f"cannot download the source {source}: {'; '.join(failures)}")


def unpack_from_any_archive(packages: Sequence[str], *, debian_only: bool = False) -> None:
    """Unpack the first of some alternatives that an archive has. Raises SystemFailure."""
    failures = {}
    with _locked_archives() as archives:
        for archive in archives[1:] if debian_only else archives:
            for package in packages:
                try:
                    archive.candidate(package)
                    print(f"labkit: downloading {package} from {archive.name}", flush=True)
                    unpack_files([archive.download(package)])
                except SystemFailure as error:
                    failures[archive.name] = f"{archive.name}: {error.message}"
                else:
                    return
    raise SystemFailure(f"cannot download {' or '.join(packages)}: {'; '.join(failures.values())}")


@contextlib.contextmanager
def _locked_archives() -> Iterator[list[Archive]]:
    """Yield the archives to one process at a time, which removes a killed one's downloads."""
    downloads = UNPACKED / "downloads"
    UNPACKED.mkdir(parents=True, exist_ok=True)
    with locked(downloads):
        shutil.rmtree(downloads, ignore_errors=True)
        downloads.mkdir()
        with open_archives(downloads) as archives:
            yield archives


def _install_first_kernel(archives: Sequence[Archive], *, needs_source: bool) -> None:
    """Install the first kernel with a source. One without it still runs the first chapters."""
    failures, without_source = [], []
    for archive in archives:
        try:
            source = _source_of(archive.candidate(KERNEL_PACKAGE))
            if reason := why_too_new(source.partition("=")[2]):
                raise SystemFailure(reason)
            if not source or not archive.has_source(source):
                without_source.append((archive, source))
                raise SystemFailure("it lacks the kernel's source")
            _install(archive, source)
        except SystemFailure as error:
            failures.append(f"{archive.name}: {error.message}")
        else:
            return
    if needs_source or not without_source:
        raise SystemFailure("; ".join(failures))
    _install(*without_source[0])


def _install(archive: Archive, source: str) -> None:
    """Unpack an archive's kernel. The modules of other releases stay, for a running lab."""
    print(f"labkit: downloading User-Mode Linux from {archive.name}", flush=True)
    package = archive.download(KERNEL_PACKAGE)
    with tempfile.TemporaryDirectory(dir=package.parent) as directory:
        draft = Path(directory)
        run_tool("dpkg-deb", "--extract", package, draft)
        release = run_tool(draft / PROGRAM, "--version").strip()  # fails if glibc is too old
        modules = Path(uml_modules.MODULE_DIRECTORY, release)
        shutil.rmtree(UNPACKED / modules, ignore_errors=True)
        replace_file(UNPACKED / _SOURCE_RECORD, source, mode=0o644)
        for path in (modules, Path(PROGRAM)):  # the program is last: it marks a whole installation
            (UNPACKED / path).parent.mkdir(parents=True, exist_ok=True)
            (draft / path).replace(UNPACKED / path)
    uml_modules.FAILURE.unlink(missing_ok=True)


def _has_source(archives: Sequence[Archive]) -> bool:
    source = _installed_source()
    return bool(source) and any(archive.has_source(source) for archive in archives)


def _installed_source() -> str:
    """Return the source package of the installed kernel as NAME=VERSION, or "" if it is unknown."""
    root = uml_modules.package_root()
    try:
        if root == UNPACKED:
            source = (UNPACKED / _SOURCE_RECORD).read_text(encoding="utf-8")
        else:
            source = _source_of(run_tool("dpkg-query", "--status", KERNEL_PACKAGE))
    except (OSError, SystemFailure):
        return ""
    # A replacement may have been killed between its record and its program.
    return source if source.startswith(f"linux={kernel_release(root / PROGRAM)}-") else ""


def _source_of(record: str) -> str:
    """Return the source package that a binary package's record names, as NAME=VERSION, or ""."""
    match = re.search(r"^Built-Using:.*\blinux \(= (\S+)\)", record, re.MULTILINE)
    return f"linux={match[1]}" if match else ""

"""Debian packages for a user without root: downloaded with apt, and unpacked beside labkit.

No maintainer script runs. Each program gets a launcher that names the unpacked libraries.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Sequence
from pathlib import Path

from labkit.base.errors import SystemFailure

__all__ = ["LAUNCHERS", "UNPACKED", "find_system_program", "is_unpacked", "unpack_packages"]

UNPACKED = Path(sys.prefix, "lib", "labkit", "packages")
"""The directory that stands for / in the packages' paths."""
LAUNCHERS = "launchers"
_APT = Path("/etc/apt")
_RECORDS = "unpacked"
_PROGRAM_DIRECTORIES = ("usr/sbin", "sbin", "usr/bin", "bin")
# Files whose absolute paths are compiled into bison and flex.
_RELOCATED = {"BISON_PKGDATADIR": "usr/share/bison", "M4": "usr/bin/m4"}


def find_system_program(name: str) -> str | None:
    """Return a program on PATH, in the system's directories or among the unpacked packages."""
    system = [f"/{directory}" for directory in _PROGRAM_DIRECTORIES]
    directories = (*os.get_exec_path(), *system, str(UNPACKED / LAUNCHERS))
    return shutil.which(name, path=os.pathsep.join(directories))


def is_unpacked(name: str, root: Path = UNPACKED) -> bool:
    """Return whether `unpack_packages` has completed for a package."""
    return (root / _RECORDS / name).exists()


def unpack_packages(names: Sequence[str], root: Path = UNPACKED) -> None:
    """Unpack packages, and the dependencies that the machine lacks. Raises SystemFailure."""
    (root / _RECORDS).mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=root, prefix="apt-") as directory:
        for archive in _download(names, Path(directory)):
            _run("dpkg-deb", "--extract", str(archive), str(root))
    _write_launchers(root)
    for name in names:
        (root / _RECORDS / name).touch()


def private_apt(directory: Path, *settings: str) -> list[str]:
    """Fetch package lists into a directory, since most images ship none; return apt's options."""
    for name in ("lists", "archives"):
        (directory / name / "partial").mkdir(parents=True)
    settings += (f"Dir::State::Lists={directory}/lists", f"Dir::Cache={directory}")
    settings += ("Debug::NoLocking=1", "Acquire::Languages=none")
    options = [f"-o{setting}" for setting in settings]
    # One broken source, or a hook that needs root, does not prevent the download.
    argv = ["apt-get", "-qq", *options, "update"]
    update = subprocess.run(argv, capture_output=True, errors="replace", check=False)
    if not any(directory.glob("lists/*_*")):
        reason = update.stderr.strip().partition("\n")[0]
        raise SystemFailure(f"apt-get could fetch no package list: {reason}")
    return options


def _download(names: Sequence[str], directory: Path) -> list[Path]:
    apt = ["apt-get", "-qq", *private_apt(directory)]
    _run(*apt, "install", "--download-only", "--no-install-recommends", *names)
    return sorted((directory / "archives").glob("*.deb"))


def download_source(name: str, version: str, directory: Path) -> None:
    """Download a source package's files from the machine's archives. Raises SystemFailure."""
    parts = directory / "sources.list.d"
    parts.mkdir(mode=0o700)  # a mirror's address may contain a password
    for path in (_APT / "sources.list", *_APT.glob("sources.list.d/*")):
        with contextlib.suppress(OSError):
            (parts / path.name).write_bytes(as_source_entries(path.read_bytes()))
    settings = ("Dir::Etc::SourceList=/dev/null", f"Dir::Etc::SourceParts={parts}")
    apt = ["apt-get", "-qq", *private_apt(directory / "source-lists", *settings)]
    _run(*apt, "source", "--download-only", "--only-source", f"{name}={version}", cwd=directory)


def as_source_entries(sources: bytes) -> bytes:
    """Return apt's sources, in either format, with source packages in place of binary ones."""
    sources = re.sub(rb"(?m)^[ \t]*deb(?=\s)", b"deb-src", sources)
    return re.sub(rb"(?mi)^Types:.*", b"Types: deb-src", sources)


def _run(*argv: str, cwd: Path | None = None) -> None:
    process = subprocess.run(argv, cwd=cwd, capture_output=True, text=True, check=False)
    if process.returncode:
        raise SystemFailure(f"{argv[0]} failed: {process.stderr.strip()}")


def _write_launchers(root: Path) -> None:
    architecture = sysconfig.get_config_var("MULTIARCH")
    variables = {"LD_LIBRARY_PATH": f"{root}/usr/lib/{architecture}:{root}/lib/{architecture}"}
    for name, path in _RELOCATED.items():
        if (root / path).exists():
            variables[name] = str(root / path)
    assignments = shlex.join(f"{name}={value}" for name, value in variables.items())
    (root / LAUNCHERS).mkdir(exist_ok=True)
    for directory in _PROGRAM_DIRECTORIES:
        for program in sorted((root / directory).glob("*")):
            if program.is_symlink() and program.readlink().is_absolute():
                target = root / program.readlink().relative_to("/")
                program.unlink()
                program.symlink_to(os.path.relpath(target, program.parent))
            # Replace a launcher atomically: a running lab may be using it.
            draft = root / LAUNCHERS / f".{program.name}"
            command = shlex.quote(str(program))
            draft.write_text(f'#!/bin/sh\nexport {assignments}\nexec {command} "$@"\n')
            draft.chmod(0o755)
            draft.replace(draft.with_name(program.name))

"""Debian packages for a user without root: downloaded with apt, and unpacked beside labkit.

No maintainer script runs. Each program gets a launcher that names the unpacked libraries.
"""

from __future__ import annotations

import os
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


def _download(names: Sequence[str], directory: Path) -> list[Path]:
    """Download from the machine's sources, with new package lists: most images ship none."""
    for name in ("lists", "archives"):
        (directory / name / "partial").mkdir(parents=True)
    settings = (f"Dir::State::Lists={directory}/lists", f"Dir::Cache={directory}")
    apt = ["apt-get", "-qq", "-oDebug::NoLocking=1", *(f"-o{setting}" for setting in settings)]
    # One broken source, or a hook that needs root, does not prevent the download.
    subprocess.run([*apt, "update"], check=False)
    _run(*apt, "install", "--download-only", "--no-install-recommends", *names)
    return sorted((directory / "archives").glob("*.deb"))


def _run(*argv: str) -> None:
    process = subprocess.run(argv, capture_output=True, text=True, check=False)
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

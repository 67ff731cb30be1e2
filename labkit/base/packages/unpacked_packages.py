"""Debian packages for a user without root: downloaded with apt, and unpacked beside labkit.

No maintainer script runs. Each program gets a launcher that names the unpacked libraries.
"""

from __future__ import annotations

import os
import shlex
import shutil
import sys
import sysconfig
from collections.abc import Iterable, Sequence
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.files.stored_file import replace_file
from labkit.base.packages.apt_archives import open_archives, run_tool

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
    """Unpack packages of the machine's archive, and the dependencies that the machine lacks.

    Raises SystemFailure if it cannot download some of them, after it has unpacked the others.
    """
    (root / _RECORDS).mkdir(parents=True, exist_ok=True)
    failures = []
    with open_archives(root) as (archive, *_):
        archive.update()
        for name in names:
            try:
                files = archive.download_with_dependencies(name)
            except SystemFailure as error:
                failures.append(f"{name}: {error.message}")
                continue
            unpack_files(files, root)
            (root / _RECORDS / name).touch()
    if failures:
        raise SystemFailure("\n".join(failures))


def unpack_files(files: Iterable[Path], root: Path = UNPACKED) -> None:
    """Unpack downloaded packages, and give their programs launchers. Raises SystemFailure."""
    for file in sorted(files):
        run_tool("dpkg-deb", "--extract", file, root)
    _write_launchers(root)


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
            launcher = root / LAUNCHERS / program.name
            command = shlex.quote(str(program))
            script = f'#!/bin/sh\nexport {assignments}\nexec {command} "$@"\n'
            replace_file(launcher, script, mode=0o755, durable=False, follow_symlinks=False)

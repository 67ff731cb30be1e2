"""Shared library dependencies, read from ELF headers without running the program.

Only what the dynamic loader needs is read: the interpreter (PT_INTERP), DT_NEEDED and DT_RUNPATH.
Format: System V ABI, generic part, chapters 4 and 5.
"""

from __future__ import annotations

import glob
import mmap
import os
import struct
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path

_PT_LOAD, _PT_DYNAMIC, _PT_INTERP = 1, 2, 3
_DT_NEEDED, _DT_STRTAB, _DT_RPATH, _DT_RUNPATH = 1, 5, 15, 29
_DEFAULT_DIRECTORIES = ("/lib", "/usr/lib", "/lib64", "/usr/lib64")


@dataclass(frozen=True, slots=True)
class ElfInfo:
    """The dynamic linking requirements of an ELF file. A static program has none."""

    interpreter: str
    needed: tuple[str, ...]
    search: tuple[str, ...]
    machine: int
    bits: int


def read_program(path: Path) -> ElfInfo | None:
    """Read the headers of `path`, or return None if it is not a valid ELF file."""
    try:
        file_stat = os.stat(path)
    except OSError:
        return None
    return _read(path, file_stat.st_mtime_ns, file_stat.st_size)


# The unused arguments are part of the cache key, so that an upgraded file is read again.
@lru_cache(maxsize=4096)
def _read(path: Path, _mtime_ns: int, _size: int) -> ElfInfo | None:
    try:
        with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
            if data[:4] != b"\x7fELF":
                return None
            return _parse(data, path)
    except (OSError, ValueError, OverflowError, struct.error, IndexError):
        return None


def _parse(data: mmap.mmap, path: Path) -> ElfInfo:
    # elf(5): EI_CLASS, EI_DATA and e_machine, then e_phoff, e_phentsize and e_phnum.
    is_64_bit = data[4] == 2
    order = "<" if data[5] == 1 else ">"
    machine = struct.unpack_from(f"{order}H", data, 18)[0]
    if is_64_bit:
        (table,) = struct.unpack_from(f"{order}Q", data, 32)
        size, count = struct.unpack_from(f"{order}HH", data, 54)
    else:
        (table,) = struct.unpack_from(f"{order}I", data, 28)
        size, count = struct.unpack_from(f"{order}HH", data, 42)
    loads: list[tuple[int, int, int]] = []
    dynamic: tuple[int, int] | None = None
    interpreter = ""
    for number in range(count):
        position = table + number * size
        # Elf64_Phdr has p_flags right after p_type; Elf32_Phdr has it near the end.
        if is_64_bit:
            kind, _, offset, address, _, length = struct.unpack_from(
                f"{order}IIQQQQ", data, position
            )
        else:
            kind, offset, address, _, length = struct.unpack_from(f"{order}IIIII", data, position)
        if kind == _PT_LOAD:
            loads.append((address, offset, length))
        elif kind == _PT_DYNAMIC:
            dynamic = (offset, length)
        elif kind == _PT_INTERP:
            interpreter = data[offset : offset + length].split(b"\0")[0].decode()
    needed: list[str] = []
    search: list[str] = []
    if dynamic is not None:
        needed, search = _dynamic(data, order, is_64_bit, dynamic, loads)
    origin = str(path.parent)
    directories = [
        entry.replace("$ORIGIN", origin).replace("${ORIGIN}", origin) for entry in search
    ]
    return ElfInfo(interpreter, tuple(needed), tuple(directories), machine, 64 if is_64_bit else 32)


def _dynamic(
    data: mmap.mmap,
    order: str,
    is_64_bit: bool,
    segment: tuple[int, int],
    loads: list[tuple[int, int, int]],
) -> tuple[list[str], list[str]]:
    width = 8 if is_64_bit else 4
    form = f"{order}{'qQ' if is_64_bit else 'iI'}"
    needed: list[int] = []
    search: list[int] = []
    strings = 0
    for position in range(segment[0], segment[0] + segment[1], 2 * width):
        tag, value = struct.unpack_from(form, data, position)
        # DT_NULL ends the section.
        if tag == 0:
            break
        if tag == _DT_NEEDED:
            needed.append(value)
        elif tag in (_DT_RPATH, _DT_RUNPATH):
            search.append(value)
        elif tag == _DT_STRTAB:
            strings = value
    # DT_STRTAB is a virtual address; the segment that contains it gives its offset in the file.
    base = next(
        (
            strings - address + offset
            for address, offset, size in loads
            if address <= strings < address + size
        ),
        strings,
    )

    def text(offset: int) -> str:
        end = data.find(b"\0", base + offset)
        return data[base + offset : end].decode()

    directories = [entry for offset in search for entry in text(offset).split(":") if entry]
    return [text(offset) for offset in needed], directories


@cache
def library_directories() -> tuple[str, ...]:
    """Return the host loader's search path: /etc/ld.so.conf and the default directories."""
    directories: list[str] = []

    def read(path: str, depth: int = 0) -> None:
        try:
            lines = Path(path).read_text(errors="replace").splitlines()
        except OSError:
            return
        for line in lines:
            tokens = line.partition("#")[0].split()
            if len(tokens) == 2 and tokens[0] == "include" and depth < 4:
                pattern = os.path.join(os.path.dirname(path), tokens[1])
                for name in sorted(glob.glob(pattern)):
                    read(name, depth + 1)
            elif tokens and tokens[0].startswith("/"):
                directories.append(tokens[0])

    read("/etc/ld.so.conf")
    directories += [
        name
        for pattern in ("/lib/*-linux-*", "/usr/lib/*-linux-*")
        for name in sorted(glob.glob(pattern))
    ]
    directories += _DEFAULT_DIRECTORIES
    return tuple(dict.fromkeys(directory for directory in directories if os.path.isdir(directory)))


def _find(name: str, program: ElfInfo, extra: tuple[str, ...]) -> Path | None:
    for directory in (*program.search, *extra, *library_directories()):
        path = Path(directory, name)
        candidate = read_program(path)
        # A multiarch host has libraries of the same name for other architectures.
        if candidate is not None and (candidate.machine, candidate.bits) == (
            program.machine,
            program.bits,
        ):
            return path
    return None


def library_closure(
    programs: Iterable[Path], extra: tuple[str, ...] = ()
) -> tuple[list[Path], list[str]]:
    """Return all libraries and loaders that the programs need, and the names not found.

    The directories in `extra` are searched before the host's.
    """
    libraries: dict[Path, None] = {}
    missing: dict[str, None] = {}
    by_name: dict[tuple[str, int, int, tuple[str, ...]], Path | None] = {}
    pending = list(programs)
    visited: set[Path] = set()
    while pending:
        path = pending.pop()
        if path in visited:
            continue
        visited.add(path)
        program = read_program(path)
        if program is None:
            continue
        dependencies: list[Path] = []
        if program.interpreter:
            dependencies.append(Path(program.interpreter))
        for name in program.needed:
            key = (name, program.machine, program.bits, program.search)
            if key not in by_name:
                by_name[key] = _find(name, program, extra)
            library = by_name[key]
            if library is None:
                missing[name] = None
            else:
                dependencies.append(library)
        for library in dependencies:
            libraries[library] = None
            pending.append(library)
    return sorted(libraries), sorted(missing)

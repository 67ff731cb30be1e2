"""The User-Mode Linux executable: its location, host requirements and command line."""

from __future__ import annotations

import contextlib
import mmap
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from labkit.base.errors import SystemFailure, Unsupported
from labkit.base.linux.syscalls import memfd_create
from labkit.base.packages.uml_installation import (
    OTHER_MACHINE,
    installation_advice,
    installed_kernel,
    kernel_release,
    why_impossible,
    why_too_new,
)
from labkit.base.packages.unpacked_packages import find_system_program

MEMFD = "memfd"
"""The boot parameter that native/kernel/memory.patch adds to the kernel."""
NAME = "kernel"
"""The name of the kernel's subdirectory of the run directory, which holds its console socket."""
_DISK_BYTES_MAX = 64 << 30
_MIB = 1 << 20
_MIN_MIB, _MAX_MIB = 256, 2048
"""The limits of the kernel's memory. Its page metadata takes a sixtieth, used or not."""
_MODE_LINE, _CORE_LINE = b"mode\t\t: skas\n\0", b"core id\t\t: 0\n\0"
"""A constant line of /proc/cpuinfo, and its replacement of the same length."""
_SYSTEM_PATH = "/usr/sbin:/sbin:/usr/bin:/bin"


def find_kernel() -> Path:
    """Return the kernel named by LABKIT_LINUX, or else the one from `make kernel`, or Debian's.

    Raises Unsupported if there is none, if it is too new, or if none can boot on this machine.
    """
    if reason := why_impossible():
        raise Unsupported(reason, hint=OTHER_MACHINE)
    program = installed_kernel()
    configured = os.getenv("LABKIT_LINUX")
    if program is None:
        reason = "User-Mode Linux is not installed"
        if configured:
            reason = f"there is no kernel to start at {configured}"
    elif too_new := why_too_new(kernel_release(program)):
        reason = f"cannot use {program}: {too_new}"
    else:
        return program
    if configured:
        hint = "unset LABKIT_LINUX, or set it to a kernel that `make kernel` built"
        raise Unsupported(reason, hint=hint)
    raise Unsupported(reason, hint=installation_advice())


@contextlib.contextmanager
def with_core_id(kernel: Path, directory: str) -> Iterator[Path]:
    """Yield a temporary copy of Debian's kernel whose /proc/cpuinfo has the line `core id`.

    Without that line, Debian 12's `ps aux` and `top` fail. For labkit's kernel, cpuinfo.patch adds
    it to the source. A file mounted on /proc/cpuinfo would not do, because every container and
    `unshare --mount-proc` mount a new /proc. `directory` must allow execution.
    """
    with tempfile.TemporaryDirectory(
        dir=directory, prefix="labkit-kernel-", ignore_cleanup_errors=True
    ) as parent:
        copy = Path(parent, kernel.name)
        copy.write_bytes(kernel.read_bytes().replace(_MODE_LINE, _CORE_LINE))
        copy.chmod(0o700)
        yield copy


def place_memory(kernel: Path, choices: Iterable[str], available_bytes: int) -> tuple[str, int]:
    """Return the result of `find_memory`, or "" as the directory if the kernel can use a memfd.

    labkit's kernel can. Also raises Unsupported if the host cannot run the executable.
    """
    try:
        help_text = subprocess.run([kernel, "--help"], capture_output=True, check=False).stdout
    except OSError as error:
        raise Unsupported(
            f"cannot run the kernel {kernel}: {error.strerror}", hint="build one with: make kernel"
        ) from error
    mib = _desired_mib(available_bytes)
    if MEMFD.encode() in help_text.splitlines() and mib >= _MIN_MIB and _may_execute(""):
        return "", mib
    return find_memory(choices, available_bytes)


def find_memory(choices: Iterable[str], available_bytes: int) -> tuple[str, int]:
    """Return the directory for the kernel's memory file, and the memory size in MiB.

    The file is mapped executable and grows with use; a full file system kills the kernel. So this
    selects the first directory with space for the kernel's share of the available memory, or else
    the one with the most space. Raises Unsupported if no directory is usable or space is too low.
    """
    desired_mib = _desired_mib(available_bytes)
    mib_by_directory: dict[str, int] = {}
    for directory in _executable_directories(choices):
        mib_by_directory[directory] = min(desired_mib, shutil.disk_usage(directory).free // _MIB)
        if mib_by_directory[directory] == desired_mib:
            break
    directory = max(mib_by_directory, key=lambda path: mib_by_directory[path])
    if mib_by_directory[directory] < _MIN_MIB:
        raise Unsupported(
            f"not enough memory for the kernel: it needs {_MIN_MIB} MB, and there are "
            f"{mib_by_directory[directory]}",
            hint="close other programs, or ask for a higher memory limit"
            if desired_mib < _MIN_MIB
            else f"free some space in {directory}, or set TMPDIR to another directory",
        )
    return directory, mib_by_directory[directory]


def _desired_mib(available_bytes: int) -> int:
    return min(_MAX_MIB, available_bytes * 3 // 4 // _MIB)


def _executable_directories(choices: Iterable[str]) -> Iterator[str]:
    """Yield the directories that allow execution. Raises Unsupported if there are none."""
    refused = []
    has_any = False
    for directory in choices:
        try:
            if not _may_execute(directory):
                refused.append(directory)
                continue
        except OSError:
            continue
        has_any = True
        yield directory
    if not has_any:
        raise Unsupported(
            f"no folder for the kernel's memory: no program may run from "
            f"{', '.join(refused) or 'any'}",
            hint="set TMPDIR to a directory on a file system that is not mounted noexec",
        )


def _may_execute(directory: str) -> bool:
    """Return whether a file in `directory`, or a memfd if it is "", can be mapped executable.

    Raises OSError if the file cannot be created.
    """
    flags = os.O_TMPFILE | os.O_RDWR | os.O_EXCL
    fd = os.open(directory, flags, 0o700) if directory else memfd_create("labkit-probe")
    try:
        os.ftruncate(fd, mmap.PAGESIZE)
        protection = mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC
        mmap.mmap(fd, mmap.PAGESIZE, mmap.MAP_SHARED, protection).close()
    except PermissionError:
        return False
    finally:
        os.close(fd)
    return True


def make_disk(path: Path) -> None:
    """Create the disk for the lab's state, a sparse ext4 image, unless it exists.

    Raises Unsupported if mkfs.ext4 is missing, SystemFailure if it fails.
    """
    if path.exists():
        return
    program = find_system_program("mkfs.ext4")
    if program is None:
        raise Unsupported(
            "no disk for the kernel: mkfs.ext4 is missing",
            hint="as root: apt-get install e2fsprogs",
        )
    temp_path = path.with_suffix(".new")  # not `replacing`: mkfs opens the file by name
    with contextlib.suppress(FileNotFoundError):
        temp_path.unlink()
    free = shutil.disk_usage(path.parent).free
    fd = os.open(temp_path, os.O_CREAT | os.O_EXCL | os.O_WRONLY | os.O_CLOEXEC, 0o600)
    os.truncate(fd, max(_MIB << 8, min(_DISK_BYTES_MAX, free)) // _MIB * _MIB)
    os.close(fd)
    # Reserve no blocks for root, the only user; initialize inode tables lazily.
    argv = [program, "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1"]
    # The host's disk ensures integrity, and this kernel would compute checksums in software.
    argv += ["-O", "^metadata_csum,^metadata_csum_seed,uninit_bg"]
    completed = subprocess.run([*argv, temp_path], capture_output=True, text=True, check=False)
    if completed.returncode:
        temp_path.unlink()
        raise SystemFailure(f"cannot make the kernel's disk {path}: {completed.stderr.strip()}")
    temp_path.rename(path)


def _quoted(value: str) -> str:
    """Quote a value for the kernel's command line, which has double quotes but no escapes."""
    if '"' in value:
        raise Unsupported(f"cannot pass a path with a quotation mark to the kernel: {value}")
    return f'"{value}"' if " " in value else value


def command(
    kernel: Path,
    *,
    disk: Path,
    memory: int,
    bell: int,
    mib: int,
    run: Path,
    devices: Iterable[str] = (),
    read_only: bool = False,
) -> list[str]:
    """Return the kernel's command line.

    `memory` and `bell` are the descriptors of the shared memory and of the serial line.
    """
    values = {
        "mem": f"{mib}M",
        # By default these hash tables are sized, and touched, for the maximum memory.
        "dhash_entries": "32768",
        "ihash_entries": "16384",
        "thash_entries": "4096",
        "rootfstype": "hostfs",
        "rootflags": "/",
        "ubd0": str(disk),
        "iomem": f"mmapper,/proc/self/fd/{memory}",
        "ssl0": f"fd:{bell}",
        "con": "null",
        "con0": "null,fd:1",
        "uml_dir": str(run),
        "umid": NAME,
        "PYTHONPATH": os.getenv("PYTHONPATH", ""),
        "init": sys.executable,
    }
    pairs = [f"{name}={_quoted(value)}" for name, value in values.items() if value]
    boot_args = ["ro" if read_only else "rw", "quiet", "--", "-P", "-m", "labkit.daemon.uml.init"]
    return [str(kernel), *pairs, *devices, *boot_args]


def environment(folder: str) -> Mapping[str, str]:
    """Return the environment of the kernel's process, whose memory file is in `folder`."""
    return {"PATH": _SYSTEM_PATH, "HOME": folder, "TMPDIR": folder}

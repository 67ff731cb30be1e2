"""The start of a UML kernel, with its disk, memory and network. `Guest` then serves it."""

from __future__ import annotations

import contextlib
import fcntl
import json
import mmap
import os
import re
import select
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, SystemFailure, Unsupported
from labkit.base.lab.lab_state import ASKED, DISK
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.available_memory import available_bytes
from labkit.base.linux.descriptors import raise_open_files_limit
from labkit.base.linux.syscalls import is_in_memory, memfd_create, pidfd_open
from labkit.base.network.address_ranges import userspace_subnet
from labkit.base.packages.uml_installation import installation_advice
from labkit.base.packages.unpacked_packages import find_system_program
from labkit.base.variables import ENVIRONMENT
from labkit.daemon.uml import initial_disk, kernel, kernel_selection, slirp
from labkit.daemon.uml.guest import SHUTDOWN_TIMEOUT_S, Guest, kernel_log, log_tail
from labkit.daemon.uml.process import kill, spawn
from labkit.daemon.uml.ring_buffer import MEMORY_BYTES, RingTransport, write_boot_config
from labkit.host.network.machine_routes import machine_routes

if TYPE_CHECKING:
    from labkit.daemon.common.machine import Machine
    from labkit.daemon.common.options import Options


_PTRACE_REFUSED = re.compile(r"ptrace(?!.*OK$)", re.IGNORECASE | re.MULTILINE)
"""Every boot checks ptrace, and ends the line with OK if it works."""
_BOOT_S = 240.0
"""The boot timeout, sized for a busy host; a kernel that cannot start exits immediately."""
_MIN_FREE_BYTES = 16 << 20
_NETWORK_SOCKET = Path("cable.sock")


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_CLOEXEC, 0o600)


def _missing_features(
    memory_directory: str, *, has_outbound: bool
) -> Iterator[kernel_selection.Missing]:
    if not has_outbound:
        yield (
            "the kernel's way out",
            "slirp4netns 1.2 or newer is missing, or does not start",
            "registries and other external hosts are unreachable",
            "as root: apt-get install slirp4netns",
        )
    if memory_directory and not is_in_memory(memory_directory):
        yield (
            "the kernel's memory",
            f"a file on the disk of {memory_directory}",
            "the memory of containers, including secrets, may be written to that disk",
            "set TMPDIR to a tmpfs, or build a kernel that needs none: make kernel",
        )


def _boot_config(
    paths: LabPaths, reason: str, missing: Sequence[kernel_selection.Missing]
) -> Mapping[str, object]:
    lab_variables = {
        "LABKIT_HOME": str(paths.home),
        "LABKIT_RUN": str(paths.run),
        kernel_selection.INSIDE: reason,
        kernel_selection.MISSING: json.dumps(missing),
        kernel_selection.MACHINE_PID: str(os.getpid()),
    }
    # Do not start another UML kernel from within this one.
    environment = {name: value for name, value in ENVIRONMENT.items() if name != "LABKIT_KERNEL"}
    return {
        "environment": {**environment, **lab_variables},
        "home": str(paths.home),
        "run": str(paths.run),
        "hostname": socket.gethostname(),
    }


def _start_network(paths: LabPaths) -> tuple[Mapping[str, object], bool]:
    """Start slirp4netns. Return the kernel's network settings, and whether it has started."""
    routes = [route for route in machine_routes() if not route.is_global]
    subnet = userspace_subnet(routes)
    has_outbound = slirp.start(paths.run / _NETWORK_SOCKET, subnet)
    return {"subnet": str(subnet), "routes": list(map(str, routes))}, has_outbound


@contextlib.contextmanager
def _wire_memory() -> Iterator[tuple[int, mmap.mmap]]:
    """Yield the descriptor and a mapping of the memory that the host shares with the kernel."""
    descriptor = memfd_create("labkit-wire")
    try:
        os.ftruncate(descriptor, MEMORY_BYTES)
        yield descriptor, mmap.mmap(descriptor, MEMORY_BYTES)
    finally:
        os.close(descriptor)


def start(
    paths: LabPaths,
    work: Mapping[str, object],
    reason: str,
    *,
    read_only: bool = False,
    missing: Sequence[kernel_selection.Missing] = (),
) -> Guest:
    """Start the UML kernel and wait until its PID 1 runs.

    `work` describes the workload: labkitd with `arguments`, or a `command`. `reason` is why the
    kernel is used and `missing` lists missing features, both for `labkit status`. With `read_only`,
    only the lab's directories are writable. Raises Unsupported if the host cannot run the kernel,
    SystemFailure if it exits during boot.
    """
    program = kernel.find_kernel()
    is_packaged = program.name == "linux.uml"
    if is_packaged and "arguments" in work and not find_system_program("modprobe"):
        raise Unsupported(
            "Debian's User-Mode Linux cannot load its modules: kmod is not installed",
            hint=installation_advice(),
        )
    candidates = [os.getenv("TMPDIR", ""), "/dev/shm", str(paths.run), "/tmp", str(paths.home)]  # noqa: S108 - the file has no name
    memory_directory, mib = kernel.place_memory(
        program, filter(None, candidates), available_bytes()
    )
    # Each connection uses a descriptor of this process, each open host file one of the kernel's.
    raise_open_files_limit()
    with contextlib.ExitStack() as cleanup:
        disk = cleanup.enter_context(_open_disk(paths.home / DISK))
        if is_packaged and memory_directory:
            program = cleanup.enter_context(kernel.with_core_id(program, memory_directory))
        memory, shared = cleanup.enter_context(_wire_memory())
        network, has_outbound = _start_network(paths)
        missing = [*missing, *_missing_features(memory_directory, has_outbound=has_outbound)]
        boot_config = {**_boot_config(paths, reason, missing), **work, **network}
        write_boot_config(shared, json.dumps(boot_config).encode())
        # Each side wakes the other with a byte on this pair; the data is in the shared memory.
        bell, kernel_bell = socket.socketpair()
        bell.setblocking(False)
        devices = [slirp.device(_NETWORK_SOCKET)] if has_outbound else []
        # Pass no user path: the kernel would cut it at a comma, a colon or a space.
        argv = kernel.command(
            program.absolute(),
            disk=Path(f"/proc/self/fd/{disk}"),
            memory=memory,
            bell=kernel_bell.fileno(),
            mib=mib,
            run=Path(),
            devices=devices if memory_directory else [*devices, kernel.MEMFD],
            read_only=read_only or os.geteuid() == 0,
        )
        shutil.rmtree(paths.run / kernel.NAME, ignore_errors=True)  # left by a killed kernel
        with kernel_bell, open(kernel_log(paths), "wb", opener=_open_private) as output:
            process = spawn(
                argv,
                folder=paths.run,
                environment=kernel.environment(os.path.abspath(memory_directory or paths.run)),
                output=output,
                descriptors=(disk, memory, kernel_bell.fileno()),
            )
        _wait_for_boot(paths, process, bell)
    return Guest(paths, process, RingTransport(shared, bell.detach(), inner=False))


def _require_free_space(disk: Path) -> None:
    if shutil.disk_usage(disk.parent).free < _MIN_FREE_BYTES:
        raise SystemFailure(
            f"cannot start the lab's own kernel: no space left for {disk}",
            hint="free some space on that disk; the lab never uses its last 256 MB",
        )


@contextlib.contextmanager
def _open_disk(path: Path) -> Iterator[int]:
    """Yield a descriptor of the disk. A new disk is deleted if the kernel fails to start."""
    _require_free_space(path)
    is_new = not path.exists()
    kernel.make_disk(path)
    _wait_for_disk_lock(path)
    descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
    try:
        yield descriptor
    except LabkitError:
        if is_new:
            path.unlink()
        raise
    finally:
        os.close(descriptor)


def _wait_for_boot(paths: LabPaths, process: subprocess.Popen[bytes], bell: socket.socket) -> None:
    """Wait for the kernel's first wake-up byte. Without ptrace, it exits before that."""
    pidfd = pidfd_open(process.pid)
    ready = select.select([bell.fileno(), pidfd], [], [], _BOOT_S)[0]
    os.close(pidfd)
    if bell.fileno() in ready and bell.recv(1, socket.MSG_PEEK):  # empty means disconnected
        return
    kill(process)
    bell.close()
    output = log_tail(paths)
    hint = f"{kernel_log(paths)} has all of its messages"
    if not output or _PTRACE_REFUSED.search(output):
        hint = "it needs ptrace: in a container, use Docker's default profile or --privileged"
    raise SystemFailure(f"the lab's own kernel does not start: {output or 'no output'}", hint=hint)


def _wait_for_disk_lock(disk: Path) -> None:
    """Wait until the disk is unlocked; the kernel of a killed daemon locks it until it exits."""
    deadline = time.monotonic() + SHUTDOWN_TIMEOUT_S
    with open(disk, "r+b") as file:
        while True:
            try:
                # The kernel takes a POSIX lock, which `lock_file` would not see.
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            except OSError:
                if time.monotonic() > deadline:
                    raise SystemFailure(
                        f"another kernel uses {disk}",
                        hint="if a lab was just killed, wait and try again",
                    ) from None
            time.sleep(0.02)


def become_guest(
    paths: LabPaths, options: Options, machine: Machine | None, asked: str = "it was asked for"
) -> tuple[Machine | None, Guest | None]:
    """Start a UML kernel because `machine` allows no containers or, if it is None, for `asked`.

    If a kernel was not requested and cannot be started, `machine` is returned with the reason added
    to its findings.
    """
    work = {"arguments": [f"--log-level={options.log_level}", f"--mode={options.mode}"]}
    if options.repair:
        work["arguments"].append("--repair")
    if machine is None:
        guest = start(paths, work, asked, missing=initial_disk.fill(paths))
        with contextlib.suppress(OSError):
            (paths.home / ASKED).touch()
        return None, guest
    failed_check = next((finding for finding in machine.probe.reasons if not finding.ok), None)
    reason = (
        f"{failed_check.name}: {failed_check.found}"
        if failed_check
        else "the machine's kernel allows none"
    )
    if (disk := paths.home / DISK).exists():
        # Fail: a full disk is temporary, but a hollow lab would stay and look empty.
        _require_free_space(disk)
    try:
        return machine, start(paths, work, reason, missing=initial_disk.fill(paths))
    except LabkitError as error:
        from labkit.host.isolation.findings import OWN_KERNEL_FIX, Finding

        meaning = "so nothing runs here"
        missing = Finding("kernel of its own", False, error.message, meaning, error.hint or "")
        reasons = [
            replace(finding, fix="") if finding.fix == OWN_KERNEL_FIX else finding
            for finding in machine.probe.reasons
        ]
        probe = replace(machine.probe, reasons=(*reasons, missing))
        return replace(machine, probe=probe), None

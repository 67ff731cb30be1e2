"""Process launch through native/oci.c: file descriptors, the start message and the handshake."""

from __future__ import annotations

import array
import contextlib
import os
import socket
import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import StartFailure, SystemFailure
from labkit.base.linux.syscalls import memfd_create, pidfd_open
from labkit.host.isolation.native import SealedExecutable, spawn
from labkit.host.isolation.spec import ContainerSpec, IoSpec, ProcessSpec
from labkit.host.isolation.spec_encoding import FdTable, LaunchContext, encode
from labkit.host.isolation.start_errors import format_start_error

if TYPE_CHECKING:
    from labkit.host.isolation.cgroups import Cgroup


# struct lk_message of native/protocol.h; the last two event numbers are from native/oci.c.
_HEADER = struct.Struct("=HHIiIqq")
_HELD, _STARTED, _FAILED, _BUILT, _TTY = 64, 65, 66, 96, 97
_PROCEED, _GO = b"P", b"G"
_ERROR = struct.Struct("=i32s480s")  # struct lk_error of native/lk.h


@dataclass(frozen=True)
class Launched:
    """A process that is running or waiting for `start`. `master` is its terminal's
    master, or -1.
    """

    pid: int
    master: int
    warnings: tuple[str, ...]


def _failure(number: int, step: bytes, detail: bytes) -> StartFailure:
    message = format_start_error(
        step.rstrip(b"\0").decode(), number, detail.partition(b"\0")[0].decode("utf-8", "replace")
    )
    return StartFailure(f"unable to start container process: {message}")


def listen_for_start(folder: str) -> socket.socket:
    """Create the socket on which a created container waits for `start`."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    handle = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        listener.bind(f"/proc/self/fd/{handle}/start.sock")
        listener.listen(4)
    except OSError as error:
        listener.close()
        raise SystemFailure(f"cannot create {folder}/start.sock: {error.strerror}") from error
    finally:
        os.close(handle)
    return listener


def release(folder: str) -> None:
    """Let the container waiting in `folder` execute its program, and wait until it has.

    Raises StartFailure if the program cannot be executed and SystemFailure if the container does
    not respond.
    """
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    handle = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    with contextlib.closing(sock):
        try:
            sock.connect(f"/proc/self/fd/{handle}/start.sock")
            sock.send(_GO)
            data = sock.recv(_ERROR.size)
        except OSError as error:
            raise SystemFailure(f"the container does not respond: {error.strerror}") from error
        finally:
            os.close(handle)
    os.unlink(f"{folder}/start.sock")
    # A successful exec closes the socket without a reply.
    if len(data) == _ERROR.size:
        number, step, detail = _ERROR.unpack(data)
        raise _failure(number, step, detail)


@dataclass
class Launch:
    """The parameters of one process launch. For exec, `spec` is None and `target` is the
    container's PID.
    """

    folder: str
    name: str
    process: ProcessSpec
    group: Cgroup
    spec: ContainerSpec | None = None
    target: int = 0
    listener: socket.socket | None = None
    keep: int = 0
    """The number of descriptors, starting at 3, that the program inherits."""
    stdio: Sequence[int] = (0, 1, 2)
    idmaps: dict[int, int] | None = None
    on_built: Callable[[int], None] | None = None
    """A callback that receives the PID when the root file system is ready and hooks may run."""

    def run(self) -> Launched:
        """Start the process. Raises StartFailure with runc's message; nothing is left
        running then.
        """
        with contextlib.ExitStack() as stack:
            parent_socket, child_socket = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            stack.enter_context(contextlib.closing(parent_socket))
            with contextlib.closing(child_socket):
                program = SealedExecutable()
                stack.callback(program.close)
                fds, message = self._build_start_message(stack, child_socket.fileno())
                helper = spawn(program, ["labkit-shim", "oci", self.name[:12]], fds.fds)
                os.close(message)
            try:
                return self._handshake(parent_socket)
            finally:
                # The helper's children are reparented to this process or its caller only when it
                # exits.
                parent_socket.close()
                os.waitpid(helper, 0)

    def _build_start_message(
        self, stack: contextlib.ExitStack, control: int
    ) -> tuple[FdTable, int]:
        message = memfd_create("labkit-spec")
        fds = FdTable()
        fds.add(control)
        fds.add(message)
        state = os.open(self.folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        stack.callback(os.close, state)
        context = LaunchContext(state=fds.add(state))
        self._add_group(context, fds, stack)
        start = -1 if self.listener is None else fds.add(self.listener.fileno())
        stdio = [fds.add(handle) for handle in self.stdio if _is_open(handle)]
        stdio += [-1] * (3 - len(stdio))
        context.detached = (start, stdio[0], stdio[1], stdio[2])
        context.kept = tuple(fds.add(3 + number) for number in range(self.keep))
        context.hold = self.listener is not None
        context.stop_built = self.on_built is not None
        context.userxattr = os.geteuid() != 0  # some user and group IDs are then unavailable
        context.idmaps = {index: fds.add(fd) for index, fd in (self.idmaps or {}).items()}
        if self.spec is not None:
            context.joins = {
                kind: fds.add(choice)
                for kind, choice in self.spec.namespaces.items()
                if isinstance(choice, int)
            }
        else:
            pidfd = pidfd_open(self.target)
            stack.callback(os.close, pidfd)
            context.target_pid, context.target_pidfd = self.target, fds.add(pidfd)
        data = memoryview(encode(self.spec, self.process, IoSpec(), context, self.name))
        while data:
            data = data[os.write(message, data) :]
        return fds, message

    def _add_group(self, context: LaunchContext, fds: FdTable, stack: contextlib.ExitStack) -> None:
        handles = stack.enter_context(self.group.join())
        context.cgroup_tasks = tuple(fds.add(fd) for fd in handles.tasks)
        if handles.directory is not None:
            context.cgroup_directory = fds.add(handles.directory)
        if self.group.v1:
            context.cgroup_version = 1
            context.cgroup_hierarchies = tuple(
                sorted({hierarchy_name(p) for p in self.group.v1.values()})
            )
        elif self.group.unified is not None:
            context.cgroup_version = 2

    def _handshake(self, sock: socket.socket) -> Launched:
        master = -1
        try:
            while True:
                packet, ancillary, _, _ = sock.recvmsg(
                    4096, socket.CMSG_SPACE(4), socket.MSG_CMSG_CLOEXEC
                )
                if len(packet) < _HEADER.size:
                    raise SystemFailure("the process exited before it was started")
                _, kind, _, status, _, pid, _ = _HEADER.unpack_from(packet)
                text = packet[_HEADER.size :]
                if kind == _TTY:
                    master = array.array("i", ancillary[0][2][:4])[0]
                elif kind == _BUILT:
                    assert self.on_built is not None
                    self.on_built(pid)
                    sock.send(_PROCEED)
                elif kind == _FAILED:
                    step, _, detail = text.partition(b"\0")
                    raise _failure(-status, step, detail)
                elif kind in (_HELD, _STARTED):
                    warnings = text.decode("utf-8", "replace").splitlines()
                    return Launched(pid, master, tuple(warnings))
        except BaseException:
            if master >= 0:
                os.close(master)
            raise


def _is_open(handle: int) -> bool:
    try:
        os.fstat(handle)
    except OSError:
        return False
    return True


def hierarchy_name(folder: Path) -> str:
    """Return the name of the mount that contains a v1 cgroup, such as `memory` or `cpu,cpuacct`."""
    while not os.path.ismount(folder):
        folder = folder.parent
    return folder.name

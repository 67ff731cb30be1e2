"""A hand-built container: a helper process that applies kernel primitives one at a time.

Chapter 01 uses boxes. The helper is native/box*.c. It is single-threaded, because a multi-threaded
process cannot create a user namespace, and separate from the notebook's kernel, because pivot_root
would affect the kernel too. Everything that a box starts is killed with it, and its cgroup has
safety limits so that an experiment cannot harm the machine.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
import struct
import subprocess
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure, Unavailable
from labkit.base.linux.syscalls import pidfd_open
from labkit.host.isolation.anchor import host_namespace_flags
from labkit.host.isolation.box import operations, view
from labkit.host.isolation.box.protocol import MAX_FRAME, BoxReply, decode_reply, encode_request
from labkit.host.isolation.box.support import (
    capped_limits,
    describe_exit,
    safety_limits,
    timed,
    unenforced_limit_warnings,
)
from labkit.host.isolation.cgroups import Cgroup, CgroupDriver
from labkit.host.isolation.idmap import write_maps
from labkit.host.isolation.shim_file import shim_path
from labkit.host.isolation.spec import HostNamespaces, IdMapping, Step

_REPLY_MAX = 12 << 20
_REPLY_GRACE_S = 15.0
_MAX_RUN_S = 300.0
_VITAL_MOUNTS = ("/", "/dev", "/proc", "/sys")
_CREDENTIALS = struct.Struct("=iII")


class BoxProcess:
    """The daemon's handle on one box. `call` runs an operation; `close` destroys the box."""

    def __init__(
        self,
        identifier: str,
        process: subprocess.Popen[bytes],
        channel: socket.socket,
        host: HostNamespaces | None,
        driver: CgroupDriver | None,
    ) -> None:
        self.id = identifier
        self.pid = process.pid
        """The host PID of the box's main process. It changes when a PID namespace is created,
        because only a child can enter the new namespace.
        """
        self.pivoted = False
        self.hostname = ""
        self._process = process
        self._channel = channel
        self._host = host
        self._driver = driver
        self._lock = asyncio.Lock()
        self._safety_group: Cgroup | None = None
        self._group: Cgroup | None = None

    @classmethod
    async def start(
        cls,
        host: HostNamespaces | None = None,
        *,
        identifier: str,
        driver: CgroupDriver | None = None,
    ) -> BoxProcess:
        """Start a box on the lab host, or directly on the machine if `host` is None.

        The box has no namespaces of its own yet. `identifier` is used in the names of its cgroups.
        """
        parent_socket, child_socket = socket.socketpair()
        parent_socket.setblocking(False)
        # SO_PASSCRED attaches the sender's PID to each reply, which tracks the box's current PID.
        parent_socket.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        pass_fds = [child_socket.fileno()]
        args = ["box", str(child_socket.fileno())]
        pidfd = None
        process = None
        try:
            if host is not None and host.anchor_pid:
                pidfd = pidfd_open(host.anchor_pid)
                pass_fds.append(pidfd)
                args += [str(pidfd), str(host_namespace_flags(host))]
            # vfork: the caller's memory is not copied, so this takes about a millisecond.
            process = subprocess.Popen(  # noqa: ASYNC220
                ["labkit-box", *args],
                executable=shim_path(),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                env={},
                pass_fds=pass_fds,
                start_new_session=True,
            )
            child_socket.close()
            box = cls(identifier, process, parent_socket, host, driver)
            box._apply_safety_limits()
            reply = await box.call("info")
            if not reply.ok:
                raise SystemFailure(f"box {identifier} is not responding: {reply.message}")
        except BaseException:
            child_socket.close()
            parent_socket.close()
            if process is not None:
                process.kill()
                process.wait()
            raise
        finally:
            if pidfd is not None:
                os.close(pidfd)
        return box

    def _apply_safety_limits(self) -> None:
        if self._driver is None:
            return
        self._safety_group = self._driver.create(f"box-{self.id}", safety_limits())
        self._safety_group.add(self._process.pid)

    @property
    def alive(self) -> bool:
        return self._process.poll() is None

    @property
    def group(self) -> Cgroup | None:
        """The effective cgroup: the one created by the `cgroup` operation, or else the safety
        cgroup.
        """
        return self._group or self._safety_group

    @property
    def has_cgroup(self) -> bool:
        """Return whether the student has moved the box into its own cgroup."""
        return self._group is not None

    @property
    def namespaces(self) -> dict[str, int]:
        """The inode of each of the box's namespaces, by kind; empty after it has exited."""
        return view.namespaces_of(self.pid)

    def pids(self) -> list[int]:
        """Return the host PIDs of all the box's processes."""
        pids: set[int] = set()
        for group in (self._safety_group, self._group):
            if group is not None and group.folders:
                pids.update(group.pids())
        if not pids:
            from labkit.host.isolation.cgroups.processes import descendants

            pids.update(descendants(self._process.pid))
        return sorted(pids)

    async def describe(self) -> dict[str, object]:
        """Return the hand-built container's state as seen from the host, for checks and views."""
        if self.alive and not self._lock.locked():
            with contextlib.suppress(LabkitError):
                await self.call("info")
        return view.describe(self, self._host)

    # Primitives --------------------------------------------------------------------------

    async def call(self, op: str, **args: Any) -> BoxReply:
        """Run one operation in the box. Calls are serialized in order.

        A kernel error is returned as a reply with `ok` false. Raises InvalidParameter for an
        invalid request and Unavailable if the box has exited.
        """
        async with self._lock:
            handler = self._daemon_operations.get(op)
            if handler is not None:
                try:
                    return await handler(self, **args)
                except TypeError as error:
                    raise InvalidParameter(f"wrong arguments for {op}: {error}") from None
            if op == "run":
                args["timeout_s"] = min(
                    float(args.get("timeout_s") or operations.DEFAULT_TIMEOUT_S), _MAX_RUN_S
                )
            encoded_args = operations.encode_arguments(op, args)
            self._protect_lab_host(op, str(args.get("target", "")))
            timeout_s = float(args.get("timeout_s", 0)) + _REPLY_GRACE_S
            return self._process_reply(
                op, await self._exchange(encode_request(op, encoded_args), timeout_s)
            )

    def _protect_lab_host(self, op: str, target: str) -> None:
        """Refuse what the kernel would allow, but after which the lab host could start nothing."""
        is_vital = op in ("mount", "umount") and os.path.normpath(target) in _VITAL_MOUNTS
        if self._host is None or not (is_vital or op == "pivot_root"):
            return
        if self.namespaces.get("mnt") == view.namespaces_of(self._host.anchor_pid).get("mnt"):
            raise InvalidParameter(
                f"{op} refused: the box shares the lab host's mount namespace, so this would "
                f"change {target or 'the root'} for the whole lab host",
                hint='call unshare("mnt") on the box first',
            )

    def _process_reply(self, op: str, reply: BoxReply) -> BoxReply:
        if op == "info" and reply.ok:
            self.hostname = str(reply.result.get("hostname", ""))
        if op == "sethostname" and reply.ok and reply.steps:
            self.hostname = reply.steps[0].detail
        if op == "pivot_root" and reply.ok:
            self.pivoted = True
        reply.result["pid"] = self.pid
        if reply.ok:
            return reply
        detail = next((step.detail for step in reply.steps if step.error), "")
        message, hint = operations.explain(op, reply.call, reply.errno, detail)
        return replace(reply, message=message, hint=hint)

    async def _exchange(
        self, frame: bytes, timeout_s: float, *, pass_fd: int | None = None
    ) -> BoxReply:
        try:
            async with asyncio.timeout(timeout_s):
                await self._send(frame, pass_fd)
                size = struct.unpack("=I", await self._receive(4))[0]
                if size > _REPLY_MAX:
                    raise SystemFailure("the box sent a malformed reply")
                return decode_reply(await self._receive(size))
        except TimeoutError:
            self._kill()
            raise Unavailable(
                f"box {self.id} did not respond within {timeout_s:.0f} s and was killed",
                hint="create a new box",
            ) from None
        except OSError as error:
            raise Unavailable(
                f"box {self.id} has ended: {describe_exit(self._process)}", hint="create a new box"
            ) from error

    async def _send(self, frame: bytes, pass_fd: int | None) -> None:
        assert len(frame) <= MAX_FRAME + 4
        loop = asyncio.get_running_loop()
        if pass_fd is None:
            await loop.sock_sendall(self._channel, frame)
            return
        # The box accepts a descriptor only with a frame's length prefix (native/box_wire.c).
        socket.send_fds(self._channel, [frame[:4]], [pass_fd])
        await loop.sock_sendall(self._channel, frame[4:])

    async def _receive(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            try:
                chunk, ancillary, _, _ = self._channel.recvmsg(
                    min(size - len(data), 1 << 16), socket.CMSG_SPACE(_CREDENTIALS.size)
                )
            except BlockingIOError:
                await self._wait_readable()
                continue
            if not chunk:
                raise ConnectionResetError(errno.ECONNRESET, "the box has ended")
            for level, kind, value in ancillary:
                if level == socket.SOL_SOCKET and kind == socket.SCM_CREDENTIALS:
                    pid = _CREDENTIALS.unpack(value[: _CREDENTIALS.size])[0]
                    self.pid = pid or self.pid
            data += chunk
        return bytes(data)

    async def _wait_readable(self) -> None:
        loop = asyncio.get_running_loop()
        ready: asyncio.Future[None] = loop.create_future()

        def wake() -> None:
            if not ready.done():
                ready.set_result(None)

        loop.add_reader(self._channel, wake)
        try:
            await ready
        finally:
            loop.remove_reader(self._channel)

    # Operations performed by the daemon ---------------------------------------------------

    async def _map_ids(
        self, *, uids: Sequence[Sequence[int]] = (), gids: Sequence[Sequence[int]] = ()
    ) -> BoxReply:
        """Write the ID maps of the box's user namespace, given as rows of (inside, outside,
        count).
        """
        steps: list[Step] = []
        try:
            for kind, rows in (("uid", uids), ("gid", gids)):
                if not rows:
                    continue
                maps = tuple(IdMapping(*(int(number) for number in row)) for row in rows)
                detail = "; ".join(f"{m.inside} {m.outside} {m.count}" for m in maps)
                with timed(steps, f"map {kind}s", "write", f"/proc/{self.pid}/{kind}_map {detail}"):
                    write_maps(
                        self.pid,
                        maps if kind == "uid" else (),
                        maps if kind == "gid" else (),
                    )
        except SystemFailure as error:
            hint = "call unshare('user') first; each map can be written once only"
            return BoxReply(False, {}, tuple(steps), errno.EPERM, "write", error.message, hint)
        return BoxReply(True, {"pid": self.pid}, tuple(steps))

    async def _uid_map(self, map: Sequence[Sequence[int]]) -> BoxReply:  # noqa: A002
        return await self._map_ids(uids=map)

    async def _gid_map(self, map: Sequence[Sequence[int]]) -> BoxReply:  # noqa: A002
        return await self._map_ids(gids=map)

    async def _setns(self, pid: int, kinds: str | Sequence[str]) -> BoxReply:
        """Join namespaces of another process, such as a container's init process or another box."""
        kind_names = kinds.replace(",", " ").split() if isinstance(kinds, str) else list(kinds)
        try:
            pidfd = pidfd_open(int(pid))
        except OSError as error:
            raise InvalidParameter(f"no process {pid}: {error.strerror}") from None
        try:
            frame = encode_request("setns", kind_names)
            reply = await self._exchange(frame, _REPLY_GRACE_S, pass_fd=pidfd)
        finally:
            os.close(pidfd)
        return self._process_reply("setns", reply)

    async def _join_cgroup(
        self,
        memory: str | int = 0,
        pids: int = 0,
        cpus: str | float = 0,
        files: Mapping[str, str] | None = None,
    ) -> BoxReply:
        """Move the box into its own cgroup with these limits, or update the limits.

        As with `docker run`, a limit that this machine cannot enforce yields a warning in the
        result.
        """
        limits = capped_limits(memory, pids, cpus)
        if self._driver is None or not self._driver.bases:
            return BoxReply(True, {"warnings": unenforced_limit_warnings(limits)})
        steps: list[Step] = []
        warnings: list[str] = []
        try:
            group = self._group
            if group is None:
                name = f"box-{self.id}.own"
                with timed(steps, "make a control group", "mkdir", name):
                    group = self._driver.create(name)
            for setting in group.settings(limits):
                with timed(steps, "limit", "write", f"{setting.file} ← {setting.value}"):
                    warnings.extend(filter(None, [group.apply(setting)]))
            for file, value in (files or {}).items():
                with timed(steps, "limit", "write", f"{file} ← {value}"):
                    group.write(file, str(value))
            for pid in self.pids() if self._group is None else []:
                with timed(steps, "move a process in", "write", f"cgroup.procs ← {pid}"):
                    group.add(pid)
            self._group = group
        except (OSError, LabkitError) as error:
            if self._group is None:
                with contextlib.suppress(LabkitError):
                    self._driver.open(f"box-{self.id}.own").remove_nowait()
            code = (error.errno if isinstance(error, OSError) else 0) or errno.EINVAL
            return BoxReply(False, {}, tuple(steps), code, "write", str(error))
        result: dict[str, object] = {"warnings": warnings, **view.counters(group)}
        return BoxReply(True, result, tuple(steps))

    async def _read_cgroup(self, files: Sequence[str] = ()) -> BoxReply:
        """Return the counters of the box's cgroup and the contents of the requested files."""
        group = self.group
        if group is None:
            return BoxReply(
                False, {}, (), errno.ENOENT, "read", "the box is not in a control group"
            )
        texts = {file: group.read(file) for file in files if "/" not in file}
        return BoxReply(True, {**view.counters(group), "files": texts})

    _daemon_operations: Mapping[str, Callable[..., Awaitable[BoxReply]]] = {
        "map_ids": _map_ids,
        "uid_map": _uid_map,
        "gid_map": _gid_map,
        "setns": _setns,
        "cgroup": _join_cgroup,
        "cgroup_read": _read_cgroup,
    }

    # Shutdown ----------------------------------------------------------------------------

    def _kill(self) -> None:
        for group in (self._group, self._safety_group):
            if group is not None and group.folders:
                group.kill(timeout_s=0.5)
        self._process.kill()

    async def close(self) -> None:
        """Kill the box and its processes and remove its cgroups. This method is idempotent."""
        self._channel.close()
        await asyncio.to_thread(self._reap_and_remove_cgroups)

    def _reap_and_remove_cgroups(self) -> None:
        try:
            # The box exits by itself when its channel closes.
            self._process.wait(timeout=0.2)
        except subprocess.TimeoutExpired:
            self._kill()
            self._process.wait()
        for group in (self._group, self._safety_group):
            if group is not None and not group.remove():
                raise SystemFailure(f"control group {group.name} could not be removed")

"""The OCI container lifecycle: create, start and delete (runtime.md, lifecycle)."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, LabkitError, SystemFailure
from labkit.base.files.stored_file import replace_file
from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal
from labkit.base.polling import wait_until
from labkit.host.isolation.oci.hooks import check_hooks, hooks_of, run_hooks
from labkit.host.isolation.oci.state import (
    CREATED,
    CREATING,
    STOPPED,
    ContainerRecord,
    new_record,
    start_time,
)

if TYPE_CHECKING:
    from labkit.host.isolation.oci.bundle import Bundle
    from labkit.host.isolation.spec import ContainerSpec


@dataclass(frozen=True)
class CreateOptions:
    """The command-line options of `create`."""

    console_socket: str = ""
    pid_file: str = ""
    keep: int = 0
    warn: Callable[[str], None] = lambda _: None


def create(
    root: str, name: str, folder: str, options: CreateOptions
) -> tuple[ContainerRecord, int]:
    """Create a container whose process waits for `start`.

    Returns its record and its terminal's master (-1 if there is none or it was sent to a console
    socket). Nothing is left behind on failure.
    """
    from labkit.host.isolation.oci.bundle import OCI_VERSION, container_from, read_config

    bundle = read_config(folder)
    check_hooks(bundle.config)
    if options.console_socket and not bundle.wants_terminal:
        raise Conflict("cannot use console socket if runc will not detach or allocate tty")
    data: dict[str, Any] = {
        "ociVersion": OCI_VERSION,
        "bundle": bundle.folder,
        "rootfs": bundle.rootfs,
        "annotations": bundle.annotations,
        "owner": os.geteuid(),
    }
    record = new_record(root, name, data)
    try:
        spec, handles = container_from(bundle, name)
        try:
            return record, _create(record, bundle, spec, options)
        finally:
            for handle in handles:
                os.close(handle)
    except BaseException:
        _roll_back_create(record, bundle.config)
        raise


def _create(
    record: ContainerRecord, bundle: Bundle, spec: ContainerSpec, options: CreateOptions
) -> int:
    from labkit.host.isolation.oci.cgroups import make_group
    from labkit.host.isolation.oci.idmaps import mapped_mounts
    from labkit.host.isolation.oci.launch import Launch, listen_for_start
    from labkit.host.isolation.oci.unsupported import unsupported

    with open(f"{record.folder}/config.json", "wb") as copy:
        copy.write(bundle.text)
    linux = bundle.linux
    group, record.data["groups"] = make_group(
        record.name, str(linux.get("cgroupsPath") or ""), linux.get("resources"), spec.limits
    )
    record.save()
    spec = _bind_container_cgroups(spec, group)
    with contextlib.ExitStack() as stack:
        listener = stack.enter_context(contextlib.closing(listen_for_start(record.folder)))
        launched = Launch(
            folder=record.folder,
            name=record.name,
            process=_with_listeners(spec, options.keep),
            group=group,
            spec=spec,
            listener=listener,
            keep=options.keep,
            idmaps=mapped_mounts(bundle.config, stack),
            on_built=_hook_runner(record, bundle) if _has_create_hooks(bundle.config) else None,
        ).run()
    for warning in (*unsupported(bundle.config), *group.warnings, *launched.warnings):
        options.warn(warning)
    record.data["pid"], record.data["pid_start"] = launched.pid, start_time(launched.pid)
    record.save()
    master = launched.master
    if master >= 0 and options.console_socket:
        from labkit.host.isolation.oci.console import send_master

        try:
            send_master(options.console_socket, master)
        finally:
            os.close(master)
        master = -1
    write_pid_file(options.pid_file, launched.pid)
    return master


def _with_listeners(spec: ContainerSpec, keep: int) -> Any:
    """Return the process spec with the socket activation variables added (sd_listen_fds(3))."""
    from dataclasses import replace

    count = os.getenv("LISTEN_FDS", "")
    if not keep or not count.isdecimal():
        return spec.process
    announced = (f"LISTEN_FDS={count}", "LISTEN_PID=1")
    return replace(spec.process, env=(*spec.process.env, *announced))


def _bind_container_cgroups(spec: ContainerSpec, group: Any) -> ContainerSpec:
    """Replace cgroup mounts with binds of the container's cgroups, on v1 without a cgroup
    namespace.

    Mounting the whole hierarchy would expose all other cgroups.
    """
    from dataclasses import replace
    from pathlib import Path

    from labkit.host.isolation.oci.launch import hierarchy_name
    from labkit.host.isolation.spec import Mount

    if not group.v1 or "cgroup" in spec.namespaces:
        return spec
    mounts: list[Mount] = []
    readonly_targets: list[str] = []
    for mount in spec.mounts:
        if mount.kind != "cgroup":
            mounts.append(mount)
            continue
        mounts.append(Mount("tmpfs", mount.target, data="mode=755", nosuid=True, nodev=True))
        for directory in dict.fromkeys(group.v1.values()):
            target = str(Path(mount.target, hierarchy_name(directory)))
            mounts.append(
                Mount(
                    "bind",
                    target,
                    source=str(directory),
                    readonly=mount.readonly,
                    nosuid=True,
                    nodev=True,
                    noexec=True,
                )
            )
        if mount.readonly:
            readonly_targets.append(mount.target)
    return replace(
        spec, mounts=tuple(mounts), readonly_paths=(*spec.readonly_paths, *readonly_targets)
    )


def _has_create_hooks(config: Any) -> bool:
    return any(hooks_of(config, kind) for kind in ("prestart", "createRuntime", "createContainer"))


def _hook_runner(record: ContainerRecord, bundle: Bundle) -> Callable[[int], None]:
    """Return the callback that runs the hooks between namespace creation and pivot_root."""

    def run(pid: int) -> None:
        record.data["pid"], record.data["pid_start"] = pid, start_time(pid)
        state = record.state(CREATING)
        run_hooks(hooks_of(bundle.config, "prestart"), "prestart", state)
        run_hooks(hooks_of(bundle.config, "createRuntime"), "createRuntime", state)
        container_hooks = hooks_of(bundle.config, "createContainer")
        if container_hooks:
            prefix, handle = _nsenter_prefix(pid, bundle.folder)
            try:
                run_hooks(
                    container_hooks, "createContainer", state, prefix=prefix, pass_fds=(handle,)
                )
            finally:
                os.close(handle)

    return run


# The CLONE_NEW* flags of linux/sched.h.
_NAMESPACES = (
    ("mnt", 0x20000),
    ("uts", 0x4000000),
    ("ipc", 0x8000000),
    ("net", 0x40000000),
)


def _nsenter_prefix(pid: int, cwd: str) -> tuple[list[str], int]:
    """Return a command prefix that enters the namespaces of `pid`, and the descriptor to pass to
    it.

    It is used before pivot_root, so paths are still those of the host.
    """
    from labkit.host.isolation.shim_file import shim_path

    kinds = 0
    for name, flag in _NAMESPACES:
        if os.stat(f"/proc/{pid}/ns/{name}").st_ino != os.stat(f"/proc/self/ns/{name}").st_ino:
            kinds |= flag
    handle = pidfd_open(pid)
    return [str(shim_path()), "anchor", "enter", str(handle), str(kinds), cwd], handle


def write_pid_file(path: str, pid: int) -> None:
    """Write the PID file atomically, because the caller may be polling for it."""
    if path:
        replace_file(path, str(pid), mode=0o644, durable=False, follow_symlinks=False)


def _roll_back_create(record: ContainerRecord, config: Any) -> None:
    """Clean up after a failed `create`; the poststop hooks still run."""
    pid = record.pid
    if pid:
        with contextlib.suppress(OSError):
            os.kill(pid, signal.SIGKILL)
    with contextlib.suppress(LabkitError, OSError):
        run_hooks(hooks_of(config, "poststop"), "poststop", record.state(STOPPED))
    if record.data.get("groups"):
        from labkit.host.isolation.oci.cgroups import remove_groups

        with contextlib.suppress(LabkitError):
            remove_groups(record.data["groups"])
    record.remove()


def start(record: ContainerRecord) -> None:
    """Let a created container's process execute its program. Raises Conflict in another state."""
    status = record.status()
    if status == STOPPED:
        raise Conflict("cannot start a container that has stopped")
    if status != CREATED:
        raise Conflict("cannot start an already running container")
    from labkit.host.isolation.oci.launch import release

    config = record.config()
    start_hooks = hooks_of(config, "startContainer")
    if start_hooks:
        from labkit.host.isolation.oci.exec_process import run_inside

        try:
            run_inside(record, config, start_hooks)
        except BaseException:
            _kill(record)
            raise
    release(record.folder)
    poststart = hooks_of(config, "poststart")
    if poststart:
        try:
            run_hooks(poststart, "poststart", record.state())
        except BaseException:
            _kill(record)
            raise


def _kill(record: ContainerRecord) -> None:
    with contextlib.suppress(LabkitError, OSError):
        signal_process(record, signal.SIGKILL)


def signal_process(record: ContainerRecord, number: int) -> None:
    """Send a signal to the container's first process. Raises Conflict when there is none."""
    pid = record.pid
    if not pid:
        raise Conflict("container not running")
    try:
        handle = pidfd_open(pid)
    except ProcessLookupError:
        raise Conflict("container not running") from None
    try:
        # The PID may have been reused before the pidfd was opened: check again.
        if not record.pid:
            raise Conflict("container not running")
        pidfd_send_signal(handle, number)
    except ProcessLookupError:
        raise Conflict("container not running") from None
    except OSError as error:
        raise SystemFailure(f"cannot signal process {pid}: {error.strerror}") from error
    finally:
        os.close(handle)


def delete(record: ContainerRecord, *, force: bool) -> None:
    """Remove a stopped container; with `force` one in any state. Raises Conflict otherwise."""
    from labkit.host.isolation.oci.cgroups import remove_groups

    status = record.status()
    if status not in (STOPPED, CREATED) and not force:
        raise Conflict(f"cannot delete container {record.name} that is not stopped: {status}")
    if status != STOPPED:
        _kill(record)
        _wait_for_exit(record)
    remove_groups(record.data.get("groups") or {})
    _run_poststop(record)
    record.remove()


def _wait_for_exit(record: ContainerRecord) -> None:
    """Wait for the killed container process to exit; a zombie counts as exited."""
    if not wait_until(lambda: not record.pid, 10, every_s=0.002):
        raise SystemFailure(f"container {record.name} did not exit after it was killed")


def _run_poststop(record: ContainerRecord) -> None:
    """Run the poststop hooks. A failure only prints a warning, so that the container is still
    removed.
    """
    try:
        hooks: Sequence[Any] = hooks_of(record.config(), "poststop")
    except (OSError, ValueError):
        return
    for hook in hooks:
        try:
            run_hooks([hook], "poststop", record.state(STOPPED))
        except LabkitError as error:
            import sys

            sys.stderr.write(f"warning: {error.message}\n")

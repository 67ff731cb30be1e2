"""An adapter that gives an external OCI runtime the interface of labkit's own, with the same shims.

The container's directory holds a bundle (config.json and the root mount point) and the runtime's
state. native/foreign.c runs the runtime, which writes its errors to its log.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

from labkit.base.errors import StartFailure, Unsupported
from labkit.host.isolation.exit_status import ExitStatus
from labkit.host.isolation.oci.config_writer import config_from, process_to
from labkit.host.isolation.runtime import Connect, Runtime, connect_held
from labkit.host.isolation.shim import Shim
from labkit.host.isolation.spec import (
    ContainerSpec,
    ForeignCommand,
    IoSpec,
    NamespaceChoice,
    NamespaceKind,
    ProcessSpec,
    ResourceLimits,
    RootSpec,
)

_HYBRID = "/sys/fs/cgroup/unified"
_DELETE_S = 30.0


class ForeignRuntime:
    """An external runtime. `path` is crun, runc or a compatible program; `default` provides the
    shims.
    """

    def __init__(self, default: Runtime, path: str) -> None:
        self.default = default
        self.path = path
        self.cgroups = default.cgroups

    def warnings_for(self, limits: ResourceLimits) -> list[str]:
        """Return the default runtime's warnings for `limits`, because both use the same cgroups."""
        return self.default.warnings_for(limits)

    @property
    def _hidden_mount(self) -> str:
        # crun does not run on hosts that mount both cgroup versions.
        return _HYBRID if os.path.basename(self.path) == "crun" and _is_hybrid() else ""

    def _argv(self, directory: Path, *args: str) -> tuple[str, ...]:
        log = ("--log", str(directory / "runtime.log"), "--log-format", "json")
        return (self.path, "--root", str(directory / "state"), *log, *args)

    # Starting ---------------------------------------------------------------------------------

    async def start(
        self,
        spec: ContainerSpec,
        io: IoSpec,
        directory: Path,
        *,
        hold: bool = False,
        connect: Connect | None = None,
    ) -> Shim:
        """Start a container like Runtime.start; a failure carries the runtime's own error
        message.
        """
        command, root = self._prepare(spec, directory)
        # Everything else is in the bundle, and set by the runtime.
        shim_spec = ContainerSpec(
            id=spec.id,
            process=replace(spec.process, foreign=command, seccomp=None, capabilities=None),
            root=root,
            namespaces={"mnt": NamespaceChoice.NEW},
            limits=ResourceLimits(device_rules=("a *:* rwm",)),
        )
        try:
            shim = await self.default.start(shim_spec, io, directory, hold=hold)
        except StartFailure as error:
            self._delete(directory, spec.id)
            raise self._failure(error, directory, "create") from error
        except BaseException:
            self._delete(directory, spec.id)
            raise
        shim.also_clean = lambda: self._delete(directory, spec.id)
        if connect is not None:
            try:
                await connect_held(shim, connect)
            except BaseException:
                await shim.cleanup()
                raise
        return shim

    def _prepare(self, spec: ContainerSpec, directory: Path) -> tuple[ForeignCommand, RootSpec]:
        if self.default.host is not None and self.default.host.user is not None:
            raise Unsupported(
                f"{os.path.basename(self.path)} needs root here",
                hint="omit --runtime, or run labkit as root",
            )
        for name in ("state", "rootfs"):
            (directory / name).mkdir(mode=0o711, exist_ok=True)
        (directory / "runtime.log").unlink(missing_ok=True)
        mountpoint, root = directory / "rootfs", spec.root
        if root.lowers and root.upper is None and len(root.lowers) == 1:
            mountpoint = root.lowers[0]  # a single layer needs no overlay
        elif root.lowers:
            root = replace(root, path=mountpoint)
        elif root.path is not None:
            mountpoint = root.path
        config = config_from(
            spec, str(mountpoint), self._group_path(spec.id), _joined_namespace_paths(spec)
        )
        (directory / "config.json").write_text(json.dumps(config))
        create_args = ["create", "--bundle", str(directory), "--pid-file", str(directory / "pid")]
        if spec.process.tty:
            create_args += ["--console-socket", "@console"]
        command = ForeignCommand(
            make=self._argv(directory, *create_args, spec.id),
            go=self._argv(directory, "start", spec.id),
            hidden=self._hidden_mount,
        )
        return command, root

    def _group_path(self, name: str) -> str:
        """Return the path of the container's cgroup relative to the root of each hierarchy."""
        group = self.cgroups.open(name)
        directory = next(iter(group.folders), None)
        if directory is None:
            return f"/labkit/{self.cgroups.instance}/{name}"
        mount_point = directory
        while not os.path.ismount(mount_point) and mount_point != mount_point.parent:
            mount_point = mount_point.parent
        return f"/{directory.relative_to(mount_point)}"

    def _failure(self, error: StartFailure, directory: Path, command: str) -> StartFailure:
        """Return a failure with the last message in the runtime's log, wrapped as Docker
        wraps it.
        """
        message = ""
        try:
            for line in (directory / "runtime.log").read_text().splitlines():
                message = str(json.loads(line).get("msg") or message)
        except (OSError, ValueError):
            return error
        if not message:
            return error
        name = os.path.basename(self.path)
        prefix = f"{name} {command} failed: "
        message = message if message.startswith(prefix) else prefix + message
        docker_prefix = "failed to create task for container: failed to create shim task: "
        failure = type(error)(
            f"{docker_prefix}OCI runtime create failed: {message}", hint=error.hint
        )
        if hasattr(error, "steps"):
            failure.steps = error.steps  # type: ignore[attr-defined]
        return failure

    async def exec(
        self,
        container: object,
        process: ProcessSpec,
        io: IoSpec,
        directory: Path,
        *,
        hold: bool = False,
    ) -> Shim:
        """Run a process like Runtime.exec; the shim supervises the runtime's `exec` in the
        foreground.
        """
        assert isinstance(container, Shim), "a container of this runtime"
        (directory / "process.json").write_text(json.dumps(process_to(process)))
        container_directory, name = container.directory, container.group.name
        exec_args = ["exec", "--process", str(directory / "process.json"), name]
        command = ForeignCommand(
            make=self._argv(container_directory, *exec_args), hidden=self._hidden_mount
        )
        shim_process = replace(process, foreign=command)
        return await self.default.exec(container, shim_process, io, directory, hold=hold)

    # Afterwards -------------------------------------------------------------------------------

    def _delete(self, directory: Path, name: str) -> None:
        """Delete the container from the runtime and remove its remaining files."""
        argv = list(self._argv(directory, "delete", "--force", name))
        if self._hidden_mount:
            unmount_script = f'umount {self._hidden_mount} 2>/dev/null; exec "$@"'
            argv = ["unshare", "--mount", "sh", "-c", unmount_script, "sh", *argv]
        if (directory / "state").is_dir():
            subprocess.run(argv, capture_output=True, check=False, timeout=_DELETE_S)
        shutil.rmtree(directory / "state", ignore_errors=True)
        with contextlib.suppress(OSError):
            (directory / "rootfs").rmdir()
        for filename in ("config.json", "pid"):
            (directory / filename).unlink(missing_ok=True)
        self._remove_parents()

    def _remove_parents(self) -> None:
        """Remove the parent cgroups that the runtime created in hierarchies that labkit does not
        use.
        """
        lab_bases = set(self.cgroups.bases)
        with contextlib.suppress(OSError), os.scandir("/sys/fs/cgroup") as mounts:
            for mount in mounts:
                parent = Path(mount.path, "labkit", self.cgroups.instance)
                if parent not in lab_bases:
                    with contextlib.suppress(OSError):
                        parent.rmdir()
                        parent.parent.rmdir()

    async def recover(self, directory: Path) -> Shim | ExitStatus:
        """Reconnect to a container's shim, or return its exit status, like Runtime.recover."""
        recovered = await self.default.recover(directory)
        name = ""
        try:
            name = str(json.loads((directory / "run.json").read_bytes())["group"])
        except (OSError, ValueError, KeyError):
            for entry in (directory / "state").glob("*"):
                name = entry.name
        if isinstance(recovered, Shim):
            if not recovered.is_exec:
                recovered.also_clean = lambda: self._delete(directory, name)
        elif name:
            self._delete(directory, name)
        return recovered


def _is_hybrid() -> bool:
    return os.path.ismount(_HYBRID) and os.path.ismount("/sys/fs/cgroup/memory")


def _joined_namespace_paths(spec: ContainerSpec) -> dict[NamespaceKind, str]:
    """Return the /proc paths of this process's descriptors for the namespaces to join."""
    paths: dict[NamespaceKind, str] = {}
    choices: Any = spec.namespaces.items()
    for kind, choice in choices:
        if isinstance(choice, int):
            paths[kind] = f"/proc/{os.getpid()}/fd/{choice}"
    return paths

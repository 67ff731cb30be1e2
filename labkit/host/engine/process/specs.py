"""Building the core's specs, like dockerd's OCI spec: ContainerSpec and an exec's ProcessSpec.

Everything is decided here before the core is called: the process's user, environment, capabilities,
seccomp filter, ordered mounts and namespaces.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import platform
import shutil
import stat
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.dockerapi.ids import short_id
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.host.engine.core.container_table import network_owner_of
from labkit.host.engine.core.log_drivers import log_file, log_limits
from labkit.host.engine.model.container import Container, Definition
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.engine.networks import host_files
from labkit.host.engine.networks.links import with_link_variables
from labkit.host.engine.process.limits import limits_of, pod_cgroup_of
from labkit.host.engine.process.namespaces import NamespaceSelection, with_shared_hostname
from labkit.host.engine.process.users import Identity, is_user_cached, resolve_user
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.isolation.anchor import host_name
from labkit.host.isolation.capabilities import capability_sets
from labkit.host.isolation.defaults import DEVICES, default_environment, default_mounts
from labkit.host.isolation.seccomp.profile import Profile, compile_profile, load_profile
from labkit.host.isolation.single_id import shares_single_id, with_single_id
from labkit.host.isolation.spec import (
    ContainerSpec,
    Device,
    IoSpec,
    Mount,
    NamespaceChoice,
    NamespaceKind,
    ProcessSpec,
    Rlimit,
    RootSpec,
)
from labkit.host.offline.package_index import pypi_redirect

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.model.ports import ProbeLike
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.engine.process.apparmor import AppArmorProfiles
    from labkit.host.engine.process.package_access import PackageAccess
    from labkit.host.engine.process.userns_remap import UserRemapping
    from labkit.host.engine.storage.mounts import Mounts


_SHM, _MQUEUE = "/dev/shm", "/dev/mqueue"  # noqa: S108 - paths inside the container
# The length of the initial user namespace's only mapping (user_namespaces(7)).
_WHOLE_ID_RANGE = 4_294_967_295
# The names with a dot are private directories of LXC, LXD and udev, which Docker skips too.
_EXCLUDED_DEVICES = frozenset(
    {"pts", "shm", "fd", "mqueue", "console", "ptmx", ".lxc", ".lxd-mounts", ".udev"}
)


class ExecRequest:
    """The parsed options of a process to start."""

    def __init__(
        self,
        *,
        args: tuple[str, ...],
        env: tuple[str, ...] = (),
        user: str = "",
        working_dir: str = "",
        tty: bool = False,
        privileged: bool = False,
        console_size: tuple[int, int] | None = None,
    ) -> None:
        self.args = args
        self.env = env
        self.user = user
        self.working_dir = working_dir
        self.tty = tty
        self.privileged = privileged
        self.console_size = console_size


def warm_up() -> None:
    """Precompile the default seccomp filter, so that the first start is not slower."""
    capabilities = capability_sets()
    with contextlib.suppress(LabkitError):
        compile_profile(load_profile(None), capabilities.bounding, platform.machine())


def environment(
    definition: Definition, home: str, extra: Sequence[str] = (), *, tty: bool = False
) -> tuple[str, ...]:
    """Return Docker's default variables, overridden in place by the container's, then `extra`.

    A name without `=` removes the variable. HOME is added last, and only if it is not set.
    """
    config = definition.config
    base = default_environment(hostname=config.hostname, tty=config.tty or tty, home=home)
    variables: dict[str, str] = {}
    for entry in (
        *(default for default in base if not default.startswith("HOME=")),
        *(config.env or ()),
    ):
        _set_variable(variables, entry)
    for entry in extra:
        _set_variable(variables, entry)
    variables.setdefault("HOME", home)
    return tuple(f"{name}={value}" for name, value in variables.items())


def _set_variable(variables: dict[str, str], entry: str) -> None:
    name, separator, value = entry.partition("=")
    if separator:
        variables[name] = value
    else:
        variables.pop(name, None)


def _security_options(definition: Definition) -> tuple[bool, str | None]:
    """Return no_new_privs and the source of the seccomp profile."""
    no_new_privs, profile = False, None
    for option in definition.host.security_opt or ():
        key, _, value = option.replace(":", "=", 1).partition("=")
        if option.startswith("seccomp"):
            value = option[len("seccomp") + 1 :]
            profile = value
        elif key == "no-new-privileges":
            no_new_privs = value.lower() in ("", "1", "t", "true")
    if definition.host.privileged and profile is None:
        profile = "unconfined"
    return no_new_privs, profile


def _writable_cgroups(host: HostConfig) -> bool | None:
    """Return the value of `--security-opt writable-cgroups[=BOOL]`, or None if it is absent."""
    is_writable = None
    for option in host.security_opt or ():
        key, _, value = option.replace(":", "=", 1).partition("=")
        if key == "writable-cgroups":
            is_writable = value.lower() in ("", "1", "t", "true")
    return is_writable


def seccomp_policy(definition: Definition, *, privileged: bool | None = None) -> Profile | None:
    """Return the seccomp profile for the container's processes, or None if unconfined."""
    _, source = _security_options(definition)
    if privileged is None:
        privileged = definition.host.privileged
    return load_profile("unconfined" if privileged and source is None else source)


class SpecBuilder:
    """The builder of the specs for one host's containers and execs."""

    def __init__(
        self,
        containers: ContainerTable,
        mounts: Mounts,
        networks: NetworkTable,
        paths: HostPaths,
        probe: ProbeLike,
        profiles: AppArmorProfiles,
        remapping: UserRemapping,
        packages: PackageAccess | None = None,
    ) -> None:
        self._packages = packages
        self._containers = containers
        self._mounts = mounts
        self._networks = networks
        self._paths = paths
        self._probe = probe
        self._profiles = profiles
        self._remapping = remapping
        self._shares_single_id = shares_single_id(paths.lab)

    def _process_spec(
        self,
        definition: Definition,
        files: RootFiles,
        request: ExecRequest,
        *,
        privileged: bool,
    ) -> ProcessSpec:
        host, config = definition.host, definition.config
        user = resolve_user(files, request.user, host.group_add or ())
        capabilities = capability_sets(
            host.cap_add or (), host.cap_drop or (), privileged=privileged, uid=user.uid
        )
        no_new_privs, _ = _security_options(definition)
        profile = seccomp_policy(definition, privileged=privileged)
        process = ProcessSpec(
            args=request.args,
            env=environment(definition, user.home, request.env, tty=request.tty),
            cwd=request.working_dir or config.working_dir or "/",
            uid=user.uid,
            gid=user.gid,
            groups=_supplementary_groups(user),
            capabilities=capabilities,
            rlimits=tuple(
                Rlimit(limit.name, limit.soft, limit.hard) for limit in host.ulimits or ()
            ),
            no_new_privs=no_new_privs,
            seccomp=compile_profile(profile, capabilities.bounding, platform.machine()),
            apparmor=self._profiles.ensure_loaded(host),
            oom_score_adj=host.oom_score_adj or None,
            tty=request.tty,
            console_size=request.console_size,
        )
        return with_single_id(process) if self._shares_single_id else process

    async def exec_process(
        self,
        container: Container,
        root: RootSpec,
        request: ExecRequest,
        shim_folder: Path,
    ) -> ProcessSpec:
        """Return an exec's ProcessSpec and create its shim's directory.

        The user defaults to the container's.
        """
        definition = with_shared_hostname(self._containers, container.definition)
        definition = with_link_variables(self._containers, self._networks, definition)
        if not request.user:
            request.user = definition.config.user
        privileged = request.privileged or definition.host.privileged

        files = RootFiles(root)

        def build() -> ProcessSpec:
            process = self._process_spec(definition, files, request, privileged=privileged)
            shim_folder.mkdir(mode=0o700)
            return process

        # With no files to read, a thread switch would take longer than the work.
        if is_user_cached(files, request.user, definition.host.group_add or ()):
            process = build()
        else:
            process = await asyncio.to_thread(build)
        if self._packages is None:
            return process
        return await self._packages.add_to_process(process, definition, files)

    def io_spec(self, definition: Definition) -> IoSpec:
        """Return the container's stdin and log file settings."""
        log = definition.host.log_config
        size, files = log_limits(log)
        return IoSpec(
            log_path=log_file(self._paths.container_dir(definition.id), definition.id, log),
            log_max_bytes=size,
            log_max_files=files,
            open_stdin=definition.config.open_stdin,
            stdin_once=definition.config.stdin_once,
        )

    async def container_spec(
        self,
        definition: Definition,
        root: RootSpec,
        namespaces: NamespaceSelection,
        shim_folder: Path,
    ) -> ContainerSpec:
        """Return the complete spec for one start, and create a new directory for its shim.

        All file access happens in one thread call, which is skipped if only the directory is
        needed.
        """
        definition = with_shared_hostname(self._containers, definition)
        definition = with_link_variables(self._containers, self._networks, definition)
        config = definition.config
        files = RootFiles(root)
        request = ExecRequest(
            args=(definition.path, *definition.args),
            user=config.user,
            tty=config.tty,
            console_size=_console_size(definition.host.console_size),
        )
        await self._mounts.prepare_sources(definition.mounts)

        def build() -> ContainerSpec:
            shutil.rmtree(shim_folder, ignore_errors=True)
            shim_folder.mkdir(mode=0o700)
            if definition.host.auto_remove and root.work is not None:
                # On a restart there has been no reboot, so the volatile upper layer is intact.
                shutil.rmtree(root.work / "work" / "incompat", ignore_errors=True)
            process = self._process_spec(
                definition, files, request, privileged=definition.host.privileged
            )
            if config.working_dir and not _is_mounted(definition, config.working_dir):
                files.ensure_directory(config.working_dir)  # root's, as in Docker
            return self._assemble(definition, root, process, namespaces)

        def is_quick() -> bool:
            user_cached = is_user_cached(files, request.user, definition.host.group_add or ())
            return user_cached and not config.working_dir and not shim_folder.exists()

        spec = build() if is_quick() else await asyncio.to_thread(build)
        if self._packages is None:
            return spec
        return await self._packages.add_to_container(spec, definition, files)

    def _assemble(
        self,
        definition: Definition,
        root: RootSpec,
        process: ProcessSpec,
        joined: NamespaceSelection,
    ) -> ContainerSpec:
        host, config = definition.host, definition.config
        namespaces = joined.choices
        own_uts = namespaces["uts"] is NamespaceChoice.NEW
        spec = ContainerSpec(
            id=definition.id,
            process=process,
            root=replace(
                root,
                readonly=root.readonly or host.readonly_rootfs,
                # The layer of a `--rm` container is deleted at its exit, so syncing it would be
                # wasted.
                volatile=host.auto_remove and root.upper is not None,
            ),
            mounts=self._all_mounts(definition, joined),
            devices=DEVICES + _devices_of(host),
            masked_paths=host.masked_paths or (),
            readonly_paths=host.readonly_paths or (),
            hostname=config.hostname if own_uts else "",
            domainname=config.domainname if own_uts else "",
            namespaces=namespaces,
            sysctls={**_default_sysctls(namespaces), **(host.sysctls or {})},
            limits=limits_of(host),
            cgroup_parent=pod_cgroup_of(host),
            init=bool(host.init),
            privileged=host.privileged,
        )
        return self._remapping.apply(host, spec)

    @functools.cached_property
    def _index_settings(self) -> Mount:
        directory = pypi_redirect.write_settings(self._paths.data / "package-index")
        return Mount("bind", pypi_redirect.FOLDER, str(directory), readonly=True, nodev=True)

    def _all_mounts(self, definition: Definition, joined: NamespaceSelection) -> tuple[Mount, ...]:
        user_mounts = self._mounts.core_mounts(definition.mounts)
        targets = {mount.target for mount in user_mounts}
        base = default_mounts(
            privileged=definition.host.privileged,
            shm_bytes=definition.host.shm_size,
            cgroup=self._probe.cgroup != "none",
            private_ipc=joined.choices["ipc"] is NamespaceChoice.NEW,
            writable_cgroups=_writable_cgroups(definition.host),
        )
        files = host_files.file_mounts(
            self._paths.container_dir(network_owner_of(self._containers, definition).id), targets
        )
        ipc_mounts = _ipc_mounts(definition.host.ipc_mode, joined)
        if definition.host.ipc_mode == "none":
            targets.add(_SHM)
        system_mounts = [
            system_mount
            for system_mount in (*base, *ipc_mounts)
            if system_mount.target not in targets
        ]
        # A volume at /etc would hide the host files, so they come after it. The index settings come
        # last, so that a user's mount on /run does not hide them.
        index = (
            [self._index_settings]
            if pypi_redirect.uses_package_index(definition.config.labels)
            else []
        )
        if "/etc" in targets:
            return (*system_mounts, *user_mounts, *files, *index)
        return (*system_mounts, *files, *user_mounts, *index)


def _supplementary_groups(user: Identity) -> tuple[int, ...]:
    """Return the supplementary groups, including the primary group (CVE-2022-36109).

    A member of a group must not be able to drop it to bypass a negative group permission. The
    primary group is not added in a user namespace with a single ID, where the kernel rejects
    setgroups(2).
    """
    return tuple(dict.fromkeys((user.gid, *user.groups))) if _may_set_groups() else user.groups


@functools.cache
def _may_set_groups() -> bool:
    with contextlib.suppress(OSError), open("/proc/self/setgroups") as file:
        return not file.read().startswith("deny")
    return True


def _console_size(size: Sequence[int]) -> tuple[int, int] | None:
    return (size[0], size[1]) if len(size) == 2 and all(size) else None


def _is_mounted(definition: Definition, path: str) -> bool:
    return any(
        path == mount.target or path.startswith(mount.target + "/") for mount in definition.mounts
    )


def _ipc_mounts(mode: str, joined: NamespaceSelection) -> tuple[Mount, ...]:
    """Return the mounts that come with a shared IPC namespace (`--ipc`)."""
    if mode == "host":
        return tuple(Mount("bind", path, path) for path in (_SHM, _MQUEUE) if os.path.isdir(path))
    if joined.shared_memory is None:
        return ()
    queues = Mount("mqueue", _MQUEUE, nosuid=True, nodev=True, noexec=True)
    return queues, Mount("bind", _SHM, _SHM, within=joined.shared_memory)


def _default_sysctls(
    namespaces: Mapping[NamespaceKind, NamespaceChoice | int],
) -> dict[str, str]:
    """Return Docker's default sysctls, which let any container user bind low ports and ping."""
    if namespaces["net"] is not NamespaceChoice.NEW:
        return {}
    sysctls = {"net.ipv4.ip_unprivileged_port_start": "0"}
    if namespaces["user"] is not NamespaceChoice.HOST:
        return sysctls
    # The kernel refuses a range whose ends are not mapped; Docker too omits it in a user namespace.
    if _maps_all_groups():
        sysctls["net.ipv4.ping_group_range"] = "0 2147483647"
    return sysctls


@functools.cache
def _maps_all_groups() -> bool:
    with contextlib.suppress(OSError, ValueError), open("/proc/self/gid_map") as file:
        return int(file.readline().split()[2]) == _WHOLE_ID_RANGE
    return False


def default_hostname(identifier: str, host: HostConfig, node: str) -> str:
    """Return the hostname of a container that was created without `--hostname`."""
    return host_name(node) if "host" in (host.uts_mode, host.network_mode) else short_id(identifier)


def _devices_of(host: HostConfig) -> tuple[Device, ...]:
    """Return the requested devices, plus all others if privileged. Raises InvalidParameter."""
    devices = []
    for device in host.devices or ():
        path = device.path_in_container or device.path_on_host
        if not os.path.exists(device.path_on_host):
            raise InvalidParameter(
                f'error gathering device information while adding custom device "'
                f'{device.path_on_host}": no such file or directory'
            )
        devices.append(Device(path, device.path_on_host, device.permissions or "rwm"))
    if host.privileged:
        present = {device.path for device in (*devices, *DEVICES)}
        devices += [Device(path, path) for path in _machine_devices() if path not in present]
    return tuple(devices)


def _machine_devices(top: str = "/dev") -> list[str]:
    """Return the machine's device nodes, except terminals and those that each container creates."""
    paths: list[str] = []
    for entry in sorted(os.scandir(top), key=lambda item: item.name):
        if entry.name in _EXCLUDED_DEVICES:
            continue
        with contextlib.suppress(OSError):  # it may be unplugged meanwhile
            if entry.is_dir(follow_symlinks=False):
                paths += _machine_devices(entry.path)
            elif not entry.is_symlink():
                mode = entry.stat(follow_symlinks=False).st_mode
                if stat.S_ISCHR(mode) or stat.S_ISBLK(mode):
                    paths.append(entry.path)
    return paths

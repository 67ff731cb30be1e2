"""The steps with which root prepares a machine for one user's rootless lab, and undoes that.

Steps are shell commands, so that what the user reads is exactly what root runs. Each applies to one
user only, and none changes a sysctl. This module runs before labkit's dependencies are installed.
"""

from __future__ import annotations

import platform
import pwd
import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from labkit.base.packages.uml_installation import KERNEL_PACKAGE, SUPPORT_PACKAGES, installed_kernel
from labkit.host.isolation.apparmor import restricts_user_namespaces, userns_profile
from labkit.host.isolation.idmap import granted_ranges
from labkit.host.isolation.shim_file import built_program, installed_userns_path
from labkit.setup.os_packages import missing_packages, read_package_list

_CLONE = Path(__file__).resolve().parents[2]
_RUNTIME_PACKAGES = ("busybox-static", "iproute2", "procps", "slirp4netns", "uidmap")
# The defaults of SUB_UID_MIN and SUB_UID_COUNT in login.defs(5).
_FIRST_ID, _RANGE_SIZE = 100_000, 65_536
_CONTROLLERS = ("cpu", "cpuset", "io", "memory", "pids")


@dataclass(frozen=True, slots=True)
class SetupStep:
    """One change to the machine: its purpose, and the commands that make it."""

    title: str
    commands: tuple[str, ...]
    apt_packages: tuple[str, ...] = ()
    """The packages that the commands try to install; they succeed without them too."""


def shell_script(steps: Sequence[SetupStep]) -> str:
    """Return the steps as a script that stops at the first failure."""
    blocks = ["\n".join((f"# {step.title}", *step.commands)) for step in steps]
    return "\n\n".join(('set -e\numask 022\nPATH="$PATH:/usr/sbin:/sbin"', *blocks)) + "\n"


def free_range(taken: Iterable[tuple[int, int]]) -> int:
    """Return the first ID of the lowest range that overlaps none of the (first, count) pairs."""
    candidate = _FIRST_ID
    for first, count in sorted(taken):
        if first < candidate + _RANGE_SIZE:
            candidate = max(candidate, first + count)
    return candidate


def package_steps(extra: Sequence[str] = (), *, own_kernel: bool = False) -> list[SetupStep]:
    """Return the step that installs the lab's packages and `extra`, if any of them is missing."""
    packages = list(_RUNTIME_PACKAGES)
    is_clone = (_CLONE / "native").is_dir()
    if is_clone:  # a clone also compiles the C core
        packages = read_package_list(Path(__file__).with_name("apt.txt"))
    if own_kernel and platform.machine() == "x86_64":
        packages += SUPPORT_PACKAGES
        # `make lab` unpacks a kernel, also where the machine's archive has none.
        if not is_clone and not installed_kernel():
            packages.append(KERNEL_PACKAGE)
    missing = missing_packages([*packages, *extra])
    if not missing.names:
        return []
    title = f"Install packages: {', '.join(missing.names)}"
    apt_packages = missing.names if missing.manager == "apt-get" else ()
    return [SetupStep(title, missing.commands(unattended=True), apt_packages)]


class MachineSetup:
    """The set-up for one user. `root` is the directory in which the machine's files are read."""

    def __init__(self, user: pwd.struct_passwd, root: Path = Path("/")) -> None:
        self._user, self._root = user, root
        uid = user.pw_uid
        self.drop_in = Path(f"/etc/systemd/system/user@{uid}.service.d/labkit-delegate.conf")
        self._profile = Path(f"/etc/apparmor.d/labkit-userns-{uid}")
        self._program = installed_userns_path(uid)

    def steps(self) -> list[SetupStep]:
        """Return the steps that the machine still needs; none if it is ready."""
        delegation, apparmor = self._delegation_steps(), self._apparmor_steps()
        packages = ["dbus-user-session"] if self._has_systemd_with_v2() else []
        packages += ["acl"] if apparmor else []
        return [*package_steps(packages), *self._range_steps(), *delegation, *apparmor]

    def undo_steps(self) -> list[SetupStep]:
        """Return the steps that remove what `steps` added. Packages stay installed."""
        steps = []
        for kind in ("uid", "gid"):
            record = self._range_record(kind)
            for _, first, count in granted_ranges(self._path(record)):
                ids = f"{first}-{first + count - 1}"
                # Not with usermod, which refuses while the user is logged in.
                owners = f"{re.escape(self._user.pw_name)}|{self._user.pw_uid}"
                expression = shlex.quote(f"/^({owners}):{first}:{count}$/d")
                command = f"sed -E -i {expression} /etc/sub{kind}"
                title = f"Take back the subordinate {kind.upper()}s {ids}"
                steps.append(SetupStep(title, (command, *_remove(record))))
        if self._path(self.drop_in).exists():
            commands = (*_remove(self.drop_in), "systemctl daemon-reload")
            steps.append(SetupStep("Restore systemd's default cgroup delegation", commands))
        if self._path(self._profile).exists() or self._path(self._program).exists():
            unload = f"apparmor_parser --remove {self._profile} || true"
            commands = (unload, f"rm -f {self._profile}", *_remove(self._program))
            steps.append(SetupStep("Remove the AppArmor profile and its program", commands))
        return steps

    def _path(self, path: Path | str) -> Path:
        return self._root / str(path).lstrip("/")

    def _read(self, path: Path | str) -> str:
        try:
            return self._path(path).read_text(encoding="utf-8", errors="replace")
        except OSError:
            return ""

    def _range_record(self, kind: str) -> Path:
        """Return the file that records a range added by labkit, in the format of subuid(5)."""
        return Path(f"/etc/labkit/sub{kind}-{self._user.pw_uid}")

    def _is_local_user(self) -> bool:
        """Return whether usermod can change the user; it cannot change one from LDAP."""
        return f"\n{self._user.pw_name}:" in "\n" + self._read("/etc/passwd")

    def _range_steps(self) -> list[SetupStep]:
        name, uid = self._user.pw_name, self._user.pw_uid
        granted = {kind: granted_ranges(self._path(f"/etc/sub{kind}")) for kind in ("uid", "gid")}
        taken = [(first, count) for ranges in granted.values() for _, first, count in ranges]
        accounts = (self._read("/etc/passwd") + "\n" + self._read("/etc/group")).splitlines()
        numbers = [number for line in accounts for number in line.split(":")[2:3]]
        taken += [(int(number), 1) for number in numbers if number.isdecimal()]
        first = free_range([*taken, (uid, 1), (self._user.pw_gid, 1)])
        ids, line = f"{first}-{first + _RANGE_SIZE - 1}", f"{uid}:{first}:{_RANGE_SIZE}"
        steps = []
        for kind, ranges in granted.items():
            if any(owner in (name, str(uid)) for owner, _, _ in ranges):
                continue
            file = f"/etc/sub{kind}"
            # usermod refuses to create the file.
            grant = f"touch {file} && usermod --add-sub{kind}s {ids} {shlex.quote(name)}"
            if not self._is_local_user():
                # The sed command adds a final newline if the file lacks one.
                grant = f"touch {file} && sed -i '$a\\' {file} && echo {line} >> {file}"
            commands = (*grant.split(" && "), *_write(self._range_record(kind), f"{line}\n"))
            title = f"Give {name} subordinate {kind.upper()}s, so that containers can change user"
            steps.append(SetupStep(title, commands))
        return steps

    def _has_systemd_with_v2(self) -> bool:
        markers = ("/run/systemd/system", "/sys/fs/cgroup/cgroup.controllers")
        return all(self._path(marker).exists() for marker in markers)

    def _delegation_steps(self) -> list[SetupStep]:
        if not self._has_systemd_with_v2() or self._path(self.drop_in).exists():
            return []
        uid = self._user.pw_uid
        manager = f"/sys/fs/cgroup/user.slice/user-{uid}.slice/user@{uid}.service"
        available = set(self._read("/sys/fs/cgroup/cgroup.controllers").split())
        delegated = set(self._read(f"{manager}/cgroup.controllers").split())
        if available.intersection(_CONTROLLERS) <= delegated:
            return []
        text = f"[Service]\nDelegate={' '.join(_CONTROLLERS)}\n"
        title = f"Let {self._user.pw_name} limit the CPU, memory and I/O of their own processes"
        return [SetupStep(title, (*_write(self.drop_in, text), "systemctl daemon-reload"))]

    def _apparmor_steps(self) -> list[SetupStep]:
        if not restricts_user_namespaces(self._root):
            return []
        if self._path(self._profile).exists() and self._path(self._program).exists():
            return []
        uid, source, program = self._user.pw_uid, _CLONE / "native/userns.c", self._program
        built = built_program("labkit-userns")
        if built is not None:
            create = f"install -m 0700 {shlex.quote(str(built))} {program}"
        else:
            create = f"(umask 077; gcc -static -Os -o {program} {shlex.quote(str(source))})"
        commands = (
            f"mkdir -p {program.parent}",
            create,
            f"setfacl -m u:{uid}:rx {program}",
            *_write(self._profile, userns_profile(self._profile.name, program)),
            # A profile that does not load must not look like a finished step.
            f"apparmor_parser --replace {self._profile} || {{ rm {self._profile}; exit 1; }}",
        )
        name = self._user.pw_name
        title = f"Allow one program, which only {name} can run, to create user namespaces"
        return [SetupStep(title, commands)]


def _write(path: Path, text: str) -> tuple[str, ...]:
    return f"mkdir -p {path.parent}", f"cat > {path} <<'END'\n{text}END"


def _remove(path: Path) -> tuple[str, ...]:
    return f"rm -f {path}", f"rmdir --ignore-fail-on-non-empty {path.parent}"

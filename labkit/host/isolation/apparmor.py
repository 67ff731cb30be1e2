"""AppArmor support: access rules by path and operation that also apply to root (apparmor(7)).

A process gets its profile at its next exec, after the name is written to /proc (native/identity.c).
Only the machine's root can load profiles. A rootful lab loads its own, similar to Docker's
`docker-default`, and unloads it on shutdown.
"""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from labkit.base.errors import Unavailable

_POLICY = Path("/sys/kernel/security/apparmor")

# Like Docker's default profile, this denies mounts and writes to the machine-wide parts of /proc
# and /sys, in addition to capabilities and masked paths. The syntax is in apparmor.d(5).
_RULES = """
profile {name} flags=(attach_disconnected,mediate_deleted) {{
  network,
  capability,
  file,
  umount,

  signal (receive) peer=unconfined,
  signal (send, receive) peer={name},
  ptrace (trace, read, tracedby, readby) peer={name},

  deny mount,

  deny /proc/* w,
  deny /proc/{{acpi,asound,bus,driver,fs,irq,scsi,tty}}/** w,
  deny /proc/sys/{{abi,crypto,debug,dev,user,vm}}/** w,
  deny /proc/sys/fs/[^m]** w,
  deny /proc/sys/kernel/{{[^ms]**,mod**,sy**}} w,
  deny /proc/{{sysrq-trigger,kcore,kmem,mem}} rwklx,

  deny /sys/[^f]*/** wklx,
  deny /sys/f[^s]*/** wklx,
  deny /sys/fs/[^c]*/** wklx,
  deny /sys/firmware/** rwklx,
  deny /sys/kernel/security/** rwklx,
}}
"""


def is_enabled() -> bool:
    """Return whether the kernel enforces AppArmor profiles."""
    try:
        enabled = Path("/sys/module/apparmor/parameters/enabled").read_text().strip()
    except OSError:
        return False
    return enabled == "Y" and os.access(_POLICY / "profiles", os.R_OK)


def can_load_profiles() -> bool:
    """Return whether AppArmor is enabled and this process may load profiles.

    The check opens the kernel's profile list, which requires permission to change it. access(2) is
    not enough, because it also succeeds for root of a user namespace.
    """
    try:
        with open(_POLICY / "profiles", "rb"):
            return is_enabled()
    except OSError:
        return False


def loaded_profiles() -> frozenset[str]:
    """Return the names of the loaded profiles, without their modes."""
    try:
        lines = (_POLICY / "profiles").read_text().splitlines()
    except OSError:
        return frozenset()
    # Each line is "NAME (MODE)".
    return frozenset(line.rpartition(" (")[0] for line in lines)


def parser() -> str | None:
    """Return the path of apparmor_parser (Debian package apparmor), or None."""
    import shutil

    return shutil.which("apparmor_parser", path=f"{os.getenv('PATH', '')}:/usr/sbin:/sbin")


def default_profile(name: str) -> str:
    """Load the lab's default profile as `name` unless it is already loaded. This call blocks.

    Returns the name, or "" if apparmor_parser, which compiles the rules, is not installed. Raises
    Unavailable if the kernel rejects the profile.
    """
    if name in loaded_profiles():
        return name
    import subprocess

    program = parser()
    if program is None:
        return ""
    process = subprocess.run(
        [program, "--skip-cache", "--replace"],
        input=_RULES.format(name=name),
        capture_output=True,
        text=True,
        check=False,
        timeout=30,
    )
    if process.returncode != 0:
        raise Unavailable(
            f"AppArmor enabled on system but the {name} profile could not be loaded: "
            f"{process.stderr.strip()}",
            hint="use --security-opt apparmor=unconfined to run a container without a profile",
        )
    return name


def remove_profile(name: str) -> None:
    """Unload a profile, if it is loaded."""
    if name in loaded_profiles():
        with contextlib.suppress(OSError):
            (_POLICY / ".remove").write_text(name)


def restricts_user_namespaces(root: Path = Path("/")) -> bool:
    """Return whether only programs with a profile may use user namespaces, as on Ubuntu 24.04."""
    try:
        setting = root / "proc/sys/kernel/apparmor_restrict_unprivileged_userns"
        return setting.read_text(encoding="ascii").strip() == "1"
    except OSError:
        return False


def userns_profile(name: str, program: Path) -> str:
    """Return a profile that lets `program` create user namespaces and changes nothing else."""
    return f"abi <abi/4.0>,\nprofile {name} {program} flags=(unconfined) {{\n  userns,\n}}\n"

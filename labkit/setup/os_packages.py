"""The operating system's packages: which of a list are missing, and the commands that install them.

Lists use Debian's names. This module runs on the system's Python, before any environment exists.
"""

from __future__ import annotations

import platform
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

# Each manager's installation command, its flag against prompts, and a query that succeeds if a
# package is installed.
_MANAGERS = {
    "dnf": ("dnf install", "-y", ["rpm", "-q", "--whatprovides"]),
    "pacman": ("pacman -S --needed", "--noconfirm", ["pacman", "-T"]),
    "zypper": ("zypper install", "-y", ["rpm", "-q", "--whatprovides"]),
}
# Debian's names that differ elsewhere, in the order of _MANAGERS. Empty: there is no such package.
_RENAMED = {
    "busybox-static": ("busybox", "busybox", "busybox-static"),
    "dbus-user-session": ("dbus", "dbus", "dbus-1"),
    "fonts-dejavu-core": ("dejavu-sans-fonts", "ttf-dejavu", "dejavu-fonts"),
    "iproute2": ("iproute", "iproute2", "iproute2"),
    "libc6-dev": ("glibc-devel glibc-static", "glibc", "glibc-devel glibc-devel-static"),
    "linux-source": ("", "", ""),
    "procps": ("procps-ng", "procps-ng", "procps"),
    "python3-dev": ("python3-devel", "python", "python3-devel"),
    "python3-venv": ("python3", "python", "python3"),
    "qemu-system-x86": ("qemu-system-x86", "qemu-system-x86", "qemu-x86"),
    "tshark": ("wireshark-cli", "wireshark-cli", "wireshark"),
    "uidmap": ("shadow-utils", "shadow", "shadow"),
    "user-mode-linux": ("", "", ""),
    "xz-utils": ("xz", "xz", "xz"),
}


@dataclass(frozen=True, slots=True)
class MissingPackages:
    """The missing packages of a list, by this distribution's names.

    `unavailable` has the Debian names without a known equivalent: all of them if `manager` is "".
    """

    manager: str
    names: tuple[str, ...]
    unavailable: tuple[str, ...] = ()

    def commands(self, *, unattended: bool = False) -> tuple[str, ...]:
        """Return the shell commands with which root installs the packages.

        apt installs nothing if it lacks one package, so it then gets each by itself. Its commands
        succeed in any case: ask `missing_packages` for the result.
        """
        if not self.names:
            return ()
        names = " ".join(self.names)
        if self.manager == "apt-get":
            install = "apt-get install -y -qq --no-install-recommends"
            return (
                "apt-get update -qq || true",
                "export DEBIAN_FRONTEND=noninteractive",
                f'packages="{names}"',
                f"{install} $packages ||",
                f'    for name in $packages; do {install} "$name" || true; done',
            )
        install, no_prompts, _ = _MANAGERS[self.manager]
        return (f"{install} {no_prompts} {names}" if unattended else f"{install} {names}",)

    def one_line(self) -> str:
        """Return a command line for an administrator, or "" if there is nothing to install."""
        if self.names and self.manager == "apt-get":
            return f"apt-get update && apt-get install -y {' '.join(self.names)}"
        return "".join(self.commands())


def read_package_list(path: Path) -> list[str]:
    """Return the packages of a list, without those marked "x86_64 only" on other machines."""
    lines = path.read_text(encoding="utf-8").splitlines()
    if platform.machine() != "x86_64":
        lines = [line for line in lines if "# x86_64 only" not in line]
    return [name for line in lines if (name := line.partition("#")[0].strip())]


def missing_packages(packages: Sequence[str]) -> MissingPackages:
    """Return which of Debian's `packages` this machine lacks."""
    # Other distributions package dpkg too, but do not register it in its own database.
    if shutil.which("dpkg-query") and _is_installed_by_dpkg("dpkg"):
        missing = (name for name in dict.fromkeys(packages) if not _is_installed_by_dpkg(name))
        return MissingPackages("apt-get", tuple(missing))
    manager = next((name for name in _MANAGERS if shutil.which(name)), None)
    if manager is None:
        return MissingPackages("", (), tuple(packages))
    query, column = _MANAGERS[manager][2], list(_MANAGERS).index(manager)
    names = {name: _RENAMED[name][column] if name in _RENAMED else name for name in packages}
    missing = (
        name
        for name in dict.fromkeys(" ".join(names.values()).split())
        if subprocess.run([*query, name], capture_output=True, check=False).returncode
    )
    return MissingPackages(manager, tuple(missing), tuple(n for n in packages if not names[n]))


def _is_installed_by_dpkg(package: str) -> bool:
    argv = ["dpkg-query", "-W", "-f=${Status}", package]
    process = subprocess.run(argv, capture_output=True, text=True, check=False)
    return process.stdout.endswith(" ok installed")

"""The debian and ubuntu stand-ins: the host's GNU userland and the libraries that it needs."""

from __future__ import annotations

import contextlib
import os
import platform
from collections.abc import Container, Sequence
from dataclasses import replace
from importlib.resources import files
from pathlib import Path

from labkit.base.errors import Unsupported
from labkit.host.offline.host_files.dpkg import (
    BASE_PACKAGES,
    add_records,
    base_records,
    installed_closure,
    record,
)
from labkit.host.offline.host_files.elf import library_closure
from labkit.host.offline.host_files.programs import (
    PackageSource,
    add_programs,
    find_program,
    os_name,
    package_programs,
)
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.accounts import DEBIAN, add_accounts
from labkit.host.offline.standins.busybox import TOOLS, find_busybox, merge_usr
from labkit.host.offline.standins.common import PATH, StandIn, add_skeleton, os_release
from labkit.host.offline.standins.debian_config import (
    add_apt_settings,
    add_debian_accounts,
    add_pam_settings,
    add_postinst_files,
)
from labkit.host.offline.standins.index_settings import add_index_settings

_TERMINALS = ("l/linux", "s/screen", "v/vt100", "x/xterm", "x/xterm-256color", "x/xterm-color")
_PAM = """# Root may be anybody; others say their password.
auth sufficient pam_rootok.so
auth required pam_unix.so
account required pam_unix.so
password required pam_unix.so yescrypt
session required pam_unix.so
"""
_PAM_MODULES = ("pam_rootok.so", "pam_unix.so")
_ONLY_IN_BUSYBOX = (
    "free hexdump ip killall less nslookup pgrep ping pkill ps ss sysctl top uptime vi wget"
)
_GONE_IN_13 = (
    r"(/usr)?/s?bin/(addpart|cpgr|cppw|ctrlaltdel|delpart|dpkg-fsys-usrunmess|faillog|fincore"
    r"|groupmems|hwclock|last|lastb|lastlog|lsfd|lsirq|md5sum.textutils|mesg|resizepart|utmpdump"
    r"|(fsck|mkfs)\.(bfs|cramfs|minix))\Z"
)
"""Programs of Debian 12's base packages that the official image no longer has."""
_ZONES = Path("/usr/share/zoneinfo")
# 100 is apt's exit status for an error.
_APT = """#!/bin/sh
# Part of labkit's stand-in image.
echo "E: this stand-in was made on a machine without apt; it cannot install packages" >&2
echo "E: with a network, docker pull fetches the real image" >&2
exit 100
"""


def _add_adduser(root: RootBuilder) -> None:
    text = files("labkit.host.offline.standins").joinpath("files", "debian-accounts.sh").read_text()
    root.text("usr/sbin/adduser", text, 0o755)
    for name in ("addgroup", "delgroup", "deluser"):
        root.symlink(f"usr/sbin/{name}", "adduser")


def _add_accounts_tools(root: RootBuilder) -> None:
    """Add the PAM files that `su` and `passwd` need."""
    root.folder("etc/skel")
    modules = [path for directory in ("/lib", "/usr/lib") for name in _PAM_MODULES
               for path in sorted(Path(directory).glob(f"*-linux-*/security/{name}"))]  # fmt: skip
    if modules:
        add_programs(root, modules)
        root.text("etc/pam.d/other", _PAM)


def _add_time_zones(root: RootBuilder) -> None:
    """Add the host's time zones, without the `posix` and `right` copies."""
    top = os.path.realpath(_ZONES)
    for directory, subdirectories, names in os.walk(_ZONES):
        subdirectories[:] = sorted(
            name for name in subdirectories if name not in ("posix", "right")
        )
        for name in sorted(names):
            path = Path(directory, name)
            real = Path(os.path.realpath(path))
            if real.is_relative_to(top):
                root.copy(real, str(path))
            else:  # `localtime` points to the host's setting, which may not exist
                root.symlink(str(path), os.readlink(path))


def _has_dpkg() -> bool:
    return record("apt") is not None and record("base-passwd") is not None


def add_installed(root: RootBuilder, names: Sequence[str], below: Container[str] = ()) -> None:
    """Add the packages among `names` that the host has to the Debian base, or a layer above it.

    `below` has the paths of the lower layers. A script takes the place of a missing adduser.
    """
    if _has_dpkg():
        merge_usr(root)
        base = base_records()
        present = {package.name for package in base}
        add_records(root, installed_closure(names, without=present), base, below)
    if "adduser" in names and "usr/sbin/adduser" not in root:
        _add_adduser(root)


def _add_packages(root: RootBuilder) -> list[PackageSource]:
    """Add complete packages with their dpkg records, so that apt can build on them."""
    records = base_records()
    add_debian_accounts(root)
    add_records(root, records, left_out=_GONE_IN_13)
    add_pam_settings(root)
    add_apt_settings(root)
    return [package.source for package in records if package.name in BASE_PACKAGES]


def _add_tools(root: RootBuilder) -> list[PackageSource]:
    """Add individual programs and their libraries, on a host without dpkg."""
    programs, sources = package_programs(BASE_PACKAGES)
    if not programs:
        names = ["bash", "dash", "sh", *sorted(set(TOOLS) - set(_ONLY_IN_BUSYBOX.split()))]
        programs = [path for name in names if (path := find_program(name)) is not None]
        sources = [PackageSource(os_name(), "")]
    add_accounts(root, DEBIAN)
    add_programs(root, programs)
    awk = find_program("mawk") or find_program("gawk")
    if awk is not None:
        add_programs(root, [awk])
        root.symlink("usr/bin/awk", Path(os.path.realpath(awk)).name)
    for name in _TERMINALS:
        for directory in ("/lib/terminfo", "/usr/share/terminfo", "/usr/lib/terminfo"):
            path = Path(directory, name)
            if path.is_file():
                root.copy(Path(os.path.realpath(path)), f"usr/share/terminfo/{name}")
                break
    _add_accounts_tools(root)
    _add_time_zones(root)
    for name in ("apt", "apt-get"):
        root.text(f"usr/bin/{name}", _APT, 0o755)
    return sources


def _build(release: dict[str, str], release_files: dict[str, str]) -> StandIn:
    if find_program("bash") is None:
        raise Unsupported(
            f"cannot build the {release['ID']} stand-in: this machine has no bash",
            hint="install bash, or use busybox",
        )
    root = RootBuilder()
    merge_usr(root)
    add_skeleton(root)
    add_postinst_files(root)
    add_index_settings(root)
    if _has_dpkg():
        sources = _add_packages(root)
        summary = f"{len(sources)} packages of {os_name()} and what they need"
    else:
        sources = _add_tools(root)
        summary = f"programs of {os_name()} with their libraries"
    root.symlink("usr/bin/sh", "dash" if "usr/bin/dash" in root else "bash")
    fields = {**release, "VARIANT": f"stand-in made of {summary}", "VARIANT_ID": "labkit-stand-in"}
    for name in ("etc/os-release", "usr/lib/os-release"):
        root.text(name, os_release(fields))
    for name, text in release_files.items():
        root.text(name, text)
    root.text("etc/host.conf", "multi on\n")
    root.text("root/.bashrc", "PS1='${debian_chroot:+($debian_chroot)}\\u@\\h:\\w\\$ '\n")
    root.text("root/.profile", 'if [ -n "$BASH" ] && [ -f ~/.bashrc ]; then . ~/.bashrc; fi\n')
    defaults = {"Env": [PATH], "Cmd": ["/bin/bash"]}
    return StandIn(root, sources, summary, defaults, ('CMD ["/bin/bash"]',))


def _debian_release() -> tuple[str, str]:
    """Return the version and codename of the host's Debian release; 12 on any other system."""
    with contextlib.suppress(OSError, KeyError):
        host = platform.freedesktop_os_release()
        if host["ID"] == "debian":
            return host["VERSION_ID"], host["VERSION_CODENAME"]
    return "12", "bookworm"


def build_debian(variant: str = "") -> StandIn:
    """Build the debian stand-in. Raises Unsupported if the host has no bash.

    `variant` names a release before 13, whose image had adduser, and up to stretch also ping.
    """
    version, codename = _debian_release()
    stand_in = _build(
        {
            "PRETTY_NAME": f"Debian GNU/Linux {version} (labkit stand-in)",
            "NAME": "Debian GNU/Linux",
            "VERSION_ID": version,
            "VERSION": f"{version} ({codename})",
            "VERSION_CODENAME": codename,
            "ID": "debian",
        },
        {
            "etc/debian_version": f"{version}.0\n",
            "etc/issue": "labkit's stand-in for Debian \\n \\l\n",
        },
    )
    if variant:
        add_installed(stand_in.root, ["adduser"])
    ping = find_program("ping") or find_busybox()
    if ping is None or variant not in ("wheezy", "jessie", "stretch"):
        return stand_in
    root = RootBuilder()
    root.copy(Path(os.path.realpath(ping)), "usr/bin/ping", 0o755)
    for library in library_closure([ping])[0]:
        path = f"{os.path.realpath(library.parent)}/{library.name}"
        if path not in stand_in.root:
            root.copy(Path(os.path.realpath(library)), path, 0o755)
    return replace(stand_in, root=root, base=stand_in, summary=f"{stand_in.summary}, and ping")


def build_ubuntu(variant: str = "") -> StandIn:
    """Build the ubuntu stand-in. Raises Unsupported if the host has no bash.

    `variant` names a release up to 22.04, whose image had adduser.
    """
    stand_in = _build(
        {
            "PRETTY_NAME": "Ubuntu 24.04 LTS (labkit stand-in)",
            "NAME": "Ubuntu",
            "VERSION_ID": "24.04",
            "VERSION": "24.04 LTS (Noble Numbat)",
            "VERSION_CODENAME": "noble",
            "ID": "ubuntu",
            "ID_LIKE": "debian",
            "UBUNTU_CODENAME": "noble",
        },
        {
            "etc/debian_version": "trixie/sid\n",
            "etc/lsb-release": "DISTRIB_ID=Ubuntu\nDISTRIB_RELEASE=24.04\n"
            'DISTRIB_CODENAME=noble\nDISTRIB_DESCRIPTION="Ubuntu 24.04 LTS (labkit stand-in)"\n',
        },
    )
    add_installed(stand_in.root, ["adduser", "procps"] if variant else ["procps"])
    return stand_in

"""The alpine stand-in: a busybox userland with Alpine's layout and labkit's own `apk`."""

from __future__ import annotations

import os
import platform
import struct
from importlib.resources import files
from pathlib import Path

from labkit.host.offline.host_files.elf import library_closure
from labkit.host.offline.host_files.programs import find_program, package_of
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.accounts import ALPINE, ALPINE_TO_3_10, add_accounts
from labkit.host.offline.standins.busybox import (
    add_busybox,
    add_missing,
    applets,
    build_busybox,
    find_busybox,
)
from labkit.host.offline.standins.common import PATH, StandIn, add_skeleton, os_release
from labkit.host.offline.standins.index_settings import add_index_settings

_VERSION = "3.20.0"
_SBIN_NAMES = (
    "adjtimex arp blkid blockdev brctl depmod fdisk findfs fsck fstrim getty halt hwclock ifconfig "
    "ifdown ifup init insmod ip ipcalc klogd loadkmap logread losetup lsmod mdev mkdosfs mke2fs "
    "mkswap modinfo modprobe nameif nologin pivot_root poweroff reboot rmmod route run-init "
    "setconsole slattach start-stop-daemon sulogin swapoff swapon switch_root sysctl syslogd "
    "tunctl udhcpc vconfig watchdog"
)
_SBIN = frozenset(_SBIN_NAMES.split())


_DIRECTORIES = (
    "etc/apk lib/apk/db media/cdrom media/floppy media/usb usr/local/lib usr/local/share "
    "var/cache/apk var/empty var/lib/misc var/local var/mail var/opt"
)
_CAP_NET_RAW = struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)
"""The file capability CAP_NET_RAW, permitted and effective (capabilities(7), version 2)."""


def build_alpine(variant: str = "") -> StandIn:
    """Build the alpine stand-in, with the accounts of 3.10 if `variant` is set.

    Raises Unsupported if the host has no shell.
    """
    path = find_busybox()
    names: list[str] = []
    if path is not None:
        try:
            names = applets(path.read_bytes())
        except ValueError:
            path = None
    stand_in = build_busybox() if path is None else _from_busybox(path, names)
    root = stand_in.root
    if path is None:
        add_skeleton(root)
    if variant:
        add_accounts(root, ALPINE_TO_3_10)
    root.text("etc/alpine-release", _VERSION + "\n")
    root.text(
        "etc/os-release",
        os_release(
            {
                "NAME": "Alpine Linux",
                "ID": "alpine",
                "VERSION_ID": _VERSION,
                "PRETTY_NAME": f"Alpine Linux v{_VERSION[:4]} (labkit stand-in)",
                "VARIANT": f"stand-in made of {stand_in.summary}",
                "VARIANT_ID": "labkit-stand-in",
            }
        ),
    )
    root.text("etc/issue", "Welcome to labkit's stand-in for Alpine Linux\n")
    add_index_settings(root)
    scripts = files("labkit.host.offline.standins") / "files"
    root.text("sbin/apk", (scripts / "apk.sh").read_text(), 0o755)
    root.text("etc/profile", (scripts / "alpine-profile.sh").read_text())
    root.folder("etc/profile.d")
    stand_in.defaults = {"Env": [PATH], "Cmd": ["/bin/sh"], "WorkingDir": "/"}
    stand_in.steps = ('CMD ["/bin/sh"]',)
    return stand_in


def _from_busybox(path: Path, names: list[str]) -> StandIn:
    root = RootBuilder()
    add_skeleton(root)
    add_accounts(root, ALPINE)
    # Alpine's ping works for every user, but Debian's busybox needs a raw socket. So ping is a
    # separate copy with that capability, and the shell's built-in ping is hidden.
    program = f"/{add_busybox(root, path, names, {'ping': 'pinG'})}"
    if "ping" in names:
        root.copy(path, "bin/ping", 0o755, xattrs={"security.capability": _CAP_NET_RAW})
    # Alpine has a symbolic link for each command, with system commands in /sbin.
    for name in names:
        root.symlink(f"{'sbin' if name in _SBIN else 'bin'}/{name}", program)
    root.symlink("usr/bin/env", program)
    root.symlink("var/spool/mail", "/var/mail")
    add_missing(root, names, "usr/sbin")
    for directory in _DIRECTORIES.split():
        root.folder(directory)
    libraries, _ = library_closure([path])
    for library in libraries:
        root.copy(Path(os.path.realpath(library)), str(library), 0o755)
    _add_c_library(root)
    source = package_of(path, ("busybox-static", "busybox", "busybox-initramfs"))
    return StandIn(root, [source], f"busybox of {source}, {len(names)} commands")


def _add_c_library(root: RootBuilder) -> None:
    """Add a C library whose loader has only musl's name.

    So a program that `apk add gcc` compiles runs on plain alpine, and one from Debian does not.
    """
    shell = find_program("bash")
    for library in library_closure([shell])[0] if shell is not None else ():
        if library.name.startswith("ld-"):
            loader = f"lib/ld-musl-{platform.machine()}.so.1"
            root.copy(Path(os.path.realpath(library)), loader, 0o755)
        elif library.name == "libc.so.6":
            for path in filter(Path.exists, (library, library.with_name("libm.so.6"))):
                if str(path) not in root:
                    root.copy(Path(os.path.realpath(path)), str(path), 0o755)

"""The busybox stand-in, from the host's busybox or else from its shell and tools."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from importlib.resources import files
from pathlib import Path
from types import MappingProxyType

from labkit.base.errors import Unsupported
from labkit.base.packages.unpacked_packages import UNPACKED
from labkit.host.offline.host_files.elf import library_closure, read_program
from labkit.host.offline.host_files.programs import (
    PackageSource,
    add_programs,
    find_program,
    os_name,
    package_of,
)
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.accounts import BUSYBOX, add_accounts
from labkit.host.offline.standins.common import NSSWITCH, StandIn

_BUSYBOX_PATHS = ("/bin/busybox", "/usr/bin/busybox", "/usr/lib/initramfs-tools/bin/busybox")
_PACKAGES = ("busybox-static", "busybox", "busybox-initramfs")

_TOOL_NAMES = (
    "[ awk base64 basename cat chgrp chmod chown chroot clear cmp cp cut date dd df diff dirname "
    "dmesg du echo egrep env expr false fgrep find fold free getopt grep groups gunzip gzip head "
    "hexdump hostname id ip kill killall less link ln logger ls md5sum mkdir mkfifo mknod mktemp "
    "more mount mv nice nl nohup nproc nsenter nslookup od paste pgrep pidof ping pivot_root pkill "
    "printenv printf ps pwd readlink realpath renice rev rm rmdir sed seq setsid sha1sum sha256sum "
    "sha512sum shuf sleep sort split ss stat stty su sync sysctl tac tail tar taskset tee test "
    "timeout top touch tr true truncate tty umount uname uniq unlink unshare uptime vi wc wget "
    "which who whoami xargs yes zcat"
)
TOOLS = tuple(_TOOL_NAMES.split())


def find_busybox() -> Path | None:
    """Return the path of the host's busybox, preferring a static one, or None."""
    locations = [*_BUSYBOX_PATHS, *(f"{UNPACKED}{location}" for location in _BUSYBOX_PATHS)]
    candidates = [Path(location) for location in locations if Path(location).is_file()]
    static = [path for path in candidates if (program := read_program(path)) and not program.needed]
    return (static or candidates or [None])[0]  # type: ignore[list-item]


def applets(binary: bytes) -> list[str]:
    """Return the applets of a busybox binary. Raises ValueError if it has no applet table."""
    start, end = _find_applet_table(binary)
    return [name.decode() for name in binary[start:end].split(b"\0")[:-1]]


def _find_applet_table(binary: bytes) -> tuple[int, int]:
    """Return the offsets of the sorted, NUL-terminated applet names in a busybox binary.

    Raises ValueError if there is no table in the format that busybox has used since 1.00.
    """
    # The table starts with `[` and `[[`, or with an early name in a build that lacks those.
    for match in re.finditer(rb"\0\[\0\[\[\0|\0(?:acpid|addgroup|adduser|arch|ash)\0", binary):
        names = re.match(
            rb"(?:[][a-z0-9._-]{1,30}\0)+", binary[match.start() + 1 : match.start() + 8192]
        )
        if names is None:
            continue
        entries = names[0].split(b"\0")[:-1]
        # Other strings in the binary can match too; only the table is this long and has these two.
        if len(entries) > 20 and b"sh" in entries and b"ls" in entries:
            start = match.start() + 1
            return start, start + len(names[0])
    raise ValueError("no table of applets")


# Each new name has the old one's length, so that no offset in the binary moves.
_RENAMED = {"busybox": "busyboX", "nc": "nd", "wget": "wgeT"}
_SCRIPTS = {
    "accounts.sh": ("addgroup", "adduser", "delgroup", "deluser"),
    "applets.sh": ("install", "mountpoint", "nice", "nohup", "pgrep", "pkill", "printenv"),
}


def _rename_applets(binary: bytes, names: Mapping[str, str]) -> bytes:
    """Return a busybox binary in which some applets are renamed."""
    start, end = _find_applet_table(binary)
    table = b"\0" + binary[start:end]
    for name, new_name in names.items():
        table = table.replace(b"\0%s\0" % name.encode(), b"\0%s\0" % new_name.encode())
    return binary[:start] + table[1:] + binary[end:]


def _script(name: str) -> str:
    return files("labkit.host.offline.standins").joinpath("files", name).read_text()


def add_busybox(
    root: RootBuilder,
    path: Path,
    names: Sequence[str],
    hidden: Mapping[str, str] = MappingProxyType({}),
) -> str:
    """Add busybox, and return the path that the applet links must point to.

    That is `bin/sh`, a copy without the built-in wget and nc (`files/wget.sh` and `files/nc.sh`
    explain why). The shell prefers its own applets to PATH, so those names must be hidden from it,
    and so must `busybox`, through which it would reach them. The renamed table stays sorted.
    `hidden` maps further applets to their new names. `bin/busybox` is unmodified, because people
    copy it into other images.
    """
    root.copy(path, "bin/busybox", 0o755)
    if "wget" not in names and "nc" not in names:
        return "bin/busybox"
    root.data("bin/sh", _rename_applets(path.read_bytes(), {**_RENAMED, **hidden}), 0o755)
    for name in ("nc", "wget"):
        if name in names:
            root.text(f"bin/{name}", _script(f"{name}.sh"), 0o755)
    root.text("usr/local/bin/busybox", _script("busybox.sh"), 0o755)
    return "bin/sh"


def add_missing(root: RootBuilder, names: Sequence[str], folder: str) -> None:
    """Add scripts for applets that the official images have but the host's busybox lacks."""
    for script, commands in _SCRIPTS.items():
        missing = [name for name in commands if name not in names]
        if not missing:
            continue
        root.text(f"{folder}/{missing[0]}", _script(script), 0o755)
        for name in missing[1:]:
            root.hard_link(f"{folder}/{name}", f"{folder}/{missing[0]}")


def merge_usr(root: RootBuilder) -> None:
    """Add the symlinks of a merged /usr, without which the dynamic loader is not found."""
    for name in ("bin", "sbin", "lib", "lib64"):
        root.folder(f"usr/{name}")
        root.symlink(name, f"usr/{name}")


def build_busybox(variant: str = "") -> StandIn:
    """Build the busybox stand-in, with the nslookup of 1.28 if `variant` is set.

    Raises Unsupported if the host has neither busybox nor a shell.
    """
    root = RootBuilder()
    path = find_busybox()
    if path is not None:
        try:
            return _from_busybox(root, path, has_old_nslookup=bool(variant))
        except ValueError:
            root = RootBuilder()
    return _from_tools(root)


def _add_official_layout(root: RootBuilder) -> None:
    """Add the directories of the official image, which has no /proc, /mnt, /run or /etc/shells.

    A stand-in with more files would allow commands that fail on the real image.
    """
    for path in ("dev", "etc", "home", "usr/bin", "usr/sbin", "var/spool/mail", "var/www"):
        root.folder(path)
    root.folder("root", 0o700)
    root.folder("tmp", 0o1777)
    root.text("etc/nsswitch.conf", NSSWITCH)


def _from_busybox(root: RootBuilder, path: Path, *, has_old_nslookup: bool) -> StandIn:
    names = applets(path.read_bytes())
    _add_official_layout(root)
    add_accounts(root, BUSYBOX)
    hidden = {"nslookup": "nslookuP"} if has_old_nslookup and "nslookup" in names else {}
    if hidden:
        root.text("bin/nslookup", _script("nslookup.sh"), 0o755)
    program = add_busybox(root, path, names, hidden)
    # The official image has one binary, with a hard link for each command.
    for name in names:
        root.hard_link(f"bin/{name}", program)  # existing files are kept
    root.symlink("usr/bin/env", "/bin/env")
    add_missing(root, names, "bin")
    libraries, _ = library_closure([path])
    for library in libraries:
        root.copy(Path(os.path.realpath(library)), str(library), 0o755)
    source = package_of(path, _PACKAGES)
    return StandIn(
        root,
        [source],
        f"busybox of {source}, {len(names)} commands",
        {
            "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
            "Cmd": ["sh"],
        },
        ('CMD ["sh"]',),
    )


def _from_tools(root: RootBuilder) -> StandIn:
    shell = find_program("dash") or find_program("bash") or find_program("sh")
    if shell is None:
        raise Unsupported(
            "cannot build the busybox stand-in: this machine has no busybox and no shell to copy",
            hint="install busybox-static",
        )
    merge_usr(root)
    _add_official_layout(root)
    add_accounts(root, BUSYBOX)
    programs = [path for name in TOOLS if (path := find_program(name)) is not None]
    add_programs(root, [shell, *programs])
    root.symlink("usr/bin/sh", shell.name)
    if "usr/bin/ps" in root:
        root.text("usr/local/bin/ps", _script("ps.sh"), 0o755)
    return StandIn(
        root,
        [PackageSource(os_name(), "")],
        f"no busybox here: the shell and {len(programs)} tools of {os_name()}",
        {
            "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
            "Cmd": ["sh"],
        },
        ('CMD ["sh"]',),
    )

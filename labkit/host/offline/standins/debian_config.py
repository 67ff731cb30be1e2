"""The files that Debian's installer and postinst scripts create, which no package contains."""

from __future__ import annotations

import re
from pathlib import Path

from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.package_index import INDEX
from labkit.host.offline.standins.accounts import DEBIAN, Account, add_accounts

_MASTERS = Path("/usr/share/base-passwd")
_DEFAULTS = Path("/usr/share/base-files")
# The IDs of these groups, which base-passwd fixes on every Debian system.
_MAIL, _UTMP = 8, 43
_DIRECTORIES = (
    "etc/opt media var/opt usr/local/etc usr/local/games usr/local/include usr/local/lib "
    "usr/local/sbin usr/local/share/man usr/local/src "
    # update-alternatives creates links here even when the manuals are omitted.
    + " ".join(f"usr/share/man/man{section}" for section in range(1, 9))
)
_LINKS = {
    "etc/dpkg/origins/default": "debian",
    "etc/localtime": "/usr/share/zoneinfo/Etc/UTC",
    "etc/mtab": "/proc/mounts",
    "usr/local/man": "share/man",
    "var/lock": "/run/lock",
    "var/spool/mail": "../mail",
}
_PAM = {
    "auth": "auth required pam_unix.so nullok",
    "account": "account required pam_unix.so",
    "password": "password required pam_unix.so obscure yescrypt",
    "session": "session required pam_unix.so",
    "session-noninteractive": "session required pam_unix.so",
}
_SOURCES = f"""# The lab's own package index: what its machine's apt would install, or what it kept.
# Trusted: the index is on the same machine, whose own apt checks the archives' signatures before
# anything is handed out. Another source of yours can stand beside it.
Types: deb
URIs: http://{INDEX}/apt
Suites: lab
Components: main
Trusted: yes
"""
_APT = """// As in the official images: layers are not to carry what apt can make or fetch again.
APT::Keep-Downloaded-Packages "false";
Dir::Cache::pkgcache "";
Dir::Cache::srcpkgcache "";
Acquire::GzipIndexes "true";
Acquire::Languages "none";
Apt::AutoRemove::SuggestsImportant "false";
// The index may have to ask the archive first.
Acquire::http::Timeout "300";
Acquire::http::Proxy::%s "DIRECT";
// A lab without root has one user id; apt could not become another.
APT::Sandbox::User "root";
"""
_DPKG = """# As in the official images: nothing is served by waiting for the disk after every file.
force-unsafe-io
# As in the official slim images.
path-exclude /usr/share/doc/*
path-exclude /usr/share/info/*
path-exclude /usr/share/lintian/*
path-exclude /usr/share/locale/*
path-exclude /usr/share/man/*
path-include /usr/share/doc/*/copyright
"""
_NO_SERVICES = """#!/bin/sh
# As in the official images: installing a package starts no service (invoke-rc.d(8)).
exit 101
"""


def add_apt_settings(root: RootBuilder) -> None:
    """Configure apt to use the lab's index, and apt and dpkg for running in a container."""
    root.text("etc/apt/sources.list.d/debian.sources", _SOURCES)
    root.text("etc/apt/apt.conf.d/90labkit", _APT % INDEX.partition(":")[0])
    root.text("etc/dpkg/dpkg.cfg.d/labkit", _DPKG)
    root.text("usr/sbin/policy-rc.d", _NO_SERVICES, 0o755)


def add_postinst_files(root: RootBuilder) -> None:
    """Add the files that the base packages' postinst scripts create."""
    for path in _DIRECTORIES.split():
        root.folder(path)
    root.folder("run/lock", 0o1777)
    root.folder("var/mail", 0o2775, gid=_MAIL)
    for path, target in _LINKS.items():
        root.symlink(path, target)
    for name in ("profile", "motd"):
        if (_DEFAULTS / name).is_file():
            root.copy(_DEFAULTS / name, f"etc/{name}")
    for name in ("environment", "subgid", "subuid"):
        root.text(f"etc/{name}", "")
    root.text("etc/security/opasswd", "", 0o600)
    root.text("etc/timezone", "Etc/UTC\n")
    for name, mode in (("btmp", 0o660), ("faillog", 0o644), ("lastlog", 0o664), ("wtmp", 0o664)):
        root.text(f"var/log/{name}", "", mode, gid=_UTMP)


def add_pam_settings(root: RootBuilder) -> None:
    """Add the /etc/pam.d/common-* files, as pam-auth-update(8) would create them."""
    for kind, line in _PAM.items():
        root.text(f"etc/pam.d/common-{kind}", f"{line}\n")


def add_debian_accounts(root: RootBuilder, extra: tuple[Account, ...] = ()) -> None:
    """Add Debian's standard users and groups, from base-passwd or else from a built-in table."""
    try:
        accounts = (_MASTERS / "passwd.master").read_text()
        groups = (_MASTERS / "group.master").read_text()
    except OSError:
        add_accounts(root, DEBIAN, extra)
        return
    for name, number, home, shell in extra:
        accounts += f"{name}:*:{number}:{number}:{name}:{home}:{shell or '/bin/bash'}\n"
        groups += f"{name}:*:{number}:\n"
    shadow = "".join(
        f"{line.partition(':')[0]}:*:19000:0:99999:7:::\n" for line in accounts.splitlines()
    )
    root.text("etc/passwd", re.sub(r"^([^:]+):\*:", r"\1:x:", accounts, flags=re.MULTILINE))
    root.text("etc/group", re.sub(r"^([^:]+):\*:", r"\1:x:", groups, flags=re.MULTILINE))
    match = re.search(r"^shadow:\*:(\d+):", groups, re.MULTILINE)
    root.text("etc/shadow", shadow, 0o640, gid=int(match[1]) if match else 0)

"""The `StandIn` type and the files that all stand-ins share."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.host.isolation.shim_file import built_program
from labkit.host.offline.host_files.elf import read_program
from labkit.host.offline.host_files.programs import PackageSource
from labkit.host.offline.host_files.rootfs import RootBuilder

NSSWITCH = "passwd: files\ngroup: files\nshadow: files\nhosts: files dns\n"
PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(slots=True)
class StandIn:
    """A stand-in image: a root file system and its container configuration."""

    root: RootBuilder
    sources: list[PackageSource]
    summary: str
    """A one-line description of its contents, shown when it is pulled."""
    defaults: dict[str, Any] = field(default_factory=dict)
    steps: tuple[str, ...] = ()
    """Instructions after the ADD, for `docker history`."""
    base: StandIn | None = None
    """The stand-in that provides the layers below this one's."""
    lacks: str = ""
    """Programs of the official image that were unavailable; `why` gives the reason."""
    why: str = ""

    @property
    def description(self) -> str:
        """The summary, followed by any missing programs."""
        return f"{self.summary}, without {self.lacks} ({self.why})" if self.lacks else self.summary

    def chain(self) -> list[StandIn]:
        """Return this stand-in and its bases, lowest first."""
        return [*(self.base.chain() if self.base is not None else ()), self]


def add_skeleton(root: RootBuilder) -> None:
    """Add the standard directories, and an nsswitch.conf that looks in files first."""
    for path in (
        "dev",
        "etc",
        "home",
        "mnt",
        "opt",
        "proc",
        "run",
        "srv",
        "sys",
        "usr/bin",
        "var/log",
    ):
        root.folder(path)
    for path in ("usr/local/bin", "usr/sbin", "var/cache", "var/lib", "var/spool", "var/www"):
        root.folder(path)
    root.folder("root", 0o700)
    root.folder("tmp", 0o1777)
    root.folder("var/tmp", 0o1777)
    root.symlink("var/run", "/run")
    root.text("etc/nsswitch.conf", NSSWITCH)
    root.text("etc/shells", "/bin/sh\n")


def find_native_program(name: str) -> Path | None:
    """Return a static program built with labkit, or None if the native parts are not built."""
    path = built_program(name)
    program = None if path is None else read_program(path)
    if path is not None and program is not None and not program.needed and not program.interpreter:
        return Path(os.path.realpath(path))
    return None


def os_release(fields: dict[str, str]) -> str:
    """Format fields as an os-release(5) file."""
    return "".join(f'{key}="{value}"\n' for key, value in fields.items())

"""Repacking of the host's installed Debian packages as .deb files.

This does for apt what wheels.py does for pip: an offline lab can install what its host has. The
file is an ar archive of two tar files (deb(5)), uncompressed because it never leaves the host.
Manuals and locally modified configuration files are omitted.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO

from labkit.host.image.tar.writer import TarWriter
from labkit.host.offline.host_files.dpkg import DpkgRecord, add_files, control_files
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.package_index.deb_file import without_fields


def pack_deb(one: DpkgRecord, target: Path) -> None:
    """Write an installed package to `target` as a .deb file. Raises OSError."""
    files, control = RootBuilder(), RootBuilder()
    text = add_files(files, one)
    conffiles = re.findall(r"^ (/\S+) [0-9a-f]{32}$", text, re.MULTILINE)
    for kind, data, mode in control_files(one):
        if kind not in ("conffiles", "list", "md5sums"):
            control.data(kind, data, mode)
    if conffiles:
        control.text("conffiles", "".join(f"{path}\n" for path in conffiles))
    control.text("control", without_fields(text, "Status|Conffiles|Config-Version"))
    with open(target, "xb") as out:
        out.write(b"!<arch>\n")
        _write_member(out, "debian-binary", lambda write: write(b"2.0\n"))
        _write_member(out, "control.tar", lambda write: control.write(TarWriter(write)))
        _write_member(out, "data.tar", lambda write: files.write(TarWriter(write)))


def _write_member(
    out: BinaryIO, name: str, fill: Callable[[Callable[[bytes], object]], object]
) -> None:
    """Write one ar member. Its header contains its size, so the header is written last."""
    start = out.tell()
    out.write(bytes(60))
    fill(out.write)
    end = out.tell()
    size = end - start - 60
    out.seek(start)
    # ar's header: name, time, owner, group, octal mode and size. Members are padded to an even
    # length.
    out.write(f"{name:<16}{0:<12}{0:<6}{0:<6}{100644:<8}{size:<10}`\n".encode())
    out.seek(end)
    out.write(b"\n" * (size % 2))

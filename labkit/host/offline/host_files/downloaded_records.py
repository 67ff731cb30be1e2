"""Adding of packages that apt downloaded to a stand-in, with their dpkg records.

Their maintainer scripts are not run; the caller must create whatever those would.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Sequence

from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.dpkg import requirements
from labkit.host.offline.host_files.programs import usr_merged_path
from labkit.host.offline.host_files.rootfs import RootBuilder

_DOCUMENTS = re.compile(r"/usr/share/(doc|man|locale|lintian|info|bug|bash-completion)/")


def _paragraph(package: DebianPackage) -> str:
    try:
        return (package.control / "control").read_text(errors="replace").strip()
    except OSError:
        return ""  # downloaded by a version that did not save control files


def dependency_names(packages: Sequence[DebianPackage]) -> list[str]:
    """Return the sorted names of these packages' dependencies."""
    names = [
        name
        for package in packages
        for line in re.findall(r"^(?:Pre-)?Depends: *(.*)$", _paragraph(package), re.MULTILINE)
        for alternatives in requirements(line)
        for name in alternatives
    ]
    return sorted(set(names))


def add_fetched(root: RootBuilder, packages: Sequence[DebianPackage]) -> None:
    """Add the packages' files, and their records to the dpkg database in `root`.

    Records are added only if all packages have one, because dpkg requires the dependencies of an
    installed package to be installed too.
    """
    for package in packages:
        for path, host_path in package.files():
            if _DOCUMENTS.match(path):
                continue
            if host_path.is_symlink():
                root.symlink(usr_merged_path(path), str(host_path.readlink()))
            else:
                root.copy(host_path, usr_merged_path(path))
    if not packages or not all(map(_paragraph, packages)):
        return
    status = "var/lib/dpkg/status"
    root.text(
        status,
        root.read(status).decode() + "".join(f"{_status(package)}\n\n" for package in packages),
    )
    for package in packages:
        listed = "".join(f"{path}\n" for path, _ in package.files())
        stem = _stem(package)
        root.text(f"var/lib/dpkg/info/{stem}.list", f"/.\n{listed}")
        for file in sorted(package.control.iterdir()):
            if file.name != "control":
                mode = 0o755 if file.stat().st_mode & 0o100 else 0o644
                root.data(f"var/lib/dpkg/info/{stem}.{file.name}", file.read_bytes(), mode)


def _stem(package: DebianPackage) -> str:
    """Return the prefix of a package's files in dpkg's info directory."""
    text = _paragraph(package)
    architecture = re.search(r"^Architecture: *(\S+)", text, re.MULTILINE)
    if architecture and re.search(r"^Multi-Arch: *same", text, re.MULTILINE):
        return f"{package.name}:{architecture[1]}"
    return package.name


def _status(package: DebianPackage) -> str:
    entries = "".join(f" {path} {digest}\n" for path, digest in _conffile_digests(package))
    conffiles = f"\nConffiles:\n{entries.rstrip()}" if entries else ""
    return re.sub(
        r"^(Package: .*)$", r"\1\nStatus: install ok installed", _paragraph(package), count=1,
        flags=re.MULTILINE,
    ) + conffiles  # fmt: skip


def _conffile_digests(package: DebianPackage) -> Iterator[tuple[str, str]]:
    try:
        paths = (package.control / "conffiles").read_text().split()
    except OSError:
        return
    for path in paths:
        file = package.root / path.strip("/")
        if path.startswith("/") and file.is_file():
            # dpkg records conffiles by MD5, to notice local changes.
            yield path, hashlib.md5(file.read_bytes(), usedforsecurity=False).hexdigest()

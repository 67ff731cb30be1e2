"""The buildpack-deps stand-in: compilers, headers and download tools on Debian's base.

The full language images are based on it; the `slim` ones are not. Packages installed on the host
are copied with their dpkg records, so that apt can build on them, and apt fetches the rest.
Anything unavailable is listed in the image's label and in the pull output.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from labkit.base.errors import Unsupported
from labkit.host.offline.host_files.apt_packages import DebianPackage, obtain_packages
from labkit.host.offline.host_files.downloaded_records import add_fetched, dependency_names
from labkit.host.offline.host_files.dpkg import add_records, base_records, installed_closure
from labkit.host.offline.host_files.programs import PackageSource, installed_version
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.busybox import merge_usr
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.debian import build_debian

_TOOLS = ("gcc", "g++", "make", "git", "wget", "curl")
"""Tools that Dockerfiles call by name. `_OTHERS` is what they and C extensions need."""
_OTHERS = (
    "adduser", "bzip2", "ca-certificates", "file", "libbz2-dev", "libc6-dev", "libffi-dev",
    "libjpeg-dev", "liblzma-dev", "libpng-dev", "libpq-dev", "libreadline-dev", "libsqlite3-dev",
    "libssl-dev", "openssh-client", "patch", "pkg-config", "procps", "unzip", "xz-utils",
    "zlib1g-dev",
)  # fmt: skip
_LEFT_OUT = r".*/(gprofng|lto1|lto-dump|[^/]*-lto-dump(-\d+)?)(/|\Z)|.*\.pod\Z"
"""Omitted files, mainly gcc's link-time optimiser: a tenth of the size, for one option."""
_CERTIFICATES = "usr/share/ca-certificates/mozilla/"
_BUNDLE = "etc/ssl/certs/ca-certificates.crt"


def build_buildpack() -> StandIn:
    """Build the buildpack-deps stand-in. Missing packages are recorded, never raised."""
    base = build_debian()
    names = (*_TOOLS, *_OTHERS)
    installed = [name for name in names if installed_version(name) is not None]
    fetched: list[DebianPackage] = []
    lacks, reason = "", ""
    if len(installed) < len(names):
        try:
            fetched = [
                package
                for package in obtain_packages("buildpack-deps", names)
                if package.root != Path("/")
            ]
        except Unsupported as error:
            lacks = " ".join(name for name in _TOOLS if name not in installed)
            reason = error.message.rpartition(": ")[2]
    if not installed and not fetched:
        return replace(base, lacks=lacks, why=reason)
    root = _with_records(base.root, installed, fetched)
    sources = [
        PackageSource(name, installed_version(name) or "") for name in _TOOLS if name in installed
    ]
    sources += [package.source for package in fetched if package.name in _TOOLS]
    return StandIn(
        root,
        sources,
        f"compilers and headers: {', '.join(str(source) for source in sources) or 'none'}",
        base.defaults,
        (),
        base,
        lacks=lacks,
        why=reason,
    )


def build_gcc() -> StandIn:
    """Build the gcc stand-in. Raises Unsupported if no compiler is available."""
    stand_in = build_buildpack()
    if "gcc" in stand_in.lacks.split():
        raise Unsupported(
            f"cannot build the gcc stand-in: {stand_in.why}",
            hint="apt-get install g++ on this machine, or labkit images load-bundle FILE",
        )
    stand_in.defaults = {"Env": [PATH], "Cmd": ["bash"]}
    stand_in.steps = ('CMD ["bash"]',)
    return stand_in


def _with_records(
    base_root: RootBuilder, installed: Sequence[str], fetched: Sequence[DebianPackage]
) -> RootBuilder:
    root = RootBuilder()
    merge_usr(root)
    base = base_records()
    names = {record.name for record in base}
    extra = [
        record
        for record in installed_closure([*installed, *dependency_names(fetched)])
        if record.name not in names
    ]
    add_records(root, extra, base, base_root.paths(), _LEFT_OUT)
    add_fetched(root, fetched)
    for name, program in (("cc", "gcc"), ("c++", "g++")):
        if f"usr/bin/{program}" in root:
            root.symlink(f"usr/bin/{name}", program)  # unless update-alternatives has made it
    add_certificates(root)
    return root


def add_certificates(root: RootBuilder) -> None:
    """Add the CA bundle as update-ca-certificates(8) would, without the host's local CAs."""
    certificates = sorted(path for path in root.paths() if path.startswith(_CERTIFICATES))
    if certificates:
        root.data(_BUNDLE, b"".join(root.read(path).rstrip() + b"\n" for path in certificates))
        root.symlink("usr/lib/ssl/certs", "/etc/ssl/certs")
        root.symlink("usr/lib/ssl/cert.pem", f"/{_BUNDLE}")

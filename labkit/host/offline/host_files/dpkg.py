"""Copying of the host's installed Debian packages into a stand-in, with their dpkg records.

For dpkg to work in the image, its database must be true: every package marked as installed is
present, with all its dependencies (deb-control(5), "Depends"). Files are copied from their
installed locations. The host's own settings are not: a modified configuration file is omitted from
both the image and the record.
"""

from __future__ import annotations

import hashlib
import os
import re
import stat
from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path

from labkit.host.image.platforms import architecture
from labkit.host.offline.host_files.programs import (
    PackageSource,
    diversions,
    diverted,
    has_its_files,
    usr_merged_path,
)
from labkit.host.offline.host_files.rootfs import RootBuilder

_DPKG = Path("/var/lib/dpkg")
_LEFT_OUT = re.compile(
    r"/usr/share/(doc|man|locale|lintian|info|bug|doc-base|bash-completion|menu|gdb)(/|\Z)"
    # 8 MB of rarely used character sets.
    r"|/usr/lib/[^/]+/gconv(/|\Z)"
)
_SCRIPTS = ("config", "postinst", "postrm", "preinst", "prerm")
_TABLES = ("conffiles", "list", "md5sums", "shlibs", "symbols", "templates", "triggers")
_CONTROL = {**dict.fromkeys(_SCRIPTS, 0o755), **dict.fromkeys(_TABLES, 0o644)}
_M = re.MULTILINE
_STATIC_ID_LIMIT = 100
"""User and group ids below this are the same on every Debian system (Debian Policy, 9.2.2)."""


@dataclass(frozen=True, slots=True)
class DpkgRecord:
    """An installed package: its paragraph in dpkg's status file."""

    name: str
    text: str

    def field(self, name: str) -> str:
        """Return the first line of a field, or "" if it is absent."""
        match = re.search(rf"^{name}: *(.*)$", self.text, re.MULTILINE)
        return match[1] if match else ""

    @property
    def source(self) -> PackageSource:
        return PackageSource(self.name, self.field("Version"))

    @property
    def stem(self) -> str:
        """The prefix of its files in dpkg's info directory: `libc6:amd64` for multi-arch."""
        qualified = f"{self.name}:{self.field('Architecture')}"
        return qualified if f"{qualified}.list" in _info() else self.name

    def paths(self) -> list[str]:
        """Return the package's files and directories, as dpkg lists them."""
        return (_DPKG / f"info/{self.stem}.list").read_text(errors="replace").splitlines()


# The unused argument is the cache key: the result is read again when dpkg's files change.
@lru_cache(maxsize=1)
def _records(_changed_ns: int) -> tuple[dict[str, DpkgRecord], dict[str, str]]:
    """Return the installed packages by name, and the provider of each virtual package."""
    records: dict[str, DpkgRecord] = {}
    provided: dict[str, str] = {}
    for text in (_DPKG / "status").read_text(errors="replace").split("\n\n"):
        if not has_its_files(text):
            continue
        name = re.search(r"^Package: (\S+)", text, re.MULTILINE)
        if name is None:
            continue
        records.setdefault(name[1], DpkgRecord(name[1], text.strip()))
        for alternatives in requirements(records[name[1]].field("Provides")):
            provided.setdefault(alternatives[0], name[1])
    return records, provided


@lru_cache(maxsize=1)
def _info_at(_changed_ns: int) -> frozenset[str]:
    return frozenset(os.listdir(_DPKG / "info"))


def _info() -> frozenset[str]:
    """Return the file names in dpkg's info directory."""
    return _info_at(os.stat(_DPKG / "info").st_mtime_ns)


def _installed() -> tuple[dict[str, DpkgRecord], dict[str, str]]:
    try:
        return _records((_DPKG / "status").stat().st_mtime_ns)
    except OSError:
        return {}, {}


def debian_architecture() -> str:
    """Return the host's architecture as Debian names it."""
    dpkg = record("dpkg")
    host_architecture = architecture()
    return (
        dpkg.field("Architecture")
        if dpkg
        else {"arm": "armhf", "386": "i386"}.get(host_architecture, host_architecture)
    )


def record(name: str) -> DpkgRecord | None:
    """Return the record of a package that is installed on the host, or None."""
    return _installed()[0].get(name)


def requirements(relation: str) -> Iterator[list[str]]:
    """Yield the alternatives of each requirement in a field, without versions or architectures."""
    for requirement in relation.split(","):
        names = [
            re.split(r"[\s:(\[]", alternative.strip())[0] for alternative in requirement.split("|")
        ]
        if names[0]:
            yield names


def required() -> list[str]:
    """Return the installed packages that are Essential or required (Debian Policy, 2.5)."""
    return [
        package.name
        for package in _installed()[0].values()
        if package.field("Essential") == "yes" or package.field("Priority") == "required"
    ]


def installed_closure(names: Iterable[str], without: Container[str] = ()) -> list[DpkgRecord]:
    """Return the installed packages among `names` and their dependencies, sorted by name.

    Packages in `without`, and those that only they depend on, are skipped.
    """
    records, provided = _installed()
    pending = list(names)
    closure: dict[str, DpkgRecord] = {}
    while pending:
        name = pending.pop()
        if name in closure or name in without or name not in records:
            continue
        closure[name] = package = records[name]
        for alternatives in (
            *requirements(package.field("Pre-Depends")),
            *requirements(package.field("Depends")),
        ):
            candidates = [name for name in alternatives if name in records]
            candidates += [provided[name] for name in alternatives if name in provided]
            pending += candidates[:1]
    return [closure[name] for name in sorted(closure)]


def control_files(one: DpkgRecord) -> Iterator[tuple[str, bytes, int]]:
    """Yield (kind, content, mode) for each of a package's files in dpkg's info directory."""
    stem, info_files = one.stem, _info()
    for kind, mode in _CONTROL.items():
        if f"{stem}.{kind}" in info_files:
            yield kind, (_DPKG / f"info/{stem}.{kind}").read_bytes(), mode


def add_files(
    root: RootBuilder, one: DpkgRecord, left_out: str = r"\Z", beside: Container[str] = ()
) -> str:
    """Add a package's files, and return its paragraph with only the conffiles that were added.

    A diverted file stays diverted only if the diverting package is in `beside`, and so in the
    image.
    """
    inodes: dict[tuple[int, int], str] = {}
    changed, text = _modified_conffiles(one)
    excluded, diverted_paths = re.compile(left_out), diversions()
    for path in one.paths():
        if path not in changed and not _LEFT_OUT.match(path) and not excluded.match(path):
            host_path, diverter = diverted(path, one.name) if path in diverted_paths else (path, "")
            _add(root, host_path, host_path if diverter in beside else path, inodes)
    return text


def add_records(
    root: RootBuilder,
    records: Iterable[DpkgRecord],
    base: Sequence[DpkgRecord] = (),
    below: Container[str] = (),
    left_out: str = r"\Z",
) -> None:
    """Add the files of `records`, and a dpkg database that covers them and `base`.

    `base` is in a lower layer, whose paths are `below`. `left_out` is a regular expression of paths
    to omit.
    """
    records = list(records)
    paragraphs = [_modified_conffiles(package)[1] for package in base]
    all_names = {package.name for package in (*base, *records)}
    for package in records:
        paragraphs.append(add_files(root, package, left_out, all_names))
        for kind, data, mode in control_files(package):
            content = _without_paths(data, left_out) if kind in ("list", "md5sums") else data
            root.data(f"var/lib/dpkg/info/{package.stem}.{kind}", content, mode)
    # Format 1 tells dpkg that the names in `info` may have an architecture, as in `libc6:amd64`.
    root.text("var/lib/dpkg/info/format", "1\n")
    root.text("var/lib/dpkg/status", "".join(f"{text}\n\n" for text in paragraphs))
    root.text("var/lib/dpkg/available", "")
    root.text("var/lib/dpkg/statoverride", "")
    root.folder("var/lib/dpkg/updates")
    root.text("var/lib/dpkg/diversions", _diversions(all_names))
    _add_triggers(root, (*base, *records))
    for state in sorted((_DPKG / "alternatives").glob("*")):
        _add_alternative(root, state, below)


def _without_paths(table: bytes, left_out: str) -> bytes:
    """Return a package's list of files, or of their checksums, without the matching paths."""
    excluded, lines = re.compile(left_out), []
    for line in table.splitlines(keepends=True):
        path = os.fsdecode(line).rstrip("\n").split("  ", 1)[-1].removeprefix("/")
        if not excluded.match(f"/{path}"):
            lines.append(line)
    return b"".join(lines)


def _add(root: RootBuilder, host_path: str, path: str, inodes: dict[tuple[int, int], str]) -> None:
    """Add one path of a package from its location on the host."""
    try:
        file_stat = os.lstat(host_path)
    except OSError:
        return  # removed or diverted on the host
    gid = file_stat.st_gid if file_stat.st_gid < _STATIC_ID_LIMIT else 0
    if stat.S_ISLNK(file_stat.st_mode):
        # A package's /lib may be a symlink on the host, and is one in the stand-in.
        if path not in root:
            root.symlink(path, os.readlink(host_path))
    elif stat.S_ISDIR(file_stat.st_mode):
        if path.strip("/") and path not in root:
            root.folder(path, file_stat.st_mode & 0o7777, gid=gid)
    elif stat.S_ISREG(file_stat.st_mode):
        first = inodes.setdefault((file_stat.st_dev, file_stat.st_ino), path)
        if first != path:
            root.hard_link(path, first)
        else:
            root.copy(host_path, path, gid=gid, found=file_stat)


def _modified_conffiles(package: DpkgRecord) -> tuple[set[str], str]:
    """Return a package's locally modified conffiles, and its paragraph without them."""
    changed = set()
    text = re.sub(r"^Status: .*$", "Status: install ok installed", package.text, flags=_M)
    for line, path, digest in re.findall(r"^( (/\S+) ([0-9a-f]{32})(?: .*)?\n?)", text, _M):
        try:
            data = Path(path).read_bytes()
        except OSError:
            data = b""
        if hashlib.md5(data, usedforsecurity=False).hexdigest() != digest:
            changed.add(path)
            text = text.replace(line, "")
    return changed, re.sub(r"^Conffiles:\n(?! )", "", f"{text.strip()}\n", flags=_M).strip()


def _diversions(names: set[str]) -> str:
    """Return the diversions that these packages made, three lines each: from, to, package."""
    try:
        lines = (_DPKG / "diversions").read_text().splitlines()
    except OSError:
        return ""
    entries = [
        lines[index : index + 3]
        for index in range(0, len(lines) - 2, 3)
        if lines[index + 2] in names
    ]
    return "".join(f"{line}\n" for entry in entries for line in entry)


def _add_triggers(root: RootBuilder, records: Iterable[DpkgRecord]) -> None:
    """Add the trigger interests (deb-triggers(5)): one file for all paths, and one for
    each name.
    """
    interests: dict[str, str] = {"File": "", "Unincorp": ""}
    for package in records:
        try:
            text = (_DPKG / f"info/{package.stem}.triggers").read_text()
        except OSError:
            continue
        for suffix, trigger in re.findall(
            r"^interest(-noawait|-await)?\s+(\S+)", text, re.MULTILINE
        ):
            subscriber = package.stem + ("/noawait" if suffix == "-noawait" else "")
            file, line = (
                ("File", f"{trigger} {subscriber}\n")
                if trigger[0] == "/"
                else (trigger, f"{subscriber}\n")
            )
            interests[file] = interests.get(file, "") + line
    for name, text in interests.items():
        root.text(f"var/lib/dpkg/triggers/{name}", text)


def _add_alternative(root: RootBuilder, path: Path, below: Container[str]) -> None:
    """Add an update-alternatives(1) group, limited to the programs that are in the image.

    The state file has `auto` or `manual`, the main link, and the name and link of each slave (such
    as a manual page). After an empty line, each program has its path, priority and slave files.
    """

    def exists(path: str) -> bool:
        return path in root or usr_merged_path(path).strip("/") in below

    head, _, rest = path.read_text().partition("\n\n")
    _, link, *followers = head.splitlines()
    size = 2 + len(followers) // 2
    lines = rest.split("\n")
    choices = [lines[index : index + size] for index in range(0, len(lines) - size + 1, size)]
    present = [choice for choice in choices if choice[0] and exists(choice[0])]
    if not present:
        return
    best = max(present, key=lambda choice: int(choice[1]))
    links = [(path.name, link, best[0])]
    links += zip(followers[::2], followers[1::2], best[2:], strict=True)
    for name, link_path, target in links:
        if target and exists(target):
            root.symlink(link_path, f"/etc/alternatives/{name}")
            root.symlink(f"etc/alternatives/{name}", target)
    text = "\n".join(
        ["auto", *(link, *followers), "", *(line for choice in present for line in choice), "", ""]
    )
    root.text(f"var/lib/dpkg/alternatives/{path.name}", text)


BASE_PACKAGES = (
    "bash",
    "bsdutils",
    "coreutils",
    "dash",
    "debianutils",
    "diffutils",
    "findutils",
    "grep",
    "gzip",
    "hostname",
    "libc-bin",
    "login",
    "mawk",
    "mount",
    "ncurses-bin",
    "passwd",
    "sed",
    "sysvinit-utils",
    "tar",
    "tzdata",
    "util-linux",
)
_DROPPED_IN_13 = ("adduser", "e2fsprogs", "sensible-utils")


def base_records() -> list[DpkgRecord]:
    """Return the host's packages that the official image of Debian 13 has."""
    records = []
    for package in installed_closure((*required(), *BASE_PACKAGES, "apt"), _DROPPED_IN_13):
        # This is what apt depends on since Debian 13.
        text = package.text.replace("\nDepends: adduser, ", "\nDepends: base-passwd | adduser, ")
        records.append(replace(package, text=text))
    return records

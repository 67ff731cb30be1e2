"""Downloads from the machine's package archive and from Debian 12's, which need no root.

apt does the work and verifies the signatures. It follows the machine's configuration, such as a
proxy, but keeps its lists in a temporary directory, so nothing on the machine changes.
"""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.variables import ENVIRONMENT

MIRROR_ENV = "LABKIT_DEBIAN_MIRROR"
_DEBIAN_SOURCES = Path(__file__).with_name("debian-12.sources")
_DEBIAN_MIRRORS = ("http://deb.debian.org/debian", "http://archive.debian.org/debian")
"""A release moves to the second server when its support ends."""
_WITHOUT_HOOKS = "".join(
    f"#clear APT::Update::{hook};\n"
    for hook in ("Pre-Invoke", "Post-Invoke", "Post-Invoke-Success")
)
"""The machine's hooks would update its own caches from these lists."""
_UPDATE_OPTIONS = ("-oAcquire::Retries=1", "-oAcquire::http::Timeout=20")
"""A firewall that drops packets must not hold up the installation for minutes."""


class Archive:
    """The archives that the machine's apt is configured for. Methods raise SystemFailure."""

    name = "this machine's archive"

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._downloaded: set[Path] = set()

    def update(self) -> list[str]:
        """Fetch the lists of binary packages once, and return the options that select them."""
        return self._binary_options

    def candidate(self, package: str) -> str:
        """Return apt's record of the version that it would download."""
        options = [*self._binary_options, "-oDir::State::status=/dev/null"]
        with contextlib.suppress(SystemFailure):
            policy = run_tool("apt-cache", *options, "policy", f"^{re.escape(package)}$")
            if version := re.search(r"Candidate: (\d\S*)", policy):
                return run_tool("apt-cache", *options, "show", f"{package}={version[1]}")
        raise SystemFailure(f"it has no package {package}")

    def download(self, package: str) -> Path:
        """Download a package without its dependencies, and return its file."""
        options = [*self._binary_options, "-oDir::State::status=/dev/null"]
        run_tool("apt-get", *options, "download", package, cwd=self._directory)
        return next(self._directory.glob(f"{package}_*.deb"))

    def download_with_dependencies(self, package: str) -> set[Path]:
        """Download a package and what the machine lacks for it, and return the new files."""
        flags = ("--yes", "--download-only", "--no-install-recommends")
        run_tool("apt-get", *self._binary_options, "install", *flags, package)
        files = set(self._directory.glob("binary/archives/*.deb")) - self._downloaded
        self._downloaded |= files
        return files

    def has_source(self, source: str) -> bool:
        """Return whether a source package, given as NAME=VERSION, can be downloaded."""
        try:
            self._get_source(source, "--print-uris", self._directory)
        except SystemFailure:
            return False
        return True

    def download_source(self, source: str, target: Path) -> None:
        """Download the files of a source package, given as NAME=VERSION, into a directory."""
        self._get_source(source, "--download-only", target)

    def _get_source(self, source: str, flag: str, cwd: Path) -> None:
        run_tool("apt-get", *self._source_options, "source", "--only-source", flag, source, cwd=cwd)

    def _source_files(self) -> dict[str, bytes]:
        """Return the content of apt's sources by file name."""
        keys = ("LIST", "Dir::Etc::SourceList/f", "PARTS", "Dir::Etc::SourceParts/d")
        assignments = shlex.split(run_tool("apt-config", "shell", *keys))
        main_list, parts = (Path(assignment.partition("=")[2]) for assignment in assignments)
        files = {}
        for path in (main_list, *parts.glob("*")):
            with contextlib.suppress(OSError):
                files[path.name] = path.read_bytes()
        return files

    def _settings(self) -> list[str]:
        """Return the settings in which this archive differs from the machine's configuration."""
        return []

    @cached_property
    def _binary_options(self) -> list[str]:
        return self._fetch_lists("binary", self._source_files(), "Packages")

    @cached_property
    def _source_options(self) -> list[str]:
        files = {name: as_source_entries(text) for name, text in self._source_files().items()}
        return self._fetch_lists("source", files, "Sources")

    def _fetch_lists(self, kind: str, source_files: dict[str, bytes], index: str) -> list[str]:
        """Fetch the lists, since most images ship none; return the options that select them."""
        directory = self._directory / kind
        for name in ("sources", "lists/partial", "archives/partial"):
            (directory / name).mkdir(parents=True, exist_ok=True)
        for name, text in source_files.items():
            (directory / "sources" / name).write_bytes(text)
        (directory / "apt.conf").write_text(_WITHOUT_HOOKS, encoding="utf-8")
        settings = [
            "Dir::Etc::SourceList=/dev/null",
            f"Dir::Etc::SourceParts={directory}/sources",
            f"Dir::State::Lists={directory}/lists",
            f"Dir::Cache={directory}",
            f"Dir::Cache::Archives={directory}/archives",
            "Debug::NoLocking=1",
            "Acquire::Languages=none",
            "APT::Sandbox::User=root",  # apt's own user cannot enter the directory
            *self._settings(),
        ]
        options = ["-qq", f"-c{directory}/apt.conf", *(f"-o{setting}" for setting in settings)]
        # One broken source does not prevent downloads from the others.
        argv = ["apt-get", *options, *_UPDATE_OPTIONS, "update"]
        update = subprocess.run(argv, capture_output=True, errors="replace", check=False)
        if not any(directory.glob(f"lists/*_{index}*")):
            reason = update.stderr.strip().partition("\n")[0]
            raise SystemFailure(f"apt-get could fetch no package list: {reason}")
        return options


class DebianArchive(Archive):
    """Debian 12 on a mirror. Only Debian's own keys are trusted, whatever the machine accepts."""

    def __init__(self, directory: Path, mirror: str) -> None:
        super().__init__(directory)
        self._mirror = mirror
        self.name = "Debian 12 at " + re.sub(r"//[^/]*@", "//", mirror)

    def _source_files(self) -> dict[str, bytes]:
        text = _DEBIAN_SOURCES.read_text(encoding="utf-8")
        return {_DEBIAN_SOURCES.name: text.replace(_DEBIAN_MIRRORS[0], self._mirror).encode()}

    def _settings(self) -> list[str]:
        return [
            "Acquire::AllowInsecureRepositories=false",
            "Acquire::AllowWeakRepositories=false",
            "APT::Get::AllowUnauthenticated=false",
            # These choose among the machine's packages, and mean nothing for another archive.
            "APT::Default-Release=",
            "Dir::Etc::Preferences=/dev/null",
            "Dir::Etc::PreferencesParts=/dev/null",
        ]


@contextlib.contextmanager
def open_archives(parent: Path) -> Iterator[list[Archive]]:
    """Yield the machine's archive and then Debian's, with temporary files below `parent`."""
    mirror = os.getenv(MIRROR_ENV, "").strip()
    mirrors = [mirror] if mirror else _DEBIAN_MIRRORS
    # Only the user can enter the directory: a mirror's address may contain a password.
    with tempfile.TemporaryDirectory(dir=parent, prefix="apt-") as directory:
        archives = [Archive(Path(directory, "machine"))]
        for number, address in enumerate(mirrors):
            archives.append(DebianArchive(Path(directory, f"debian-{number}"), address))
        yield archives


def as_source_entries(sources: bytes) -> bytes:
    """Return apt's sources, in either format, with source packages in place of binary ones."""
    sources = re.sub(rb"(?m)^[ \t]*deb(?=\s)", b"deb-src", sources)
    return re.sub(rb"(?mi)^Types:.*", b"Types: deb-src", sources)


def run_tool(*argv: str | Path, cwd: Path | None = None) -> str:
    """Run a program, and return its untranslated output. Raises SystemFailure."""
    name = Path(argv[0]).name
    environment = {**ENVIRONMENT, "LC_ALL": "C"}
    try:
        process = subprocess.run(
            argv, cwd=cwd, env=environment, capture_output=True, errors="replace", check=False
        )
    except OSError as error:
        raise SystemFailure(f"cannot run {name}: {error.strerror}") from error
    if process.returncode:
        raise SystemFailure(f"{name} failed: {'; '.join(process.stderr.strip().splitlines())}")
    return process.stdout

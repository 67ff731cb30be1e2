"""A wrapper for the host's apt, which supplies sources, proxies, credentials and signature checks.

It uses separate package lists in LABKIT_HOME, so the host's own are neither needed nor changed.
"""

from __future__ import annotations

import glob
import logging
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from labkit.base.errors import NotFound, Unavailable
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.variables import ENVIRONMENT
from labkit.host.offline.host_files.dpkg import debian_architecture

_LOG = logging.getLogger("labkit.packages")
_HOST_LISTS = Path("/var/lib/apt/lists")
_HELPER = "/usr/lib/apt/apt-helper"
_UPDATE_TIMEOUT_S = 240.0
_DOWNLOAD_TIMEOUT_S = 600.0
_SETTINGS = """// What runs after an update is for the machine's own lists.
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
// Of all that an archive publishes, the list of packages alone.
#clear Acquire::IndexTargets;
Acquire::IndexTargets::deb::Packages {
  MetaKey "$(COMPONENT)/binary-$(ARCHITECTURE)/Packages";
  flatMetaKey "Packages";
  ShortDescription "Packages";
  Description "$(RELEASE)/$(COMPONENT) $(ARCHITECTURE) Packages";
  flatDescription "$(RELEASE) Packages";
  Optional "0";
};
Acquire::Languages "none";
Acquire::Retries "0";
Acquire::http::Timeout "10";
Acquire::https::Timeout "10";
Dir::State::Lists "%s";
Dir::Cache::pkgcache "";
Dir::Cache::srcpkgcache "";
Debug::NoLocking "1";
// The folder is the lab's alone.
APT::Sandbox::User "root";
"""


@dataclass(frozen=True, slots=True)
class IndexFile:
    """A `Packages` file: the base URL of its archive, and its local path."""

    archive: str
    path: Path


class HostApt:
    """The host's apt, run with the package lists in `folder`. All methods block."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._settings = folder / "apt.conf"

    def _run(self, *argv: str, timeout_s: float) -> subprocess.CompletedProcess[str]:
        with locked(self._settings):
            self._prepare()
        try:
            return subprocess.run(
                self._argv(argv), capture_output=True, text=True, errors="replace",
                timeout=timeout_s, check=False, stdin=subprocess.DEVNULL,
                env=_environment(),
            )  # fmt: skip
        except subprocess.TimeoutExpired:
            raise Unavailable(f"{argv[0].rpartition('/')[2]} {argv[1]} timed out") from None
        except OSError as error:
            raise Unavailable(f"this machine has no apt: {error.strerror}") from None

    def _argv(self, argv: Sequence[str]) -> list[str]:
        return [argv[0], "-c", str(self._settings), *argv[1:]]

    def _prepare(self) -> None:
        if self._settings.exists():
            return
        lists = self._folder / "lists"
        (self._folder / "none/partial").mkdir(parents=True, exist_ok=True)
        (lists / "partial").mkdir(parents=True, exist_ok=True)
        if _HOST_LISTS.is_dir():
            # Start from the host's lists to avoid downloading them again.
            for path in _HOST_LISTS.glob("*_*"):
                if path.is_file() and path.name.endswith(
                    ("InRelease", "Release", "Release.gpg")
                ) | ("_Packages" in path.name):
                    shutil.copy2(path, lists / path.name)
        text = _SETTINGS % lists
        replace_file(self._settings, text, mode=0o644, durable=False, follow_symlinks=False)

    def update(self) -> None:
        """Run `apt-get update`. Raises Unavailable if no archive responds."""
        # Generating apt's binary cache would take most of the time, and it is never read.
        process = self._run("apt-get", "-o", "pkgCacheFile::Generate=false", "-q", "update",
                         timeout_s=_UPDATE_TIMEOUT_S)  # fmt: skip
        # The exit status does not tell: apt-get only warns about an archive that it cannot reach.
        if not any(line.startswith(("Hit:", "Get:")) for line in process.stdout.splitlines()):
            errors = [line for line in process.stderr.splitlines() if line[:3] in ("E: ", "W: ")]
            raise Unavailable(errors[0][3:] if errors else "this machine's apt has no sources")

    def indexes(self) -> list[IndexFile]:
        """Return the package lists from the last update for the host's architecture."""
        # With the real lists directory, apt would read all lists first. With an empty one, it only
        # prints their names.
        empty, lists = self._folder / "none", self._folder / "lists"
        process = self._run("apt-get", "-o", f"Dir::State::Lists={empty}", "indextargets",
                         "--no-release-info", "--format", _FORMAT, "Created-By: Packages",
                         timeout_s=_UPDATE_TIMEOUT_S)  # fmt: skip
        index_files = []
        for line in process.stdout.splitlines():
            architecture, archive, path = line.split("|", 2)
            if architecture == debian_architecture():
                name = Path(path).name
                candidates = [lists / name, *sorted(lists.glob(f"{glob.escape(name)}.*"))]
                index_files += [
                    IndexFile(archive.rstrip("/"), candidate)
                    for candidate in candidates
                    if candidate.exists()
                ][:1]
        return index_files

    @contextmanager
    def read(self, index: IndexFile) -> Iterator[IO[bytes]]:
        """Open an index file as a decompressed stream."""
        with subprocess.Popen(
            self._argv((_HELPER, "cat-file", str(index.path))),
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=_environment(),
        ) as process:  # fmt: skip
            assert process.stdout is not None
            yield process.stdout

    def download(self, address: str, target: Path, sha256: str) -> None:
        """Download a file. Raises NotFound, or Unavailable on a network error or hash mismatch."""
        process = self._run(_HELPER, "download-file", address, str(target), f"SHA256:{sha256}",
                         timeout_s=_DOWNLOAD_TIMEOUT_S)  # fmt: skip
        if process.returncode:
            target.unlink(missing_ok=True)
            # The error is sent to a container, so it must not reveal the host's servers.
            _LOG.info("packages: apt-helper cannot fetch a file: %s", process.stderr.strip())
            if " 404 " in process.stderr:
                raise NotFound("its archive no longer has this file: apt-get update")
            raise Unavailable(
                "the machine's apt cannot fetch this file; labkit logs has the reason"
            )


_FORMAT = "$(ARCHITECTURE)|$(REPO_URI)|$(FILENAME)"


def _environment() -> dict[str, str]:
    return {**ENVIRONMENT, "LC_ALL": "C"}

"""The git commands with which a course is published and fetched."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.git_environment import git_environment
from labkit.base.output.sanitize import for_terminal

_FETCH_TIMEOUT_S = 120
_CREDENTIALS = re.compile(r"(?i)^(https?://)[^/]*@")


def clone(url: str, directory: Path) -> None:
    """Check out the newest commit of a repository. Raises LabkitError."""
    if _CREDENTIALS.match(url):
        raise InvalidParameter(
            "the course's URL is stored, so it cannot hold a user name, password or token",
            hint="leave out everything between // and @; git asks for it",
        )
    options = ["--quiet", "--depth=1", "--no-local", "--config=core.autocrlf=false"]
    _fetch(url, "clone", *options, "--", url, str(directory))


def newer_remote(folder: Path) -> str:
    """Return the URL of a clone's origin if it has newer commits, else "". Raises LabkitError."""
    if not (folder / ".git").exists() or not shutil.which("git"):
        return ""
    configured = _git(folder, "config", "--local", "remote.origin.url").stdout
    url = _CREDENTIALS.sub(r"\1", os.fsdecode(configured).strip())
    if not url:
        return ""
    if ":" not in url:
        url = os.path.realpath(folder / url)
    head = _fetch(url, "ls-remote", "--", url, "HEAD").partition("\t")[0]
    is_newer = head and _git(folder, "merge-base", "--is-ancestor", head, "HEAD").returncode
    return url if is_newer else ""


def ignored_files(folder: Path, names: Iterable[str]) -> list[str]:
    """Return the files that `git add` would leave out, also before `folder` is a repository."""
    if not shutil.which("git"):
        return []
    with tempfile.TemporaryDirectory() as scratch:
        options = []
        if not (folder / ".git").exists():
            _git(Path(scratch), "init")
            options = [f"--git-dir={scratch}/.git", "--work-tree=."]
        paths = os.fsencode("\0".join(names))
        output = _git(folder, *options, "check-ignore", "-z", "--stdin", stdin=paths).stdout
    return os.fsdecode(output).split("\0")[:-1]


def _git(folder: Path, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        ["git", *args],
        cwd=folder,
        env=git_environment(),
        input=stdin,
        capture_output=True,
        check=False,
    )


def _fetch(url: str, *args: str) -> str:
    try:
        process = subprocess.run(
            ["git", *args],
            env=git_environment(),
            capture_output=True,
            check=True,
            timeout=_FETCH_TIMEOUT_S,
        )
    except FileNotFoundError:
        hint = "install git, or download the course and give its directory"
        raise CommandError(f"cannot fetch {url}: git is not installed", hint=hint) from None
    except subprocess.TimeoutExpired:
        raise CommandError(f"cannot fetch {url} within {_FETCH_TIMEOUT_S} seconds") from None
    except subprocess.CalledProcessError as error:
        reason = for_terminal(error.stderr.decode(errors="replace").strip().partition("\n")[0])
        raise CommandError(f"cannot fetch {url}: {reason}", hint="check the address") from None
    return os.fsdecode(process.stdout)

"""The git commands with which a course is published, fetched and merged."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.git_environment import git_environment
from labkit.base.output.sanitize import for_terminal

_FETCH_TIMEOUT_S = 120
_MAX_COUNTED_CONFLICTS = 127
"""The highest exit status of `git merge-file` that is no error."""
_CREDENTIALS = re.compile(r"(?i)^(https?://)[^/]*@")


def clone(url: str, directory: Path) -> None:
    """Check out the newest commit of a repository. Raises LabkitError."""
    if _CREDENTIALS.match(url):
        raise InvalidParameter(
            "the course's URL is stored, so it cannot hold a user name, password or token",
            hint="leave out everything between // and @; git asks for it",
        )
    _download(url, ["clone", "--no-local", "--config=core.autocrlf=false"], str(directory))
    if _git(directory, "rev-parse", "--verify", "HEAD").returncode:
        # After `git init --bare`, HEAD may name a branch that nobody has pushed.
        _, branch = _published_commit(url)
        _download(url, ["-C", str(directory), "fetch"], branch)
        _fetch(url, "-C", str(directory), "checkout", "--quiet", "--detach", "FETCH_HEAD")


def _download(url: str, command: list[str], target: str) -> None:
    """Run `clone` or `fetch` for one commit. A plain web server can only send all of them."""
    arguments = ["--quiet", *_source_options(url), "--", url, target]
    try:
        _fetch(url, *command, "--depth=1", *arguments)
    except CommandError as error:
        if "does not support shallow" not in error.message:
            raise
        _fetch(url, *command, *arguments)


def _source_options(url: str) -> list[str]:
    """Return the options with which git reads a repository of another user of this machine.

    upload-pack runs none of a repository's hooks or settings, so it need not trust the owner.
    """
    is_local = os.path.isabs(url) or url.startswith("file://")
    return ["--upload-pack=git -c 'safe.directory=*' upload-pack"] if is_local else []


def _published_commit(url: str) -> tuple[str, str]:
    """Return the commit and the name of a repository's default branch, `main` or only branch."""
    listing = _fetch(url, "ls-remote", *_source_options(url), "--", url, "HEAD", "refs/heads/*")
    commits = {}
    for line in listing.splitlines():
        commit, _, reference = line.partition("\t")
        commits[reference] = commit
    for reference in ("HEAD", "refs/heads/main", *(commits if len(commits) == 1 else ())):
        if reference in commits:
            return commits[reference], reference
    if not commits:
        raise CommandError(f"cannot fetch {url}: it has no commits", hint="its author must push")
    raise CommandError(
        f"cannot fetch {url}: it has several branches, but its default branch is none of them",
        hint="its author chooses one there: git symbolic-ref HEAD refs/heads/BRANCH",
    )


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
    head, _ = _published_commit(url)
    is_newer = _git(folder, "merge-base", "--is-ancestor", head, "HEAD").returncode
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


def merge_lines(base: str, first: str, second: str, labels: tuple[str, str]) -> tuple[str, bool]:
    """Return two versions of `base` merged, and whether they had no conflict. Raises LabkitError.

    `labels` name the two versions in the marks of a conflict. Also raises OSError.
    """
    if not shutil.which("git"):
        raise CommandError("git, which merges the lines, is not installed", hint="install git")
    with tempfile.TemporaryDirectory() as scratch:
        for name, text in (("first", first), ("base", base), ("second", second)):
            Path(scratch, name).write_bytes(text.encode(errors="replace"))
        command = ["-c", "merge.conflictStyle=merge", "merge-file", "--stdout"]
        command += ["-L", labels[0], "-L", "base", "-L", labels[1], "first", "base", "second"]
        process = _git(Path(scratch), *command)
    if not 0 <= process.returncode <= _MAX_COUNTED_CONFLICTS:
        reason = for_terminal(process.stderr.decode(errors="replace").strip())
        raise CommandError(f"git merge-file failed: {reason or process.returncode}")
    return process.stdout.decode(), process.returncode == 0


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
            env={**git_environment(), "LANGUAGE": "en"},  # its messages are read below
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
        raise CommandError(f"cannot fetch {url}: {reason}", hint=_advice(url, reason)) from None
    return os.fsdecode(process.stdout)


def _advice(url: str, reason: str) -> str:
    if "dubious ownership" in reason:  # an older git reads this setting only from a file
        return (
            f"git config --global --add safe.directory {shlex.quote(url.removeprefix('file://'))}"
        )
    if url.startswith("http") and "not found" in reason:
        return (
            "check the address. A plain web server must serve a bare git repository, in which "
            "its author runs `git update-server-info` after each push"
        )
    return "check the address, and that you may read it"

"""The earlier version of a project, from its Git repository. Nothing there is changed."""

from __future__ import annotations

import os
import shutil
import subprocess
import tarfile
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.extraction import extracting_to
from labkit.base.files.git_environment import git_environment
from labkit.grading.submissions.uploads import PROJECT_LIMITS
from labkit.load.application import FILE

_GIT = ("git", "--no-optional-locks")


class History(NamedTuple):
    """The version that is judged, and the commit over which it is released, or why none is."""

    version: str = ""
    earlier: str = ""
    obstacle: str = ""
    is_cut_off: bool = False
    """Whether there is an earlier commit, which this shallow clone lacks."""


def _git(directory: Path, *args: str) -> str:
    """Return what a Git command prints, or "" if it fails."""
    process = subprocess.run(
        [*_GIT, *args],
        cwd=directory,
        env=git_environment(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
    )
    return "" if process.returncode else os.fsdecode(process.stdout).removesuffix("\n")


def _commit(directory: Path, name: str) -> str:
    options = ("--verify", "--short", "--end-of-options")
    return _git(directory, "rev-parse", *options, f"{name}^{{commit}}")


def history_of(directory: Path, over: str) -> History:
    """Return the commit `over`, or else the last one whose files differ from the project's.

    Raises InvalidParameter.
    """
    head = _commit(directory, "HEAD") if shutil.which("git") else ""
    is_tracked = head and _git(directory, "ls-tree", "HEAD")
    if over and not (is_tracked and _commit(directory, over)):
        raise InvalidParameter(
            f"--over: the repository of {directory} has no commit {over}",
            hint="git log --oneline",
        )
    if not is_tracked:
        return History(obstacle="the project has no commit in Git, and so no earlier version")
    # A new or edited description is no new version of the application. Nor is an untracked file,
    # such as a pipeline's report: it would have HEAD released over itself.
    files = (".", f":(exclude){FILE}")
    has_changes = bool(_git(directory, "status", "--porcelain", "-uno", "--", *files))
    version = f"{head} with uncommitted changes" if has_changes else head
    if over or has_changes:
        return History(version, _commit(directory, over or "HEAD"))
    latest = _git(directory, "rev-list", "-1", "--first-parent", "HEAD", "--", *files)
    if earlier := _commit(directory, f"{latest}^"):
        return History(version, earlier)
    if _git(directory, "rev-parse", "--is-shallow-repository") == "true":
        obstacle = "this shallow clone lacks the earlier version; run git fetch --unshallow"
        return History(version, obstacle=obstacle, is_cut_off=True)
    return History(version, obstacle="the repository has no earlier commit")


def export(directory: Path, commit: str, copy: Path, target: Path) -> None:
    """Write the files of a commit to `target`. Raises LabkitError.

    From the project's `copy`, it gets the description and the files that Git ignores, such as .env.
    """
    try:
        _extract(directory, commit, target)
        ignored = _git(directory, "ls-files", "-z", "--others", "--ignored", "--exclude-standard")
        with extracting_to(target) as extractor:
            for name in {FILE, ".env", *ignored.split("\0")}:
                if (copy / name).is_file() and (name == FILE or not (target / name).exists()):
                    extractor.write(name, (copy / name).read_bytes(), 0o644)
    except (OSError, tarfile.TarError) as error:
        raise SystemFailure(
            f"the files of the commit {commit} cannot be read: {error}", hint="git fsck"
        ) from error


def _extract(directory: Path, commit: str, target: Path) -> None:
    size = 0
    with (
        subprocess.Popen(
            [*_GIT, "archive", "--format=tar", commit],
            cwd=directory,
            env=git_environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        ) as git,
        tarfile.open(fileobj=git.stdout, mode="r|") as archive,
        extracting_to(target) as extractor,
    ):
        for member in archive:
            if (size := size + member.size) > PROJECT_LIMITS.size:
                raise OSError(f"they hold more than {PROJECT_LIMITS.size >> 20} MiB")
            link = (target / member.name).parent / member.linkname
            if Path(os.path.normpath(link)).is_relative_to(target):  # as in the project's copy
                extractor.add_member(archive, member)

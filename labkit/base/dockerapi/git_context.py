"""A git repository as a build context: `URL#ref:directory`, fetched by the system's git.

Only the one commit is fetched, without history. Reference: docker build, "Git repositories".
"""

from __future__ import annotations

import re
import subprocess
from functools import partial
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.git_environment import git_environment

_HTTP_GIT = re.compile(r"https?://.*\.git(?:#.+)?\Z", re.DOTALL)
_PREFIXES = ("git://", "github.com/", "git@", "ssh://git@")
_TIMEOUT_S = 600.0


def is_git_url(text: str) -> bool:
    """Return whether Docker's client would clone `text` rather than download it."""
    return bool(_HTTP_GIT.match(text)) or text.startswith(_PREFIXES)


def split_git_url(text: str) -> tuple[str, str, str]:
    """Split `URL#ref:directory` into repository, ref (default `HEAD`) and directory."""
    address, _, fragment = text.partition("#")
    ref, _, subdir = fragment.partition(":")
    if address.startswith("github.com/"):
        address = f"https://{address}"
    return address, ref or "HEAD", subdir


def checkout(text: str, target: Path) -> Path:
    """Fetch a repository into the empty directory `target` and return the context directory.

    Blocking. Raises InvalidParameter with git's error output.
    """
    address, ref, subdir = split_git_url(text)
    if ref.startswith("-") or address.startswith("-"):
        raise InvalidParameter(f"invalid git reference: {ref}")
    # The repository is untrusted, so disable configuration that could run a program: hooks,
    # templates and password prompts.
    run = partial(_git, target, address)
    run("init", "--quiet", "--template=", ".")
    try:
        run("fetch", "--quiet", "--depth", "1", "--no-tags", "origin", ref)
    except InvalidParameter as error:
        if "does not support shallow" not in error.message:
            raise
        # A plain file server (git's dumb protocol) can only serve the full history.
        run("fetch", "--quiet", "--no-tags", "origin", ref)
    run("checkout", "--quiet", "FETCH_HEAD")
    if (target / ".gitmodules").exists():
        run("submodule", "update", "--quiet", "--init", "--recursive", "--depth", "1")
    repo_root = target.resolve()
    context_dir = (repo_root / subdir.strip("/")).resolve()
    if not context_dir.is_relative_to(repo_root) or not context_dir.is_dir():
        raise InvalidParameter(
            f"error setting git checkout to {subdir!r}: not a directory of the repository"
        )
    return context_dir


def _git(directory: Path, address: str, *args: str) -> None:
    """Run git in `directory` with `address` as its origin.

    The address may contain a password, so it is passed in the environment: command lines are
    visible to all users, and a configuration file would stay on disk.
    """
    origin = {
        "GIT_CONFIG_COUNT": "1",
        "GIT_CONFIG_KEY_0": "remote.origin.url",
        "GIT_CONFIG_VALUE_0": address,
    }
    safe_options = ("-c", "core.hooksPath=/dev/null", "-c", "protocol.ext.allow=never")
    try:
        process = subprocess.run(
            ["git", *safe_options, *args],
            cwd=directory,
            env={**git_environment(), **origin, "GIT_TERMINAL_PROMPT": "0"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_TIMEOUT_S,
            check=False,
        )
    except FileNotFoundError:
        raise InvalidParameter(
            'unable to find "git": a repository as build context needs it',
            hint="install git, or use a directory or a tar archive as the context",
        ) from None
    except subprocess.TimeoutExpired:
        raise InvalidParameter(f"git {args[0]} did not finish within {_TIMEOUT_S:.0f} s") from None
    if process.returncode:
        stderr = process.stderr.decode(errors="replace")
        raise InvalidParameter(
            "unable to 'git clone' to temporary context directory: error fetching: "
            f"{stderr}: exit status {process.returncode}"
        )

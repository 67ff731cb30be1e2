"""`docker cp`: copying files between a container and this machine, with Docker's path rules."""

from __future__ import annotations

import base64
import json
import os
import posixpath
import stat
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError
from labkit.client.errors import ApiError
from labkit.commands.docker.image import local_tar
from labkit.commands.docker.image.archive import chunks_of, stdin_of
from labkit.commands.docker.image.extraction import ONLY_CONTENT, extract_archive

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_DIRECTORY = 1 << 31  # Go's os.ModeDir
_LINK = 1 << 27  # Go's os.ModeSymlink


def _split(text: str) -> tuple[str, str]:
    """Split `CONTAINER:PATH`; the container is "" for a local path."""
    if text.startswith(("/", ".")) or ":" not in text:
        return "", text
    container, _, path = text.partition(":")
    return container, path


def copy(call: Call) -> None:
    """Copy files between a container and this machine."""
    source, target = (_split(text) for text in call.args)
    if source[0] and target[0]:
        raise CommandError("copying between containers is not supported")
    if not source[0] and not target[0]:
        raise CommandError("must specify at least one container source")
    if source[0]:
        _copy_from(call, *source, target[1])
    else:
        _copy_to(call, source[1], *target)


def _is_quiet(call: Call) -> bool:
    """Return whether to omit the summary: --quiet if given, else whether stdout is no terminal."""
    if call.flags.given("quiet"):
        return bool(call.flags["quiet"])
    return not call.surface.stdout_is_terminal


def _stat(call: Call, container: str, path: str) -> dict[str, Any]:
    response = call.client.request(
        "HEAD", f"/containers/{container}/archive", query={"path": path}, check=False
    )
    if response.status >= 400:
        raise ApiError(f"Could not find the file {path} in container {container}", response.status)
    header = response.headers.get("X-Docker-Container-Path-Stat") or "e30="
    path_stat: dict[str, Any] = json.loads(base64.b64decode(header))
    return path_stat


def _copy_from(call: Call, container: str, path: str, target: str) -> None:
    link_name = ""
    if call.flags["follow-link"]:
        path_stat = _stat(call, container, path)
        if path_stat.get("mode", 0) & _LINK and path_stat.get("linkTarget"):
            link_name, path = (
                path_stat["name"],
                path_stat["linkTarget"],
            )  # the copy takes the link's name
    query = {"path": path}
    with call.client.open("GET", f"/containers/{container}/archive", query=query) as response:
        if target == "-":
            for data in response.chunks():
                call.surface.out_bytes(data)
            return
        destination = _resolve_destination(call.cwd / target)
        header = response.headers.get("X-Docker-Container-Path-Stat") or "e30="
        path_stat = json.loads(base64.b64decode(header))
        root = path_stat.get("name") or posixpath.basename(path)
        if path_stat.get("mode", 0) & _DIRECTORY and destination.is_file():
            raise CommandError("cannot copy directory", hint=f"{target} is a file")
        directory, renamed = _destination(destination, target, link_name or root)
        size = extract_archive(call, response, directory, root, renamed)
    if not _is_quiet(call):
        absolute = os.path.abspath(destination)
        call.surface.err(f"Successfully copied {format_size(size)} to {absolute}\n")


def _resolve_destination(destination: Path) -> Path:
    """Resolve a symbolic link at the destination. Refuse a device, which the copy would destroy."""
    original = destination
    if destination.is_symlink():
        destination = destination.resolve()
    try:
        mode = destination.stat().st_mode
    except OSError:
        return destination  # it will be created
    if not stat.S_ISREG(mode) and not stat.S_ISDIR(mode):
        raise CommandError(
            f'invalid output path: "{original}" must be a directory or a regular file: got a device'
        )
    return destination


def _destination(destination: Path, target: str, name: str) -> tuple[Path, str]:
    """Return the directory to extract into, and the name that `name` gets there."""
    if destination.is_dir():
        return destination, "." if name in ONLY_CONTENT else name
    parent = os.path.dirname(os.path.abspath(destination))
    if not os.path.isdir(parent):
        raise CommandError(f'invalid output path: directory "{parent}" does not exist')
    if target.endswith("/"):
        raise CommandError("no such directory")
    return destination.parent, destination.name


def _copy_to(call: Call, source: str, container: str, path: str) -> None:
    if source == "-":
        path_stat = _stat_or_none(call, container, path)
        if not path_stat or not path_stat.get("mode", 0) & _DIRECTORY:
            raise CommandError(f'destination "{container}:{path}" must be a directory')
        _put(call, container, path, chunks_of(stdin_of(call)))
        return
    local = call.cwd / source
    if not local.exists() and not local.is_symlink():
        raise CommandError(f"lstat {os.path.abspath(local)}: no such file or directory")
    # `dir/.` means the directory's content; a link with a trailing slash means its target.
    only_content = posixpath.basename(source) == "."
    name = "." if only_content else os.path.basename(os.path.abspath(local))
    if only_content or source.endswith("/") or call.flags["follow-link"]:
        local = local.resolve()
    is_dir = local.is_dir() and not local.is_symlink()
    directory, name = _container_destination(call, container, path, name, is_dir=is_dir)
    counted = [0]

    def body() -> Iterator[bytes]:
        for data in local_tar.batches(_tar_of(local, name)):
            counted[0] += len(data)
            yield data

    _put(call, container, directory, body())
    if not _is_quiet(call):
        call.surface.err(f"Successfully copied {format_size(counted[0])} to {container}:{path}\n")


def _container_destination(
    call: Call, container: str, path: str, name: str, *, is_dir: bool
) -> tuple[str, str]:
    """Return the container directory to extract into, and the name that `name` gets there."""
    if not path:
        raise CommandError(
            "no such directory", hint=f"{container}:/ is the container's root directory"
        )
    absolute = path if path.startswith("/") else f"/{path}"
    path_stat = _stat_or_none(call, container, absolute)
    if path_stat and path_stat.get("mode", 0) & _LINK and path_stat.get("linkTarget"):
        absolute = posixpath.join(posixpath.dirname(absolute), path_stat["linkTarget"])
        path_stat = _stat_or_none(call, container, absolute)
    if path_stat is None and path.endswith("/") and not is_dir:
        raise CommandError("no such directory", hint=f"{path} does not exist in the container")
    mode = path_stat.get("mode", 0) if path_stat else 0
    if mode & _DIRECTORY:
        return absolute, name
    if path_stat and is_dir:
        raise CommandError("cannot copy directory", hint=f"{path} is a file in {container}")
    clean = absolute.rstrip("/")
    return posixpath.dirname(clean) or "/", posixpath.basename(clean)


def _stat_or_none(call: Call, container: str, path: str) -> dict[str, Any] | None:
    """Return the stat of `path` in the container, or None if it does not exist."""
    try:
        return _stat(call, container, path)
    except ApiError as error:
        if error.status != 404:
            raise
        return None


def _put(call: Call, container: str, directory: str, body: Iterable[bytes]) -> None:
    call.client.request(
        "PUT",
        f"/containers/{container}/archive",
        query={
            "path": directory,
            "noOverwriteDirNonDir": "true",
            "copyUIDGID": "true" if call.flags["archive"] else None,
        },
        body=body,
        headers={"Content-Type": "application/x-tar"},
    )


def _tar_of(local: Path, name: str) -> Iterator[bytes]:
    """Yield a tar archive of a file or directory tree as it is read.

    Hard links become separate files, because the other name may be outside the copied tree.
    """
    try:
        info = local.lstat()
        yield from _member(name, str(local), info)
        if stat.S_ISDIR(info.st_mode):
            for path, entry in local_tar.walk(local, IgnoreRules("")):
                child_info = entry.stat(follow_symlinks=False)
                yield from _member(posixpath.join(name, path), entry.path, child_info)
    except OSError as error:
        raise CommandError(f"open {error.filename}: {(error.strerror or '').lower()}") from None
    yield local_tar.END


def _member(name: str, path: str, info: os.stat_result) -> Iterable[bytes]:
    member = local_tar.member_of(name, path, info)
    if member is None:
        return ()
    member.uid, member.gid = info.st_uid, info.st_gid
    return local_tar.with_file(member, path)

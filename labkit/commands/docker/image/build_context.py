"""The build context as a tar stream. Excluded files are never opened and nothing is buffered.

As in the Docker CLI, entries are sorted by name, owned by root and timed in whole seconds.
"""

from __future__ import annotations

import errno
import os
import re
import secrets
import stat
import sys
import tarfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.text_files import decode

_CHUNK = 1 << 18
_BLOCK = 512
_END = bytes(2 * _BLOCK)
_IGNORE = ".dockerignore"


@dataclass(frozen=True, slots=True)
class LocalContext:
    """A context directory and its Dockerfile, which is inside it or given as bytes in `outside`."""

    folder: Path
    dockerfile: str
    rules: IgnoreRules
    ignore_text: bytes
    outside: bytes | None = None


def _reason(error: OSError) -> str:
    return (error.strerror or str(error)).lower()


def local_context(
    folder: Path, cwd: Path, dockerfile: str = "", stdin: bytes | None = None
) -> LocalContext:
    """Locate a context's Dockerfile and ignore rules, without reading its other files.

    `stdin` is the Dockerfile of `-f -`; any other `dockerfile` is relative to `cwd`. Raises
    CommandError with the Docker CLI's messages.
    """
    real = Path(os.path.realpath(folder))
    if not real.is_dir():
        raise CommandError(
            f"unable to prepare context: context must be a directory: {os.path.abspath(folder)}"
        )
    name, outside = _find_dockerfile(real, cwd, dockerfile, stdin)
    # An ignore file named after the Dockerfile takes precedence over the context's.
    specific_ignore = Path(
        f"{real / name if outside is None else cwd / (dockerfile or '-')}{_IGNORE}"
    )
    ignore_file = specific_ignore if specific_ignore.is_file() else real / _IGNORE
    text = ""
    try:
        with suppress(FileNotFoundError, NotADirectoryError):
            text = decode(ignore_file.read_bytes(), ignore_file.name)
        rules = IgnoreRules(text)
    except InvalidParameter as error:
        reason = error.message.removeprefix("error reading .dockerignore: ")
        raise CommandError(f"error checking context: {reason}", hint=error.hint) from None
    # The builder needs these files even if they are excluded; it applies the rules again.
    needed = [_IGNORE] if outside is not None else [_IGNORE, f"{name}{_IGNORE}", name]
    for path in needed:
        if rules.excludes(path):
            rules.add(re.sub(r"([\\*?\[\]])", r"\\\1", path), negated=True)
    return LocalContext(real, name, rules, text.encode(), outside)


def _find_dockerfile(
    real: Path, cwd: Path, dockerfile: str, stdin: bytes | None
) -> tuple[str, bytes | None]:
    """Return the Dockerfile's path in the context, or a name and its content if it is outside."""
    if stdin is not None:
        return _outside_name(), stdin
    path = Path(os.path.abspath(cwd / dockerfile)) if dockerfile else real / "Dockerfile"
    if not dockerfile and not path.exists() and (real / "dockerfile").exists():
        path = real / "dockerfile"
    try:
        resolved = Path(os.path.realpath(path, strict=True))
    except OSError as error:
        raise CommandError(
            "unable to prepare context: unable to evaluate symlinks in Dockerfile path: "
            f"lstat {path}: {_reason(error)}"
        ) from None
    if resolved.is_relative_to(real):
        return str(resolved.relative_to(real)), None
    try:
        return _outside_name(), resolved.read_bytes()
    except OSError as error:
        raise CommandError(
            f"unable to open Dockerfile: open {resolved}: {_reason(error)}"
        ) from None


def _outside_name() -> str:
    return f".dockerfile.{secrets.token_hex(10)}"


def single_file(name: str, data: bytes, mtime_s: int) -> Iterator[bytes]:
    """Yield a tar archive of one file, for a Dockerfile without a context."""
    yield from _with_content(_member(name, mtime_s, len(data), 0o644), [data])
    yield _END


def archive(context: LocalContext, count: Callable[[int], object]) -> Iterator[bytes]:
    """Yield the context as a tar stream, passing `count` the sizes that the Docker CLI
    would count.
    """
    outside = context.outside

    def counted(chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            count(len(chunk))
            yield chunk

    if outside is None:
        yield from counted(_members(context, {}))
        yield from counted([_END])
        return
    ignore = context.ignore_text + b"\n" if context.ignore_text else f"{_IGNORE}\n".encode()
    ignore += context.dockerfile.encode() + b"\n"
    replaced = {_IGNORE: ignore}
    yield from counted(_members(context, replaced))
    now = int(os.stat(context.folder).st_mtime)
    if _IGNORE in replaced:
        yield from counted(_with_content(_member(_IGNORE, now, len(ignore)), [ignore]))
    # The Docker CLI neither sends nor counts the padding, but tar readers need it.
    count(_BLOCK + len(outside))
    yield from _with_content(_member(context.dockerfile, now, len(outside)), [outside])
    yield _END


def _member(name: str, mtime_s: int, size: int, mode: int = 0o600) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.size, member.mtime, member.mode = size, mtime_s, mode
    return member


def _header(member: tarfile.TarInfo) -> bytes:
    return member.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape")


def _with_content(member: tarfile.TarInfo, chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield one tar member. Content that has grown is truncated; content that shrank is
    zero-padded.
    """
    yield _header(member)
    remaining = member.size
    for chunk in chunks:
        chunk = chunk[:remaining]
        remaining -= len(chunk)
        if chunk:
            yield chunk
    while remaining:
        yield bytes(min(remaining, _CHUNK))
        remaining -= min(remaining, _CHUNK)
    if member.size % _BLOCK:
        yield bytes(-member.size % _BLOCK)


def _members(context: LocalContext, replaced: dict[str, bytes]) -> Iterator[bytes]:
    """Yield the context's tar members. Paths in `replaced` get that content and are removed from
    it.
    """
    inode_paths: dict[tuple[int, int], str] = {}
    for path, entry in walk(context.folder, "", context.rules):
        info = entry.stat(follow_symlinks=False)
        if path in replaced:
            data = replaced.pop(path)
            mode = stat.S_IMODE(info.st_mode)
            edited = _member(path, int(info.st_mtime), len(data), mode)
            yield from _with_content(edited, [data])
            continue
        member = _tar_info(path, entry.path, info)
        if member is None:
            continue
        if info.st_nlink > 1 and stat.S_ISREG(info.st_mode):
            first = inode_paths.setdefault((info.st_dev, info.st_ino), path)
            if first != path:
                member.type, member.linkname, member.size = tarfile.LNKTYPE, first, 0
                yield _header(member)
                continue
        if stat.S_ISREG(info.st_mode):
            yield from _with_content(member, _content(entry.path))
        else:
            yield _header(member)


def _content(path: str) -> Iterator[bytes]:
    try:
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW)
    except PermissionError:
        raise CommandError(f"error checking context: no permission to read from '{path}'") from None
    except OSError as error:
        raise CommandError(f"error reading the context: {path}: {_reason(error)}") from None
    with open(fd, "rb", buffering=0) as file:
        while data := file.read(_CHUNK):
            yield data


def walk(
    directory: Path, prefix: str, rules: IgnoreRules
) -> Iterator[tuple[str, os.DirEntry[str]]]:
    """Yield the entries that are not excluded, sorted, each directory before its content."""
    try:
        with os.scandir(directory) as scan:
            entries = sorted(scan, key=lambda entry: os.fsencode(entry.name))
    except PermissionError:
        raise CommandError(f"error checking context: can't stat '{directory}'") from None
    for entry in entries:
        path = f"{prefix}{entry.name}"
        is_dir = entry.is_dir(follow_symlinks=False)
        excluded = bool(rules) and rules.excludes(path)
        if not excluded:
            yield path, entry
        if is_dir and (not excluded or rules.may_contain_exceptions(path)):
            yield from walk(directory / entry.name, f"{path}/", rules)


def _capability_headers(path: str) -> dict[str, str]:
    """Return the PAX header that carries a file's capabilities, which exist only on Linux."""
    if sys.platform != "linux":
        return {}
    try:
        value = os.getxattr(path, "security.capability", follow_symlinks=False)
    except OSError as error:
        if error.errno not in (errno.ENODATA, errno.ENOTSUP, errno.EACCES, errno.EPERM):
            raise CommandError(f"error checking context: {path}: {_reason(error)}") from None
        return {}
    return {"SCHILY.xattr.security.capability": value.decode("utf-8", "surrogateescape")}


def _tar_info(path: str, full_path: str, info: os.stat_result) -> tarfile.TarInfo | None:
    """Return the tar header of a directory entry, or None for a socket."""
    member = _member(path, int(info.st_mtime), 0)
    member.mode = stat.S_IMODE(info.st_mode)
    kind = stat.S_IFMT(info.st_mode)
    if kind == stat.S_IFREG:
        member.size = info.st_size
        member.pax_headers = _capability_headers(full_path)
    elif kind == stat.S_IFDIR:
        member.type, member.name = tarfile.DIRTYPE, f"{path}/"
    elif kind == stat.S_IFLNK:
        member.type, member.linkname = tarfile.SYMTYPE, os.readlink(full_path)
    elif kind == stat.S_IFIFO:
        member.type = tarfile.FIFOTYPE
    elif kind in (stat.S_IFCHR, stat.S_IFBLK):
        member.type = tarfile.CHRTYPE if kind == stat.S_IFCHR else tarfile.BLKTYPE
        member.devmajor, member.devminor = os.major(info.st_rdev), os.minor(info.st_rdev)
    else:
        return None
    return member

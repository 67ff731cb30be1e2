"""The build context as a tar stream. Excluded files are never opened and nothing is buffered.

Nor is a file opened that labkit's engine still holds (host/image/builder/context_cache.py).
"""

from __future__ import annotations

import os
import re
import secrets
import stat
import tarfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.files.text_files import (
    DOCKERFILE_BYTES_MAX,
    SETTINGS_BYTES_MAX,
    check_size,
    read_bytes,
    read_text,
)
from labkit.commands.docker.image.local_tar import (
    BLOCK,
    END,
    member_of,
    new_member,
    walk,
    with_content,
    with_file,
)

_TICK_NS = 3_000_000_000
"""More than the coarsest resolution of file times, FAT's two seconds."""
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
            text = read_text(ignore_file, ignore_file.name, SETTINGS_BYTES_MAX)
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
        check_size(resolved.stat().st_size, dockerfile or path.name, DOCKERFILE_BYTES_MAX)
        return str(resolved.relative_to(real)), None
    try:
        return _outside_name(), read_bytes(resolved, dockerfile, DOCKERFILE_BYTES_MAX)
    except OSError as error:
        raise CommandError(
            f"unable to open Dockerfile: open {resolved}: {_reason(error)}"
        ) from None


def _outside_name() -> str:
    return f".dockerfile.{secrets.token_hex(10)}"


def single_file(name: str, data: bytes, mtime_s: int) -> Iterator[bytes]:
    """Yield a tar archive of one file, for a Dockerfile without a context."""
    yield from with_content(new_member(name, mtime_s, len(data), 0o644), [data])
    yield END


@dataclass(slots=True)
class Offer:
    """The files that the engine still holds from the previous build, and their stamps by path.

    A stamp changes with every change of its file, because no program can set the inode's change
    time. `name` is that of the archive's member that lists the new stamps.
    """

    name: str = ""
    held: Mapping[str, str] = field(default_factory=dict)
    _settled_ns: int = field(default_factory=lambda: time.time_ns() - _TICK_NS)
    _stamps: list[str] = field(default_factory=list)

    def stamp(self, path: str, info: os.stat_result) -> bool:
        """Record the stamp of a regular file, and return whether the engine holds it."""
        if max(info.st_ctime_ns, info.st_mtime_ns) >= self._settled_ns:
            return False  # another edit within the same tick would leave the same stamp
        identity = f"{info.st_dev} {info.st_ino} {info.st_mode} {info.st_size}"
        stamp = f"{identity} {info.st_mtime_ns} {info.st_ctime_ns}"
        self._stamps.append(f"{path}\0{stamp}\0")
        return self.held.get(path) == stamp

    def listing(self) -> Iterator[bytes]:
        """Yield the member that lists the recorded stamps, if an engine has made this offer."""
        if self.name:
            data = "".join(self._stamps).encode("utf-8", "surrogateescape")
            yield from with_content(new_member(self.name, 0, len(data)), [data])


def archive(
    context: LocalContext, count: Callable[[int], object], offer: Offer | None = None
) -> Iterator[bytes]:
    """Yield the context as a tar stream, without the files that `offer` holds.

    `count` gets the sizes that the Docker CLI would count, including those of such files.
    """
    outside, offer = context.outside, offer or Offer()

    def counted(chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            count(len(chunk))
            yield chunk

    replaced = {}
    if outside is not None:
        ignore = context.ignore_text + b"\n" if context.ignore_text else f"{_IGNORE}\n".encode()
        replaced[_IGNORE] = ignore + context.dockerfile.encode() + b"\n"
    try:
        yield from counted(_members(context, replaced, offer, count))
    except OSError as error:
        raise _read_error(error) from None
    if outside is None:
        count(len(END))
    else:
        now = int(os.stat(context.folder).st_mtime)
        for name, data in replaced.items():
            yield from counted(with_content(new_member(name, now, len(data)), [data]))
        # The Docker CLI neither sends nor counts the padding, but tar readers need it.
        count(BLOCK + len(outside))
        yield from with_content(new_member(context.dockerfile, now, len(outside)), [outside])
    yield from offer.listing()
    yield END


def _read_error(error: OSError) -> CommandError:
    path = error.filename
    if not isinstance(error, PermissionError):
        return CommandError(f"error reading the context: {path}: {_reason(error)}")
    if os.path.isfile(path):
        return CommandError(f"error checking context: no permission to read from '{path}'")
    return CommandError(f"error checking context: can't stat '{path}'")


def _members(
    context: LocalContext, replaced: dict[str, bytes], offer: Offer, count: Callable[[int], object]
) -> Iterator[bytes]:
    """Yield the context's tar members, and pass `count` the sizes of those that `offer` holds.

    Paths in `replaced` get that content and are removed from it.
    """
    inode_paths: dict[tuple[int, int], str] = {}
    for path, entry in walk(context.folder, context.rules):
        info = entry.stat(follow_symlinks=False)
        if path in replaced:
            data = replaced.pop(path)
            edited = new_member(path, int(info.st_mtime), len(data), stat.S_IMODE(info.st_mode))
            yield from with_content(edited, [data])
            continue
        first_path = path
        if stat.S_ISREG(info.st_mode):
            if info.st_nlink > 1:
                first_path = inode_paths.setdefault((info.st_dev, info.st_ino), path)
            if first_path == path and offer.stamp(path, info):
                count(_member_size(path, info.st_size))
                continue
        member = member_of(path, entry.path, info)
        if member is None:
            continue
        if first_path != path:
            member.type, member.linkname, member.size = tarfile.LNKTYPE, first_path, 0
        yield from with_file(member, entry.path)


def _member_size(path: str, size: int) -> int:
    """Return the bytes that a regular file takes in the archive."""
    needs_pax_header = len(path) > tarfile.LENGTH_NAME or not path.isascii()
    return (3 if needs_pax_header else 1) * BLOCK + size + -size % BLOCK

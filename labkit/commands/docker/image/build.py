"""The classic `docker build`, the upload that `buildx` shares, and `docker builder prune`.

The context is streamed as a tar archive while it is read. Files that `.dockerignore` excludes are
never opened.
"""

from __future__ import annotations

import json
import os
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.git_context import checkout, is_git_url
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError, InvalidParameter, LabkitError
from labkit.base.files.text_files import DOCKERFILE_BYTES_MAX, read_stream
from labkit.base.output.cell_phase import phase
from labkit.base.output.sanitize import for_terminal
from labkit.commands.docker.image import build_context
from labkit.commands.docker.image.build_secrets import secret_header
from labkit.commands.docker.image.local_tar import batches
from labkit.commands.docker.registry import credentials
from labkit.commands.progress import plain_line, show_progress

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call
    from labkit.commands.surface import Surface


Count = Callable[[int], None]

_CHUNK = 1 << 16
_EVERY_S = 0.1
_SENDING = "Sending build context to Docker daemon"
_ARCHIVES = (b"\x1f\x8b", b"BZh", b"\xfd7zXZ\0", b"\x28\xb5\x2f\xfd")


class _TransferProgress:
    """A transfer's byte counter, shown live on a terminal and only at the end elsewhere."""

    def __init__(self, call: Call, words: str = _SENDING, on_end: Count | None = None) -> None:
        self._surface = call.surface
        self._on_end = on_end
        self._quiet = call.flags["quiet"] or on_end is not None
        self._is_live = not self._quiet and call.surface.stdout_is_terminal
        self._label = words
        self._last_shown = 0.0
        self.count = 0
        self.held = ""

    def add(self, count: int) -> None:
        self.count += count
        now = time.monotonic()
        if self._is_live and now - self._last_shown > _EVERY_S:
            self._last_shown = now
            self._surface.out(f"{self._line()}\r")

    def _line(self) -> str:
        return f"{self._label} {format_size(self.count):>8}"

    def end(self) -> None:
        if self._on_end is not None:
            self._on_end(self.count)
        text = f"{self._line()}\r\r\n"
        if self._quiet:
            self.held += text
        else:
            self._surface.out(text)


def _uncounted(_size: int) -> None:
    """Count nothing: a compressed upload is counted after compression."""


@dataclass(frozen=True, slots=True)
class _Upload:
    """A stream to send, and the Dockerfile's name in it ("" lets the engine choose)."""

    pieces: Iterator[bytes]
    dockerfile: str
    offer: build_context.Offer | None = None
    """For a directory, the files that the stream leaves out. It is filled in before the upload."""


def build(call: Call) -> int:
    """Build an image from a Dockerfile."""
    with ExitStack() as stack:
        return _build(call, stack)


def _build(call: Call, stack: ExitStack) -> int:
    flags = call.flags
    if flags["squash"] and not _is_experimental(call):
        raise CommandError(
            '"--squash" is only supported on a Docker daemon with experimental features enabled'
        )
    if flags["quiet"]:  # otherwise the surface names each step
        stack.enter_context(phase("Building the image"))
    progress = _TransferProgress(call)
    messages = _send(
        call, stack, progress, {"labkit-warnings": "1"} if call.client.lab_node else {}, None
    )
    sink = _QuietSink(call.surface) if flags["quiet"] else None
    try:
        aux = show_progress(messages, sink or call.surface)
    except LabkitError:
        if sink is not None:
            call.surface.err(progress.held + sink.text)
        raise
    identifier = str(aux.get("ID") or "")
    if sink is not None:
        identifier = sink.text
        call.surface.out(sink.text)
    if flags["iidfile"]:
        if not identifier:
            raise CommandError(
                f"server did not provide an image ID. Cannot write {flags['iidfile']}"
            )
        write_id(call, identifier)
    note_cache_misses(call, flags["tag"], identifier)
    return 0


def note_cache_misses(call: Call, tags: Sequence[str], image_id: str) -> None:
    """Tell a person who reads the build's output why steps ran again."""
    surface = call.surface
    if not surface.shows_advice or call.flags["quiet"] or not call.client.lab_node:
        return
    with suppress(LabkitError, OSError):  # the build has succeeded in any case
        query = {"tag": tags[0] if tags else ""}
        record = call.client.request("GET", "/build/record", query=query).json()
        if record["image"] == image_id:
            for sentence in record["cache_misses"]:
                surface.note(for_terminal(sentence))


def send(
    call: Call,
    stack: ExitStack,
    query: Mapping[str, Any],
    uploaded: Count,
    dockerfile_data: bytes | None = None,
) -> Iterator[Mapping[str, Any]]:
    """Return the stream of a build that prints nothing; `uploaded` gets the context's size."""
    return _send(call, stack, _TransferProgress(call, on_end=uploaded), query, dockerfile_data)


def _send(
    call: Call,
    stack: ExitStack,
    progress: _TransferProgress,
    overrides: Mapping[str, Any],
    dockerfile_data: bytes | None,
) -> Iterator[Mapping[str, Any]]:
    """Find the context, and return a stream that uploads it when it is first read."""
    compress = call.flags["compress"]
    upload = _prepare_upload(call, _uncounted if compress else progress.add, stack, dockerfile_data)
    chunks = _compressed(upload.pieces, progress.add) if compress else upload.pieces
    headers = {
        **credentials.header_fields(call.selection),
        **credentials.auth_headers(call.selection),
        "Content-Type": "application/x-tar",
        **secret_header(call),
    }
    query = {"dockerfile": upload.dockerfile or None, **_query(call), **overrides}
    directory = os.path.realpath(call.cwd / call.args[0])
    if call.client.lab_node and os.path.isdir(directory) and directory.isprintable():
        query["labkit-directory"] = directory

    def body() -> Iterator[bytes]:
        yield from batches(chunks)
        progress.end()

    def messages() -> Iterator[Mapping[str, Any]]:
        if upload.offer is not None and "labkit-directory" in query:
            offer = call.client.request("GET", "/build/context", query={"directory": directory})
            query["labkit-offer"] = _accept(call, offer.json(), upload.offer)
        yield from call.client.stream("POST", "/build", query=query, body=body(), headers=headers)

    return messages()


def _accept(call: Call, response: Mapping[str, Any], offer: build_context.Offer) -> str:
    """Fill in the engine's offer, and return its name. With --no-cache, every file is read."""
    offer.name = str(response["name"])
    offer.held = {} if call.flags["no-cache"] else response["stamps"]
    return offer.name


def _is_experimental(call: Call) -> bool:
    return call.client.ping().get("Docker-Experimental") == "true"


def write_id(call: Call, identifier: str) -> None:
    """Write the image's ID to the file of `--iidfile`."""
    name = call.flags["iidfile"]
    try:
        (call.cwd / name).write_text(identifier)
    except OSError as error:
        raise CommandError(f"open {name}: {(error.strerror or '').lower()}") from None


class _QuietSink:
    """A surface for -q that buffers the build output, to be shown only if the build fails."""

    def __init__(self, surface: Surface) -> None:
        self._surface = surface
        self.text = ""

    def progress(self, message: Mapping[str, Any]) -> None:
        self.text += plain_line(message)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._surface, name)


# -- build context -------------------------------------------------------------------------


def _prepare_upload(
    call: Call, count: Count, stack: ExitStack, dockerfile_data: bytes | None
) -> _Upload:
    source, dockerfile = call.args[0], str(call.flags["file"])
    if dockerfile == "-" and source == "-":
        raise CommandError(
            "invalid argument: can't use stdin for both build context and dockerfile"
        )
    if source == "-":
        return _from_reader(_chunks(_stdin(call)), dockerfile, count)
    if dockerfile == "-":
        dockerfile, dockerfile_data = (
            "",
            read_stream(_stdin(call), "the Dockerfile", DOCKERFILE_BYTES_MAX),
        )
    directory = call.cwd / source
    if directory.exists():
        pass
    elif is_git_url(source):
        target = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="labkit-context-")))
        try:
            directory = checkout(source, target)
        except InvalidParameter as error:
            text = f"unable to prepare context: {error.message}"
            raise CommandError(text, hint=error.hint) from None
        return _from_directory(directory, directory, dockerfile, dockerfile_data, count)
    elif source.startswith(("http://", "https://")):
        return _from_reader(_download(call, source, stack), dockerfile, count)
    else:
        raise CommandError(f'unable to prepare context: path "{source}" not found')
    return _from_directory(directory, call.cwd, dockerfile, dockerfile_data, count)


def _from_directory(
    directory: Path, cwd: Path, dockerfile: str, dockerfile_data: bytes | None, count: Count
) -> _Upload:
    context = build_context.local_context(directory, cwd, dockerfile, dockerfile_data)
    offer = build_context.Offer()
    return _Upload(build_context.archive(context, count, offer), context.dockerfile, offer)


def _stdin(call: Call) -> Any:
    if call.surface.stdin is None:
        raise CommandError("there is no stdin to read from", hint="%%docker build - reads the cell")
    return call.surface.stdin


def _chunks(source: Any) -> Iterator[bytes]:
    while data := source.read(_CHUNK):
        yield data


def _from_reader(chunks: Iterable[bytes], dockerfile: str, count: Count) -> _Upload:
    """Return the upload for a stream that holds either an archive or a single Dockerfile."""
    rest = iter(chunks)
    head = b""
    while len(head) < 512 and (chunk := next(rest, b"")):
        head += chunk

    def counted(chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            count(len(chunk))
            yield chunk

    if head.startswith(_ARCHIVES) or head[257:262] == b"ustar":
        return _Upload(counted(chain([head], rest)), dockerfile)
    if dockerfile:
        raise CommandError(
            "unable to prepare context: ambiguous Dockerfile source: both stdin and flag "
            "correspond to Dockerfiles"
        )
    data = b"".join([head, *rest])

    dockerfile_tar = build_context.single_file("Dockerfile", data, int(time.time()))
    return _Upload(counted(dockerfile_tar), "Dockerfile")


def _download(call: Call, url: str, stack: ExitStack) -> Iterator[bytes]:
    """Yield the body of `url` and report the download's progress."""
    import urllib.error

    from labkit.base.network.http_body import iter_body
    from labkit.base.network.trust import open_url

    failure = f"unable to prepare context: unable to download remote context {url}: "
    try:
        response = stack.enter_context(open_url(url, timeout_s=60))
    except urllib.error.HTTPError as error:
        error.close()
        raise CommandError(
            f"{failure}failed to GET {url} with status {error.code} {error.reason}"
        ) from None
    except (OSError, ValueError) as error:
        reason = getattr(error, "reason", error)
        reason = getattr(reason, "strerror", None) or reason
        raise CommandError(f'{failure}Get "{url}": {reason}') from None
    progress = _TransferProgress(call, f"Downloading build context from remote url: {url}")
    try:
        for data in iter_body(response):
            progress.add(len(data))
            yield data
    except OSError as error:
        raise CommandError(f'{failure}Get "{url}": {error}') from None
    progress.end()


def _compressed(chunks: Iterator[bytes], count: Count) -> Iterator[bytes]:
    """Yield the chunks gzip-compressed, counting the compressed bytes."""
    import zlib

    compressor = zlib.compressobj(wbits=31)
    for data in chain((compressor.compress(chunk) for chunk in chunks), _last(compressor.flush)):
        if data:
            count(len(data))
            yield data


def _last(make: Callable[[], bytes]) -> Iterator[bytes]:
    yield make()


# -- query parameters ----------------------------------------------------------------------


def _query(call: Call) -> dict[str, Any]:
    """Return the query of `POST /build`, omitting options that were not set."""
    flags = call.flags
    arguments = dict(credentials.proxy_arguments(call.client.address, call.selection))
    build_args: dict[str, str | None] = dict(arguments)
    for text in flags["build-arg"]:
        name, equals, value = text.partition("=")
        build_args[name] = value if equals else os.getenv(name)
    labels = {}
    for text in flags["label"]:
        name, _, value = text.partition("=")
        labels[name] = value

    def to_json(value: Any) -> str | None:
        return json.dumps(value, separators=(",", ":")) if value else None

    query: dict[str, Any] = {
        "t": flags["tag"] or None,
        "buildargs": to_json(dict(sorted(build_args.items()))),
        "labels": to_json(dict(sorted(labels.items()))),
        "cachefrom": to_json(flags["cache-from"]),
        "ulimits": to_json([{k: u[k] for k in ("Name", "Hard", "Soft")} for u in flags["ulimit"]]),
        "extrahosts": flags["add-host"] or None,
        "securityopt": flags["security-opt"] or None,
        "rm": None if flags["rm"] else "0",
        "version": "1",
    }
    switches = {"quiet": "q", "no-cache": "nocache", "pull": "pull", "force-rm": "forcerm"}
    query |= {key: "1" for flag, key in switches.items() if flags[flag]}
    numbers = {
        "memory": "memory",
        "memory-swap": "memswap",
        "cpu-shares": "cpushares",
        "cpu-period": "cpuperiod",
        "cpu-quota": "cpuquota",
        "shm-size": "shmsize",
    }
    query |= {key: str(flags[flag]) for flag, key in numbers.items() if flags[flag]}
    strings = {
        "cpuset-cpus": "cpusetcpus",
        "cpuset-mems": "cpusetmems",
        "cgroup-parent": "cgroupparent",
        "isolation": "isolation",
        "platform": "platform",
        "target": "target",
    }
    query |= {key: flags[flag] for flag, key in strings.items() if flags[flag]}
    if flags["network"] != "default":
        query["networkmode"] = flags["network"]
    if flags["squash"]:
        query["squash"] = "1"
    return query


# -- the cache -----------------------------------------------------------------------------


def prune(call: Call) -> None:
    """Remove build cache."""
    from labkit.commands.grammar.formatting import filters_of

    prune_all = call.flags["all"]
    if not call.flags["force"]:
        kind = "all build cache" if prune_all else "all dangling build cache"
        question = f"WARNING! This will remove {kind}. Are you sure you want to continue? [y/N] "
        if call.surface.ask(question, flag="--force").strip().lower() != "y":
            return
    query: dict[str, Any] = {"filters": filters_of(call.flags["filter"]) or ""}
    if prune_all:
        query["all"] = "1"
    if call.flags["keep-storage"]:
        query["keep-storage"] = str(call.flags["keep-storage"])
    report = call.client.request("POST", "/build/prune", query=query).json() or {}
    removed = report.get("CachesDeleted") or ()
    if removed:
        call.surface.out(
            "".join(f"{line}\n" for line in ("Deleted build cache objects:", *removed, ""))
        )
    call.surface.out(f"Total reclaimed space: {format_size(report.get('SpaceReclaimed') or 0)}\n")

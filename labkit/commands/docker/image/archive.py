"""`export`, `import`, `save`, `load`: tar streams to and from the engine."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import IO, TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.commands.docker.options.reference import parse_image_name, platform_query
from labkit.commands.output_file import output_file
from labkit.commands.progress import show_progress

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


CHUNK_BYTES = 1 << 16


def chunks_of(source: IO[bytes]) -> Iterator[bytes]:
    """Yield the rest of `source` in chunks."""
    while data := source.read(CHUNK_BYTES):
        yield data


def stdin_of(call: Call) -> IO[bytes]:
    """Return the command's stdin. Raises CommandError if there is none."""
    if call.surface.stdin is None:
        raise CommandError("there is no stdin to read from")
    return call.surface.stdin


# -- whole images and containers -----------------------------------------------------------


def _write_out(call: Call, failure: str, path: str, query: dict[str, Any] | None = None) -> None:
    """Write the response to GET `path` to the `--output` file or to stdout."""
    name = call.flags["output"]
    if not name:
        if call.surface.stdout_is_terminal:
            raise CommandError(
                "cowardly refusing to save to a terminal. Use the -o flag or redirect"
            )
        with call.client.open("GET", path, query=query) as response:
            for data in response.chunks():
                call.surface.out_bytes(data)
        return
    try:
        with (
            output_file(call.cwd / name) as file,
            call.client.open("GET", path, query=query) as response,
        ):
            file.writelines(response.chunks())
    except CommandError as error:
        raise CommandError(f"{failure}: {error.message}") from None


def export(call: Call) -> None:
    """Run `docker export`: write a container's files as a tar archive."""
    _write_out(call, "failed to export container", f"/containers/{call.args[0]}/export")


def save(call: Call) -> None:
    """Run `docker save`: write images as a tar archive."""
    query = {"names": list(call.args), **platform_query(call.flags["platform"])}
    _write_out(call, "failed to save image", "/images/get", query)


def load(call: Call) -> None:
    """Run `docker load`: load images from a tar archive."""
    name = call.flags["input"]
    shows_bars = call.surface.stdout_is_terminal or call.surface.redraws
    quiet = call.flags["quiet"] or not shows_bars
    try:
        source = open(call.cwd / name, "rb") if name else stdin_of(call)  # noqa: SIM115
    except OSError as error:
        raise CommandError(f"open {name}: {(error.strerror or '').lower()}") from None
    try:
        messages = call.client.stream(
            "POST",
            "/images/load",
            query={"quiet": "1" if quiet else "0", **platform_query(call.flags["platform"])},
            body=chunks_of(source),
            headers={"Content-Type": "application/x-tar"},
        )
        show_progress(messages, call.surface)
    finally:
        if name:
            source.close()


def import_image(call: Call) -> None:
    """Run `docker import`: create an image from the files in a tar archive."""
    source, reference = call.args[0], call.args[1] if len(call.args) > 1 else ""
    query: dict[str, Any] = {
        "fromSrc": "-",
        "message": call.flags["message"] or None,
        "changes": call.flags["change"] or None,
        "platform": call.flags["platform"] or None,
    }
    if reference:
        parse_image_name(reference)
        query["repo"] = reference
    body: Iterable[bytes] | None = None
    file: IO[bytes] | None = None
    if source.startswith(("http://", "https://")):
        query["fromSrc"] = source
    elif source == "-":
        body = chunks_of(stdin_of(call))
    else:
        try:
            file = open(call.cwd / source, "rb")  # noqa: SIM115 - closed below
        except OSError as error:
            raise CommandError(f"open {source}: {(error.strerror or '').lower()}") from None
        body = chunks_of(file)
    try:
        messages = call.client.stream(
            "POST", "/images/create", query=query, body=body, headers={"Content-Type": "text/plain"}
        )
        show_progress(messages, call.surface)
    finally:
        if file is not None:
            file.close()

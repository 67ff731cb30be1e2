"""Endpoints that create an image from existing files: commit and import."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import IO, TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound
from labkit.daemon.api.docker.pipes import RequestBody
from labkit.daemon.api.docker.platforms import requested_platform
from labkit.daemon.api.docker.streams import send_json_lines
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, post
from labkit.host.engine.images.commits import CommitOptions

if TYPE_CHECKING:
    from labkit.host.image.tar.reader import ByteSource


_SCHEMES = ("http://", "https://")


class _Commits(Protocol):
    async def commit(
        self, reference: str, options: CommitOptions, body: Mapping[str, Any]
    ) -> dict[str, Any]: ...
    async def import_image(
        self,
        source: ByteSource,
        *,
        repository: str,
        tag: str,
        message: str,
        platform: str,
        changes: Sequence[str],
    ) -> str: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def commits(self) -> _Commits: ...


async def commit(call: Call[Host]) -> web.Response:
    """POST /commit?container=&repo=&tag=&comment=&author=&changes=&pause=: commit a container."""
    reference = call.text("container")
    if reference is None:
        raise NotFound("No such container: ")
    body = await call.optional_body()
    options = CommitOptions(
        repository=call.text("repo") or "",
        tag=call.text("tag") or "",
        comment=call.text("comment") or "",
        author=call.text("author") or "",
        changes=call.texts("changes"),
        pause=call.flag("pause", default=True),
    )
    created = await run_shielded(call.state.commits.commit(reference, options, body))
    return json_response(created, status=201)


async def import_tar(call: Call[Host]) -> web.StreamResponse:
    """POST /images/create?fromSrc=-&repo=&tag=&message=&changes=: import a tar as an image.

    The source is the request body, or an HTTP(S) URL that the engine downloads.
    """
    origin = call.text("fromSrc") or "-"

    async def lines() -> AsyncIterator[dict[str, Any]]:
        source: ByteSource = RequestBody(call.request)
        if origin != "-":
            if not origin.startswith(_SCHEMES):
                raise InvalidParameter(
                    f'invalid import source "{origin[:200]}": only http and https URLs '
                    "are supported"
                )
            yield {"status": f"Downloading from {origin}"}
            source = await asyncio.to_thread(_fetch, origin)
        image_id = await run_shielded(
            call.state.commits.import_image(
                source,
                repository=call.text("repo") or "",
                tag=call.text("tag") or "",
                message=call.text("message") or "",
                platform=requested_platform(call),
                changes=call.texts("changes"),
            )
        )
        yield {"status": image_id}

    return await send_json_lines(call.request, lines(), in_band_errors=True)


def _fetch(url: str) -> IO[bytes]:
    """Download `url` into an anonymous temporary file."""
    import tempfile

    from labkit.base.network.http_body import iter_body
    from labkit.base.network.trust import open_url

    file = tempfile.TemporaryFile()  # noqa: SIM115 - the import reads it to its end
    try:
        with open_url(url, timeout_s=60) as response:
            file.writelines(iter_body(response))
    except (OSError, ValueError) as error:
        file.close()
        raise InvalidParameter(f"cannot fetch {url}: {error}") from error
    file.seek(0)
    return file


ROUTES: tuple[Route[Host], ...] = (post("/commit", commit),)

"""A download that continues where an earlier attempt stopped."""

from __future__ import annotations

import http.client
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http import HTTPStatus
from pathlib import Path

from labkit.base.errors import Unavailable
from labkit.base.network.trust import open_url

_CHUNK_BYTES = 1 << 18
_TIMEOUT_S = 60


def download(url: str, path: Path, max_bytes: int, progress: Callable[[int], None]) -> None:
    """Complete the file `path`, up to `max_bytes`. The caller must verify its content.

    Raises Unavailable if the transfer fails, and OSError if the file cannot be written.
    """
    offset = path.stat().st_size if path.exists() else 0
    headers = {"Range": f"bytes={offset}-"} if offset else {}
    with _transfer_errors():
        request = urllib.request.Request(url, headers=headers)  # noqa: S310
        try:
            response = open_url(request, timeout_s=_TIMEOUT_S)
        except urllib.error.HTTPError as error:
            error.close()
            if offset and error.code == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
                return  # no byte is missing
            raise
    is_resumed = response.status == HTTPStatus.PARTIAL_CONTENT
    with response, path.open("ab" if is_resumed else "wb") as file:
        while file.tell() < max_bytes:
            with _transfer_errors():
                chunk = response.read(min(_CHUNK_BYTES, max_bytes - file.tell()))
            if not chunk:
                if getattr(response, "length", 0):  # what is left of Content-Length
                    raise Unavailable("the connection closed early")
                return
            file.write(chunk)
            progress(file.tell())


@contextmanager
def _transfer_errors() -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise Unavailable(str(getattr(error, "reason", error))) from error

"""Reading the body of a urllib response without losing its end."""

from __future__ import annotations

from collections.abc import Iterator
from http.client import HTTPException, HTTPResponse


def iter_body(response: HTTPResponse) -> Iterator[bytes]:
    """Yield the body in chunks. Raises ConnectionError if the server closes early.

    `HTTPResponse.read(size)` reports a body shorter than its Content-Length as a normal end.
    """
    try:
        while chunk := response.read(1 << 18):
            yield chunk
    except HTTPException as error:
        raise ConnectionError("unexpected EOF") from error
    if response.length:
        raise ConnectionError(f"unexpected EOF: {response.length} bytes are missing")

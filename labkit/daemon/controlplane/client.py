"""HTTP requests to a manager, with error responses raised as their original exceptions."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from labkit.base import errors
from labkit.base.errors import LabkitError, SystemFailure, Unavailable

if TYPE_CHECKING:
    import aiohttp


_ERRORS: dict[int, type[LabkitError]] = {
    kind.http_status: kind
    for kind in (
        errors.InvalidParameter,
        errors.Unauthorized,
        errors.Forbidden,
        errors.NotFound,
        errors.Conflict,
        errors.Unavailable,
        errors.Unsupported,
        errors.SystemFailure,
    )
}


async def ask(
    session: aiohttp.ClientSession, cluster: str, method: str, path: str, body: Any = None
) -> Any:
    """Send a request and return the decoded JSON. Raises the manager's error, or Unavailable."""
    import aiohttp

    try:
        async with session.request(method, path, json=body) as response:
            return decode_response(response.status, await response.read())
    except (OSError, aiohttp.ClientError) as error:
        raise Unavailable(
            f"the managers of {cluster} are not responding: {error}", hint="labkit status"
        ) from None


def decode_response(status: int, text: bytes) -> Any:
    """Return a decoded JSON response, or raise the error that its status stands for."""
    try:
        body = json.loads(text) if text else None
    except ValueError:
        body = {"message": text.decode(errors="replace")[:500]}
    if status < 400:
        return body
    fields = body if isinstance(body, dict) else {}
    kind = _ERRORS.get(status, SystemFailure)
    raise kind(str(fields.get("message", f"status {status}")), hint=fields.get("hint"))

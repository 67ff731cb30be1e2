"""Exceptions for Engine API error responses, with one class per HTTP status."""

from __future__ import annotations

import json

from labkit.base.errors import (
    Conflict,
    Forbidden,
    InvalidParameter,
    LabkitError,
    NotFound,
    NotModified,
    SystemFailure,
    Unauthorized,
    Unavailable,
    Unsupported,
)


class ApiError(LabkitError):
    """The engine answered with an error; `status` is its HTTP status."""

    def __init__(self, message: str, status: int = 500, *, hint: str | None = None) -> None:
        super().__init__(message, hint=hint)
        self.status = status

    @property
    def sentence(self) -> str:
        """The error line that the Docker CLI prints."""
        return f"Error response from daemon: {self.message.strip()}"


class _ApiInvalid(ApiError, InvalidParameter):
    exit_code = 1


class _ApiUnauthorized(ApiError, Unauthorized):
    pass


class _ApiForbidden(ApiError, Forbidden):
    pass


class _ApiNotFound(ApiError, NotFound):
    pass


class _ApiConflict(ApiError, Conflict):
    pass


class _ApiNotModified(ApiError, NotModified):
    pass


class _ApiUnsupported(ApiError, Unsupported):
    pass


class _ApiUnavailable(ApiError, Unavailable):
    pass


class _ApiFailure(ApiError, SystemFailure):
    pass


_BY_STATUS: dict[int, type[ApiError]] = {
    304: _ApiNotModified,
    400: _ApiInvalid,
    401: _ApiUnauthorized,
    403: _ApiForbidden,
    404: _ApiNotFound,
    409: _ApiConflict,
    501: _ApiUnsupported,
    503: _ApiUnavailable,
}


def api_error(status: int, message: str, *, hint: str | None = None) -> ApiError:
    """Return the ApiError subclass instance for an HTTP status."""
    return _BY_STATUS.get(status, _ApiFailure)(message, status, hint=hint)


class ConnectFailed(Unavailable):
    """The connection to the engine failed; the message matches the Docker CLI's."""


def error_from(status: int, body: bytes) -> ApiError:
    """Return the ApiError for a response with this status and body."""
    hint = None
    try:
        payload = json.loads(body)
        message = payload["message"]
        hint = payload.get("hint")
    except (ValueError, KeyError, TypeError):
        from http.client import responses

        message = body.decode(errors="replace").strip()
        message = message or f"request returned {responses.get(status, status)}"
    return api_error(status, str(message), hint=hint)

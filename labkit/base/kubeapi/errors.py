"""Errors of the Kubernetes API: Status objects with the reasons that clients match on."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.errors import LabkitError

_CODES = {
    "BadRequest": 400,
    "Unauthorized": 401,
    "Forbidden": 403,
    "NotFound": 404,
    "MethodNotAllowed": 405,
    "NotAcceptable": 406,
    "AlreadyExists": 409,
    "Conflict": 409,
    "Expired": 410,
    "RequestEntityTooLarge": 413,
    "UnsupportedMediaType": 415,
    "Invalid": 422,
    "TooManyRequests": 429,
    "InternalError": 500,
    "ServiceUnavailable": 503,
    "Timeout": 504,
}


class Cause(NamedTuple):
    """One cause of a failure and the field that it concerns, like metav1.StatusCause."""

    reason: str
    message: str
    field: str = ""


class StatusError(LabkitError):
    """An API request that was rejected without changing anything."""

    def __init__(
        self, reason: str, message: str, *, code: int = 0, details: Mapping[str, Any] | None = None
    ) -> None:
        super().__init__(message)
        self.reason = reason
        self.http_status = code or _CODES[reason]
        self.details = dict(details or {})
        self.list_metadata: dict[str, str] = {}


class ConcurrentUpdateError(StatusError):
    """A conflict with a write by another API server. The request is retried on the new object."""

    def __init__(self, resource: str, key: str) -> None:
        error = conflict(resource, key.rpartition("/")[2])
        super().__init__(error.reason, error.message, details=error.details)


class StoreTimeoutError(StatusError):
    """A write with an unknown outcome, because the store has no quorum or just lost its leader."""

    def __init__(self) -> None:
        super().__init__("", "etcdserver: request timed out", code=500)


def status_of(error: StatusError) -> dict[str, Any]:
    """Return the Status object that is sent to the client for an error."""
    status: dict[str, Any] = {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": error.list_metadata,
        "status": "Failure",
        "message": error.message,
    }
    if error.reason:
        status["reason"] = error.reason
    if error.details:
        status["details"] = error.details
    status["code"] = error.http_status
    return status


def _status_details(resource: str, name: str, **extra: Any) -> dict[str, Any]:
    plural, _, group = resource.partition(".")
    details: dict[str, Any] = {"name": name} if name else {}
    if group:
        details["group"] = group
    return {**details, "kind": plural, **extra}


def not_found(resource: str, name: str) -> StatusError:
    """Return the NotFound error for an object."""
    text = f'{resource} "{name}" not found'
    return StatusError("NotFound", text, details=_status_details(resource, name))


def already_exists(resource: str, name: str) -> StatusError:
    """Return the AlreadyExists error for an object."""
    text = f'{resource} "{name}" already exists'
    return StatusError("AlreadyExists", text, details=_status_details(resource, name))


def conflict(resource: str, name: str, why: str = "") -> StatusError:
    """Return the Conflict error for an object that changed after the client read it."""
    why = why or (
        "the object has been modified; please apply your changes to the latest version "
        "and try again"
    )
    text = f'Operation cannot be fulfilled on {resource} "{name}": {why}'
    return StatusError("Conflict", text, details=_status_details(resource, name))


def forbidden(resource: str, name: str, why: str, causes: Sequence[Cause] = ()) -> StatusError:
    """Return the Forbidden error for a request that admission or authorization denies."""
    extra = {"causes": [_cause(cause) for cause in causes]} if causes else {}
    subject = f'{resource} "{name}"' if name else resource
    text = f"{subject} is forbidden: {why}"
    return StatusError("Forbidden", text, details=_status_details(resource, name, **extra))


def bad_request(message: str) -> StatusError:
    """Return the BadRequest error for a malformed request."""
    return StatusError("BadRequest", message)


def expired(message: str) -> StatusError:
    """Return the Expired error for a compacted revision, after which the client must list again."""
    return StatusError("Expired", message)


def resource_version_too_large(wanted: int, now: int) -> StatusError:
    """Return the error for a revision newer than the store's, such as one from another cluster."""
    causes = [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}]
    text = f"Timeout: Too large resource version: {wanted}, current: {now}"
    return StatusError("Timeout", text, details={"causes": causes, "retryAfterSeconds": 1})


def invalid(kind: str, group: str, name: str, causes: Sequence[Cause]) -> StatusError:
    """Return the Invalid error that lists all field errors of an object."""
    messages = [f"{cause.field}: {cause.message}" for cause in causes]
    summary = messages[0] if len(messages) == 1 else f"[{', '.join(messages)}]"
    group_kind = f"{kind}.{group}" if group else kind
    details: dict[str, Any] = {"name": name} if name else {}
    if group:
        details["group"] = group
    details |= {"kind": kind, "causes": [_cause(cause) for cause in causes]}
    return StatusError("Invalid", f'{group_kind} "{name}" is invalid: {summary}', details=details)


def _cause(cause: Cause) -> dict[str, str]:
    fields = {"reason": cause.reason, "message": cause.message}
    return {**fields, "field": cause.field} if cause.field else fields

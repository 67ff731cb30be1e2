"""The error codes of distribution-spec 1.1 ("Error Codes") and their response format."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from aiohttp import web

from labkit.base.errors import LabkitError
from labkit.daemon.http.routing import ErrorFormat

CODES: Mapping[str, tuple[int, str]] = {
    "BLOB_UNKNOWN": (404, "blob unknown to registry"),
    "BLOB_UPLOAD_INVALID": (400, "blob upload invalid"),
    "BLOB_UPLOAD_UNKNOWN": (404, "blob upload unknown to registry"),
    "DENIED": (403, "requested access to the resource is denied"),
    "DIGEST_INVALID": (400, "provided digest did not match uploaded content"),
    "MANIFEST_BLOB_UNKNOWN": (400, "blob unknown to registry"),
    "MANIFEST_INVALID": (400, "manifest invalid"),
    "MANIFEST_UNKNOWN": (404, "manifest unknown"),
    "NAME_INVALID": (400, "invalid repository name"),
    "NAME_UNKNOWN": (404, "repository name not known to registry"),
    "PAGINATION_NUMBER_INVALID": (400, "invalid number of results requested"),
    "RANGE_INVALID": (416, "invalid content range"),
    "SIZE_INVALID": (400, "provided length did not match content length"),
    "TAG_INVALID": (400, "manifest tag did not match URI"),
    "UNAUTHORIZED": (401, "authentication required"),
    "UNKNOWN": (500, "unknown error"),
    "UNSUPPORTED": (405, "The operation is unsupported."),
}
"""The HTTP status and default message of each error code."""


class RegistryError(LabkitError):
    """A registry error response; `headers` are sent with it (a challenge, an upload's range)."""

    def __init__(
        self,
        code: str,
        detail: Any = None,
        *,
        message: str = "",
        status: int = 0,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        default_status, default_message = CODES[code]
        super().__init__(message or default_message)
        self.code = code
        self.http_status = status or default_status
        self.detail = detail
        self.headers = dict(headers or {})


class RegistryErrorFormat(ErrorFormat):
    """The registry's error body: `{"errors": [{"code": …, "message": …, "detail": …}]}`."""

    def answer(self, status: int, message: str, error: LabkitError | None = None) -> web.Response:
        entry: dict[str, Any] = {"code": "UNKNOWN", "message": message}
        headers = {"Content-Type": "application/json"}
        if isinstance(error, RegistryError):
            entry["code"] = error.code
            headers |= error.headers
            if error.detail is not None:
                entry["detail"] = error.detail
        body = json.dumps({"errors": [entry]}, separators=(",", ":")).encode() + b"\n"
        return web.Response(status=status, body=body, headers=headers)

    def no_route(self, methods: Sequence[str]) -> web.Response:
        if methods:
            error = RegistryError("UNSUPPORTED", headers={"Allow": ", ".join(methods)})
        else:
            error = RegistryError("UNSUPPORTED", message="page not found", status=404)
        return self.answer(error.http_status, error.message, error)

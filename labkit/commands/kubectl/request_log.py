"""The log of API requests that `kubectl -v=6` and higher levels print."""

from __future__ import annotations

import http.client
import json
import os
import time
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any
from urllib.parse import urlencode

from labkit.client.kube import KubeClient
from labkit.client.kube_api import Query, RepeatedHeaders

URL_LEVEL = 6
_HEADER_LEVEL = 7
_BODY_LEVEL = 8
_BODY_LIMITS = {8: 1024, 9: 10240}


class LoggingClient(KubeClient):
    """An API client that logs its requests like client-go's debugging round tripper."""

    level = URL_LEVEL
    print_line: Callable[[str], None]

    def _log(self, text: str) -> None:
        now = datetime.now().astimezone()
        self.print_line(f"I{now:%m%d %H:%M:%S.%f} {os.getpid():7} request_log.py] {text}")

    def _log_body(self, title: str, body: Any) -> None:
        if self.level < _BODY_LEVEL or body is None:
            return
        text = body.decode(errors="replace") if isinstance(body, bytes) else json.dumps(body)
        limit = _BODY_LIMITS.get(self.level, len(text))
        rest = f" [truncated {len(text) - limit} chars]" if len(text) > limit else ""
        self._log(f"{title} Body: {text[:limit]}{rest}")

    def _send(
        self,
        connection: http.client.HTTPConnection,
        method: str,
        path: str,
        query: Query,
        body: Any,
        headers: Mapping[str, str],
    ) -> http.client.HTTPResponse:
        params = {
            name: "true" if value is True else value
            for name, value in (query or {}).items()
            if value not in (None, "", False)
        }
        url = f"{self.context.server}{path}?{urlencode(params, doseq=True)}".removesuffix("?")
        self._log_body("Request", body)
        if self.level >= _HEADER_LEVEL:
            self._log(f"{method} {url}")
            self._log("Request Headers:")
            for name, value in RepeatedHeaders({**self._headers, **headers}).items():
                self._log(f"    {name}: {value}")
            if self._token or self.context.basic_auth:
                self._log("    Authorization: <masked>")
        started = time.monotonic()
        response = super()._send(connection, method, path, query, body, headers)
        elapsed_ms = round((time.monotonic() - started) * 1000)
        subject = "Response Status:" if self.level >= _HEADER_LEVEL else f"{method} {url}"
        self._log(f"{subject} {response.status} {response.reason} in {elapsed_ms} milliseconds")
        return response

    def request(self, *args: Any, **kwargs: Any) -> tuple[Any, http.client.HTTPMessage]:
        """Send a request, and log the body of its response."""
        value, headers = super().request(*args, **kwargs)
        self._log_body("Response", value)
        return value, headers

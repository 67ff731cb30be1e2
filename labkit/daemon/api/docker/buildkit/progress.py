"""A build's events (see `buildkit_build`) as the messages of Control.Status."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import json
import time
from collections.abc import AsyncIterator, Mapping
from typing import Any

from labkit.base.dockerapi.build_sources import rule_url
from labkit.base.types import JsonDict
from labkit.daemon.api.docker.buildkit import messages
from labkit.daemon.api.docker.buildkit.messages import Message

_SOURCE_TYPE = "github.com/moby/buildkit/errdefs.Source+json"
_STDOUT = 1


def timestamp(time_ns: int) -> Message:
    seconds, nanos = divmod(time_ns, 1_000_000_000)
    return messages.Time(seconds=seconds, nanos=nanos)


def _encode(text: str) -> bytes:
    return text.encode(errors="replace")


class Progress:
    """The progress of one build, and the Dockerfile's excerpts for its errors and warnings."""

    def __init__(self, ref: str) -> None:
        self._ref = ref
        self._updates: asyncio.Queue[Message | None] = asyncio.Queue()
        self._running: dict[str, Message] = {}
        self._first_digest = ""
        self._dockerfile = ""
        self._spans: dict[int, int] = {}
        self._checks: list[Mapping[str, Any]] = []
        self.filename = "Dockerfile"

    async def updates(self) -> AsyncIterator[Message]:
        """Yield the messages until `close`."""
        while (update := await self._updates.get()) is not None:
            yield update

    async def emit(self, event: Mapping[str, Any]) -> None:
        """Process one event."""
        if "vertex" in event:
            self._update_vertex(event)
        elif "dockerfile" in event:
            self._dockerfile = event["dockerfile"]
        elif "spans" in event:
            self._spans = dict(event["spans"])
        elif "check" in event:
            check = event["check"]
            self._checks.append(check)
            text = f"{check['rule']}: {check['message']} (line {check['line']})"
            self._warn(text, rule_url(check["rule"]))
        elif "stream" in event:
            self._warn(event["stream"].strip().removeprefix("---> [Warning] "), "")

    def close(self) -> None:
        """End the messages. Steps that have not ended were cancelled."""
        for name in list(self._running):
            self._update_vertex({"vertex": name, "state": "ERROR", "reason": "context canceled"})
        self._updates.put_nowait(None)

    def _warn(self, text: str, url: str) -> None:
        warning = {"vertex": self._first_digest, "level": 1, "text": _encode(text), "url": url}
        self._updates.put_nowait(messages.Status(warnings=[warning]))

    def _update_vertex(self, event: Mapping[str, Any]) -> None:
        name, now, update = event["vertex"], timestamp(time.time_ns()), messages.Status()
        vertex = self._running.get(name)
        if vertex is None:
            # The client shows several builds together, and would merge steps of one digest.
            digest = f"sha256:{hashlib.sha256(_encode(self._ref + name)).hexdigest()}"
            vertex = messages.Vertex(digest=digest, name=_encode(name), started=now)
            self._running[name] = vertex
            self._first_digest = self._first_digest or digest
            update.vertexes.append(vertex)
        status, log = event.get("status", ""), event.get("log", "")
        if status.endswith(" done"):
            times = {"timestamp": now, "started": now, "completed": now}
            update.statuses.add(id=status.removesuffix(" done"), vertex=vertex.digest, **times)
        elif status or log:
            text = _encode(log or f"{status}\n")
            update.logs.add(vertex=vertex.digest, timestamp=now, stream=_STDOUT, text=text)
        if "state" in event:
            del self._running[name]
            vertex.completed.CopyFrom(now)
            vertex.cached = event["state"] == "CACHED"
            vertex.error = _encode(event.get("reason", ""))
            update.vertexes.append(vertex)
        self._updates.put_nowait(update)

    def _source(self) -> JsonDict:
        data = base64.b64encode(_encode(self._dockerfile)).decode()
        return {"filename": self.filename, "data": data}

    def _ranges(self, line: int) -> list[JsonDict]:
        return [{"start": {"line": line}, "end": {"line": self._spans.get(line, line)}}]

    def error_details(self, line: int) -> list[Message]:
        """Return what makes the client print the instruction at `line`; 0 is no line."""
        if not line:
            return []
        source = json.dumps({"info": self._source(), "ranges": self._ranges(line)})
        return [messages.ErrorDetail(type_url=_SOURCE_TYPE, value=source.encode())]

    def check_result(self) -> dict[str, bytes]:
        """Return the metadata from which the client prints the result of `--check`."""
        warnings = [
            {
                "ruleName": check["rule"],
                "url": rule_url(check["rule"]),
                "detail": check["message"],
                "location": {"ranges": self._ranges(check["line"])},
            }
            for check in self._checks
        ]
        result = json.dumps({"warnings": warnings, "sources": [self._source()]})
        return {"result.json": result.encode(), "result.statuscode": b"1" if warnings else b"0"}

"""What the rules may know about an engine. A query that fails yields nothing."""

from __future__ import annotations

import contextlib
import hashlib
import posixpath
import time
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import IO, TYPE_CHECKING, Any, NamedTuple, cast

from labkit.base.errors import LabkitError
from labkit.base.polling import wait_until
from labkit.base.types import Json

if TYPE_CHECKING:
    from labkit.client import Client


_TIMEOUT_S = 3.0
_HASHED_BYTES_MAX = 1 << 22
RULE_LINES, RULE_CHARACTERS = 40, 6000
"""How much of a log's end the rules search."""
_LIBRARIES = "lib,share,include,node_modules"


class FoundFile(NamedTuple):
    """A file of an image. `first_line` keeps a carriage return."""

    path: str
    first_line: str
    is_copied: bool = False
    """True if the user's build has copied it. Any other may be a namesake of another program's."""


def networks_of(container: Json) -> Mapping[str, Json]:
    """Return a container's endpoints by network, from its summary or its details."""
    return (container.get("NetworkSettings") or {}).get("Networks") or {}


class EngineEvidence:
    """The objects of an engine, fetched when a rule needs them."""

    def __init__(self, connect: Callable[[], Client]) -> None:
        self._connect = connect

    @cached_property
    def client(self) -> Client:
        return self._connect()

    def get(self, path: str, **query: Any) -> Any:
        """Return the JSON of a GET request, or an empty dict."""
        with contextlib.suppress(LabkitError, OSError, ValueError):
            return self.client.request("GET", path, query=query, timeout_s=_TIMEOUT_S).json() or {}
        return {}

    @cached_property
    def containers(self) -> Mapping[str, Json]:
        """The summaries of all containers by name, newest first."""
        rows = self.get("/containers/json", all=True)
        return {name.lstrip("/"): row for row in rows for name in row["Names"]}

    @cached_property
    def tags(self) -> list[str]:
        return sorted(tag for row in self.get("/images/json") for tag in row.get("RepoTags") or ())

    def has_image(self, name: str) -> bool:
        return name in self.tags or f"{name}:latest" in self.tags

    def may_be_own_image(self, image: str) -> bool:
        """Return whether the user may have built an image. Only the lab's engines record that."""
        return not self.client.lab_node or bool(self.get("/build/record", tag=image))

    def inspect(self, container: str) -> Json:
        return cast("Json", self.get(f"/containers/{container}/json"))

    def image_config(self, image: str) -> Json:
        return self.get(f"/images/{image}/json").get("Config") or {}

    def log_lines(self, container: str, count: int, *, until_s: float = 0) -> str:
        """Return the last lines of a container's stdout and stderr, or the last before a time."""
        from labkit.client.diagnosis.logs import last_lines  # most remarks read no log

        has_tty = self.inspect(container).get("Config", {}).get("Tty")
        path = f"/containers/{container}/logs"
        query = {"stdout": "1", "stderr": "1", "tail": str(count)}
        if until_s:  # the engine applies `tail` first
            query |= {"tail": "all", "until": f"{until_s:.6f}"}
        with (
            contextlib.suppress(LabkitError, OSError),
            self.client.open("GET", path, query=query, timeout_s=_TIMEOUT_S) as response,
        ):
            chunks = response.chunks() if has_tty else (data for _, data in response.frames())
            return last_lines(b"".join(chunks).decode(errors="replace"), count)
        return ""

    def has_empty_log(self, container: str) -> bool:
        return not self.log_lines(container, RULE_LINES).strip()

    def lifecycle_events(self, **filters: Sequence[str]) -> list[Json]:
        """Return the retained events that start and end the matching containers."""
        filters |= {"type": ["container"], "event": ["start", "kill", "oom", "die", "stop"]}
        query = {"since": "1", "until": f"{time.time():.6f}", "filters": filters}
        with contextlib.suppress(LabkitError, OSError, ValueError):
            return list(self.client.stream("GET", "/events", query=query, timeout_s=_TIMEOUT_S))
        return []

    def wait_for_exit(self, container: str, timeout_s: float) -> None:
        wait_until(
            lambda: self.inspect(container)["State"]["Status"] != "running", timeout_s, every_s=0.02
        )

    def find_file(self, image: str, name: str) -> FoundFile | None:
        """Return a file of this base name outside the libraries of one of the lab's images.

        One that the user's build has copied takes precedence.
        """
        import tarfile

        if not name or not self.client.lab_node:
            return None
        query = {"image": image, "name": name, "prune": _LIBRARIES}
        digests, first = self._copied_digests(image), None
        with (
            contextlib.suppress(LabkitError, OSError, tarfile.TarError),
            self.client.open("GET", "/build/files", query=query, timeout_s=_TIMEOUT_S) as response,
            tarfile.open(fileobj=cast("IO[bytes]", response), mode="r|", bufsize=1 << 16) as tar,
        ):
            for member in tar:
                path = posixpath.normpath(f"/{member.name}")
                if not path.endswith(f"/{name}") or member.isdir():
                    continue
                file = tar.extractfile(member) if member.isreg() else None
                content = file.read(_HASHED_BYTES_MAX) if file else b""
                is_copied = bool(file) and hashlib.sha256(content).hexdigest() in digests
                line = content[:200].partition(b"\n")[0].decode(errors="replace")
                if is_copied or not digests:
                    return FoundFile(path, line, is_copied)
                first = first or FoundFile(path, line)
        return first

    def _copied_digests(self, image: str) -> set[str]:
        """Return the SHA-256 of each file that an image's build has read from its context."""
        digests = set()
        for tag in self.get(f"/images/{image}/json").get("RepoTags") or ():
            for step in self.get("/build/record", tag=tag).get("steps", ()):
                digests |= {entry.rpartition(" ")[2] for entry in step["files"].values()}
        return digests

"""The engine's version numbers and headers. Imported before the daemon listens: keep it small."""

from __future__ import annotations

from labkit.base.version import DOCKER_API_VERSION, DOCKER_API_VERSION_MIN, DOCKER_VERSION

API_VERSION = DOCKER_API_VERSION
"""The newest supported Docker Engine API version, announced in `Api-Version`."""

API_VERSION_MIN = DOCKER_API_VERSION_MIN

ENGINE_VERSION = f"{DOCKER_VERSION}+labkit"
"""The Docker release whose behaviour is mirrored; the suffix marks this as a different program."""

SERVER_HEADER = f"Docker/{ENGINE_VERSION} (linux)"

VERSION_HEADERS = {
    "Api-Version": API_VERSION,
    "Docker-Experimental": "false",
    "Ostype": "linux",
    "Server": SERVER_HEADER,
}
"""The headers of every Docker API response."""

PING_HEADERS = {
    **VERSION_HEADERS,
    "Builder-Version": "1",
    "Cache-Control": "no-cache, no-store, must-revalidate",
    "Pragma": "no-cache",
    "Swarm": "inactive",
}
"""The headers of the `/_ping` response.

Builder 2 would invite clients to `POST /build?version=2`, an older form of BuildKit's API that the
engine lacks. Docker's client and Compose use buildx in either case.
"""

"""The version of labkit, and the upstream releases whose behaviour it follows."""

from __future__ import annotations

__version__ = "0.12.0"

DOCKER_VERSION = "28.2.2"
"""The Docker release that the engine and the client report."""
DOCKER_API_VERSION = "1.50"
"""The newest supported version of the Docker Engine API."""
DOCKER_API_VERSION_MIN = "1.24"

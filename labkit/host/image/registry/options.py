"""The options for connecting to registries. Empty values mean Docker's defaults."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

from labkit.host.image.registry.settings import certificate_dirs, read_settings


@dataclass(frozen=True, slots=True)
class RegistryOptions:
    """Credentials for one registry, and the lab's lists of mirrors and insecure ones."""

    username: str = ""
    password: str = ""
    identity_token: str = ""
    """An OAuth2 refresh token, as `docker login` stores for some registries."""
    registry_token: str = ""
    """A bearer token that is sent unchanged."""
    insecure: tuple[str, ...] = field(default_factory=lambda: read_settings().insecure)
    """The hosts, host:port pairs and CIDRs that may use plain HTTP; loopback always may."""
    mirrors: tuple[str, ...] = field(default_factory=lambda: read_settings().mirrors)
    """The base URLs that are tried before docker.io."""
    certificates: tuple[Path, ...] = field(default_factory=certificate_dirs)
    """The directories in which `HOST:PORT/*.crt` are additional certificate authorities."""
    connect_seconds: float = 10.0
    """The timeout for connecting and for the registry's first response."""
    parallel: int = field(default_factory=lambda: read_settings().downloads)
    """The maximum number of concurrent layer downloads."""
    parallel_uploads: int = field(default_factory=lambda: read_settings().uploads)
    attempts: int = field(default_factory=lambda: read_settings().attempts)
    """The number of attempts for each blob; the delay doubles from `pause_seconds`."""
    pause_seconds: float = 0.5
    course_mirror: str = ""
    """A base URL that replaces docker.io and its mirrors. A course has chosen it, not the user."""

    @property
    def is_anonymous(self) -> bool:
        """Return whether there are no credentials."""
        return not (self.username or self.identity_token or self.registry_token)

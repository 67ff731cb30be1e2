"""The options for connecting to registries. Empty values mean Docker's defaults.

The settings come from `LABKIT_HOME/etc/daemon.json` and two environment variables.
The file has Docker's format (dockerd's reference, "Daemon configuration file"). These keys are
read: `insecure-registries`, `registry-mirrors`, `max-concurrent-downloads`,
`max-concurrent-uploads`, `max-download-attempts`. Certificates use Docker's layout,
`certs.d/HOST:PORT/` (`*.crt` for authorities, `NAME.cert` with `NAME.key` for a client), first
below `LABKIT_HOME/etc` and then below `/etc/docker`.
"""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path

from labkit.base.lab.daemon_config import DaemonFile
from labkit.base.lab.paths import LabPaths

_SYSTEM_CERTS = Path("/etc/docker/certs.d")


@dataclass(frozen=True, slots=True)
class RegistrySettings:
    """The registry settings of daemon.json, with Docker's defaults."""

    insecure: tuple[str, ...] = ()
    mirrors: tuple[str, ...] = ()
    downloads: int = 3
    uploads: int = 5
    attempts: int = 5


def _etc_dir() -> Path:
    return LabPaths.from_environment().own.home / "etc"  # noqa: TID251 - the settings of the daemon that runs this


def certificate_dirs() -> tuple[Path, ...]:
    """Return the `certs.d` directories, in order of precedence."""
    return (_etc_dir() / "certs.d", _SYSTEM_CERTS)


def _env_list(variable: str) -> tuple[str, ...]:
    return tuple(os.getenv(variable, "").replace(",", " ").split())


def read_settings(file: Path | None = None) -> RegistrySettings:
    """Return the current settings; entries from the environment precede those from the file.

    Raises InvalidParameter naming the file and the invalid key.
    """
    daemon_file, defaults = DaemonFile(file), RegistrySettings()
    return RegistrySettings(
        insecure=(
            *_env_list("LABKIT_INSECURE_REGISTRIES"),
            *daemon_file.get_strings("insecure-registries"),
        ),
        mirrors=(
            *_env_list("LABKIT_REGISTRY_MIRRORS"),
            *daemon_file.get_strings("registry-mirrors"),
        ),
        downloads=daemon_file.get_positive_int("max-concurrent-downloads", defaults.downloads),
        uploads=daemon_file.get_positive_int("max-concurrent-uploads", defaults.uploads),
        attempts=daemon_file.get_positive_int("max-download-attempts", defaults.attempts),
    )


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

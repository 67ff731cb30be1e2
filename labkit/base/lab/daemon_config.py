"""Reader for daemon.json, Docker's configuration file, of which labkit supports a subset.

LABKIT_HOME/etc/daemon.json corresponds to /etc/docker/daemon.json. All keys are read through
DaemonFile, so that validation and error messages are consistent.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files import text_files
from labkit.base.lab.paths import LabPaths

KEYS = frozenset(
    {
        *("log-driver", "log-opts", "default-address-pools", "labels", "userns-remap"),
        *("registry-mirrors", "insecure-registries", "packages-keep-storage"),
        *("max-concurrent-downloads", "max-concurrent-uploads", "max-download-attempts"),
    }
)
"""The keys that labkit supports."""


class DaemonFile:
    """The current contents of daemon.json. A missing file counts as empty.

    Raises InvalidParameter, naming the file, if it cannot be read. Each getter raises it for a
    value of the wrong type.
    """

    def __init__(self, path: Path | None = None) -> None:
        self.path = path or LabPaths.from_environment().own.home / "etc" / "daemon.json"  # noqa: TID251 - the settings of the daemon that runs this
        try:
            values = text_files.read_settings(self.path.read_bytes(), self.path.name)
        except FileNotFoundError:
            values = {}
        except (OSError, InvalidParameter) as error:
            raise self.config_error(str(error)) from error
        # Templates write null for an unset key, which dockerd accepts.
        self.values: dict[str, Any] = {
            key: value for key, value in values.items() if value is not None or key not in KEYS
        }

    def config_error(self, why: str) -> InvalidParameter:
        """Return dockerd's error for an invalid file, with the supported keys as a hint."""
        return InvalidParameter(
            f"unable to configure the Docker daemon with file {self.path}: {why}",
            hint=f"supported keys: {', '.join(sorted(KEYS))}",
        )

    def get_strings(self, key: str) -> tuple[str, ...]:
        """Return the list of strings under `key`, empty if the key is missing."""
        values = self.values.get(key, [])
        if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
            raise self.config_error(f"{key} must be a list of strings")
        return tuple(values)

    def get_string(self, key: str) -> str:
        """Return the string under `key`, empty if the key is missing."""
        value = self.values.get(key, "")
        if not isinstance(value, str):
            raise self.config_error(f"{key} must be a string")
        return value

    def get_positive_int(self, key: str, default: int) -> int:
        """Return the integer under `key`, which must be at least 1, or `default`."""
        value = self.values.get(key, default)
        if not isinstance(value, int) or isinstance(value, bool) or value < 1:
            raise self.config_error(f"{key} must be a number of at least 1")
        return value

"""The runtimes a host can start containers with, by the names that `--runtime` takes."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.foreign.runtime import ForeignRuntime
from labkit.host.isolation.runtime import Runtime

DEFAULT_NAME = "labkit"
EXTERNAL_RUNTIMES = ("crun", "runc")
"""The runtimes that are searched for on PATH."""
_DEFAULT_ALIASES = frozenset({"", DEFAULT_NAME, "io.containerd.runc.v2"})


class Runtimes:
    """A registry of labkit's own runtime and the installed external runtimes."""

    def __init__(self, default: Runtime, *, programs: Mapping[str, str] | None = None) -> None:
        self.default = default
        if programs is None:
            search_path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
            paths = {name: shutil.which(name, path=search_path) for name in EXTERNAL_RUNTIMES}
            programs = {name: path for name, path in paths.items() if path}
        self._foreign = {name: ForeignRuntime(default, path) for name, path in programs.items()}

    def names(self) -> dict[str, dict[str, Any]]:
        """Return the runtimes as `docker info` lists them."""
        runtimes: dict[str, dict[str, Any]] = {DEFAULT_NAME: {"path": "labkit-shim"}}
        return runtimes | {name: {"path": runtime.path} for name, runtime in self._foreign.items()}

    def check(self, name: str) -> None:
        """Raise InvalidParameter, with Docker's message, if no runtime has this name."""
        if name not in _DEFAULT_ALIASES and name not in self._foreign:
            raise InvalidParameter(
                f"unknown or invalid runtime name: {name}",
                hint=f"available runtimes: {', '.join(self.names())}; crun and runc can be used "
                "once installed",
            )

    def get(self, name: str) -> Runtime | ForeignRuntime:
        """Return the runtime with this name. Raises InvalidParameter if there is none."""
        self.check(name)
        return self._foreign.get(name, self.default)

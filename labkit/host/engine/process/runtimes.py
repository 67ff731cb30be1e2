"""Selection of a container's runtime: `--runtime NAME`, or the default."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter

if TYPE_CHECKING:
    from labkit.host.engine.model.ports import AdditionalRuntimes, RuntimePort


_DEFAULT = frozenset({"", "labkit", "io.containerd.runc.v2"})


class Runtimes:
    """The runtimes of one host: the default and any additional installed ones."""

    def __init__(self, default: RuntimePort, further: AdditionalRuntimes | None = None) -> None:
        self.default = default
        self._additional = further

    def check(self, name: str) -> None:
        """Raise InvalidParameter with Docker's message if there is no such runtime."""
        if self._additional is not None:
            self._additional.check(name)
        elif name not in _DEFAULT:
            raise InvalidParameter(f"unknown or invalid runtime name: {name}")

    def names(self) -> dict[str, dict[str, Any]]:
        """Return the runtimes as `docker info` lists them."""
        if self._additional is None:
            return {"labkit": {"path": "labkit-shim"}}
        return self._additional.names()

    def get(self, name: str) -> RuntimePort:
        """Return the runtime for a container created with `--runtime name`.

        Raises like `check` if the runtime has since been uninstalled.
        """
        if self._additional is None or name in _DEFAULT:
            return self.default
        return self._additional.get(name)

"""The engine client of `--dry-run`, through which no request can change anything."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NoReturn

from labkit.base.errors import CommandError

if TYPE_CHECKING:
    from labkit.client import Client


class ReadOnlyClient:
    """A proxy for a client that passes reads on and refuses writes.

    Commands report the steps that they skip; this stops a step that a command fails to skip.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self.request = _reads_only(client.request)
        self.json = _reads_only(client.json)
        self.open = _reads_only(client.open)
        self.stream = _reads_only(client.stream)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def hijack(self, path: str, **_: Any) -> NoReturn:
        """Refuse to attach: input could change a container."""
        _refuse("POST", path)


def _reads_only(send: Callable[..., Any]) -> Callable[..., Any]:
    def checked(method: str, path: str, *args: Any, **kwargs: Any) -> Any:
        is_wait = method == "POST" and path.startswith("/containers/") and path.endswith("/wait")
        if method not in ("GET", "HEAD") and not is_wait:
            _refuse(method, path)
        return send(method, path, *args, **kwargs)

    return checked


def _refuse(method: str, path: str) -> NoReturn:
    raise CommandError(
        f"--dry-run cannot simulate {method} {path}; nothing was changed",
        hint="run the command without --dry-run to apply it",
    )

"""A kernel's request for a terminal, its validation, and the resulting command.

Only labkit's own clients can be started, and not through a shell. Arguments stay a list,
and only environment variables that select an engine are passed on.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter

ROUTE = "labkit"
"""The extension's URL prefix, under the server's base URL."""

ENVIRONMENT = frozenset(
    {
        *("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG", "DOCKER_CERT_PATH", "DOCKER_TLS"),
        *("DOCKER_TLS_VERIFY", "KUBECONFIG", "LABKIT_HOME", "LABKIT_RUN", "LABKIT_CHAPTER"),
        *("LABKIT_OWNER", "LABKIT_IMPLICIT_HOST", "LABKIT_DEFAULTS_TO_LAB", "DOCKER_API_VERSION"),
    }
)
_WORDS_MAX = 2_000
_CHARACTERS_MAX = 100_000
_START = "import sys; sys.path.append({root!r}); from labkit.cli import main; sys.exit(main())"
_CLIENTS = ("docker", "kubectl", "host")


@dataclass(frozen=True, slots=True)
class TerminalRequest:
    """A request for one terminal.

    `words` are the arguments of `program`, `cwd` is absolute, and `detach_keys` detach from the
    session without ending it.
    """

    words: tuple[str, ...]
    cwd: str
    environment: Mapping[str, str] = field(default_factory=dict)
    detach_keys: str = "\x10\x11"
    program: str = "docker"

    @property
    def argv(self) -> list[str]:
        """The command line of the client, run with the server's Python."""
        root = str(Path(__file__).resolve().parents[3])
        # -P: a docker.py or random.py in the notebook's directory must not be imported instead.
        return [sys.executable, "-P", "-c", _START.format(root=root), self.program, *self.words]


def read_request(body: object) -> TerminalRequest:
    """Validate and parse a request body. Raises InvalidParameter naming the invalid field."""
    if not isinstance(body, dict):
        raise InvalidParameter("a terminal request must be a JSON object")
    return TerminalRequest(
        _parse_args(body.get("words")),
        _parse_cwd(body.get("cwd")),
        _parse_environment(body.get("environment") or {}),
        _parse_detach_keys(body.get("detach_keys", "\x10\x11")),
        _parse_program(body.get("program", "docker")),
    )


def _parse_program(value: object) -> str:
    if not isinstance(value, str) or value not in _CLIENTS:
        raise InvalidParameter(f"'program' must be one of {', '.join(_CLIENTS)}")
    return value


def _parse_args(value: object) -> tuple[str, ...]:
    if not isinstance(value, list) or not value or not all(isinstance(w, str) for w in value):
        raise InvalidParameter("'words' must be a non-empty list of strings")
    if len(value) > _WORDS_MAX or sum(map(len, value)) > _CHARACTERS_MAX:
        raise InvalidParameter("'words' is too long for a command line")
    if any("\0" in arg for arg in value):
        raise InvalidParameter("'words' must not contain a zero byte")
    return tuple(value)


def _parse_cwd(value: object) -> str:
    if not isinstance(value, str) or "\0" in value or not Path(value).is_absolute():
        raise InvalidParameter("'cwd' must be an absolute path")
    if not Path(value).is_dir():
        raise InvalidParameter(f"'cwd' is not a directory: {value}")
    return value


def _parse_environment(variables: Any) -> dict[str, str]:
    if not isinstance(variables, dict):
        raise InvalidParameter("'environment' must be an object")
    for name, value in variables.items():
        if name not in ENVIRONMENT:
            raise InvalidParameter(
                f"'environment' may not set {name}", hint=f"only {', '.join(sorted(ENVIRONMENT))}"
            )
        if not isinstance(value, str) or "\0" in value:
            raise InvalidParameter(f"'environment': {name} must be text")
    return dict(variables)


def _parse_detach_keys(value: object) -> str:
    if not isinstance(value, str) or not 0 < len(value) <= 16:
        raise InvalidParameter("'detach_keys' must be one to sixteen characters")
    return value

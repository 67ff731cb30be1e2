"""Hints for commands that Docker accepts but that a beginner probably did not mean.

The command's output is unchanged; the hint is shown next to it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import pairwise
from shlex import quote
from typing import TYPE_CHECKING, Any

from labkit.base.variables import ENVIRONMENT

if TYPE_CHECKING:
    from labkit.client import Client

_NETWORK = re.compile(r"\.Networks\.(\w+)")


def remark(
    words: Sequence[str], said: str, environment: Mapping[str, str] = ENVIRONMENT
) -> str | None:
    """Return a hint for a successful command, or None. `said` is its last output."""
    if "<no value>" in said and "inspect" in words:
        return _no_value(" ".join(words))
    if any(word.startswith(("-e", "--env")) for word in words):
        return _lost_variable(words, environment)
    return _single_braces(words)


def host_network(words: Sequence[str], client: Client) -> str | None:
    """Return where a server listens that was started on the lab's `host` network."""
    if not {"host", "--network=host", "--net=host"} & set(words):
        return None
    flags = _flags(words)
    networks = [*flags.get("network", ()), *flags.get("net", ())]
    if not flags.get("detach") or "host" not in map(str, networks) or not client.lab_node:
        return None
    return (
        "the container’s host is the lab host, not the machine that runs this notebook: "
        "`%host curl localhost:PORT` reaches it there, and `-p` would publish a port here"
    )


def run_detached(words: Sequence[str]) -> str:
    """Return the advice after the interrupt of a `run` or a Compose `up` in the foreground."""
    flags = _flags(words)
    advice = (
        f"`{'run' if flags else 'up'} -d` starts it in the background, and leaves the cell free"
    )
    if flags.get("name") and not flags.get("rm"):
        advice += f". The container keeps its name until `%docker rm {quote(flags['name'])}`"
    return advice


def _single_braces(words: Sequence[str]) -> str | None:
    if any(word.startswith("{.") for word in words) and _flags(words).get("format"):
        return "a Go template has double braces: `{{.Name}}`"
    return None


def split_folder(words: Sequence[str], folder: str) -> str | None:
    """Return a hint if an unquoted `$(pwd)` was split at a space, otherwise None."""
    first, *rest = folder.split()
    if not rest:
        return None
    for word, following in pairwise(words):
        if word.endswith(first) and following.startswith(rest[0]):
            return (
                f"this directory is called “{folder}”, and unquoted that is {len(rest) + 1} words: "
                'write `"$(pwd)"` in double quotes'
            )
    return None


def _no_value(line: str) -> str:
    if (match := _NETWORK.search(line)) is not None:
        return (
            f"this container is in no network called {match.group(1)} (the default one’s name on "
            "Windows): here the network is called bridge, unless you chose another"
        )
    return "the template names a field that is not there: `-f '{{json .}}'` shows all there are"


def _flags(words: Sequence[str]) -> Mapping[str, Any]:
    from labkit.commands.advice.typed_line import read_line
    from labkit.commands.docker import COMMANDS

    return read_line(COMMANDS, "", words).flags.values


def _lost_variable(words: Sequence[str], environment: Mapping[str, str]) -> str | None:
    for variable in _flags(words).get("env") or ():
        if "=" not in variable and variable not in environment:
            name, _, value = re.sub(r"[+:]", "=", variable, count=1).partition("=")
            setting = quote(f"{name}={value or 'VALUE'}")
            return (
                f"“{variable}” has no =, so it names a variable of your own "
                "environment, and "
                f"there is none: nothing was set. Write `-e {setting}`"
            )
    return None

"""The `docker` command line with Compose as its CLI plugin: `main` runs a command, `complete`
proposes the next word.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.commands.docker import dispatch
from labkit.commands.docker.dispatch import COMMANDS

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.grammar.completion import Completion
    from labkit.commands.surface import Surface


_COMMANDS_THAT_NAME = {
    "containers": [["logs"]],
    "images": [["run"]],
    "networks": [["network", "inspect"]],
    "all": [["logs"], ["run"]],
}


def _compose(argv: Sequence[str], *, client: Client, surface: Surface, cwd: Path) -> int:
    from labkit.commands.compose import main as compose

    return compose(argv, client=client, surface=surface, cwd=cwd)


def main(argv: Sequence[str], *, client: Client, surface: Surface, cwd: Path) -> int:
    """Run `docker ARGV`, with Compose as a CLI plugin, and return the exit status."""
    plugins = {"compose": _compose}
    return dispatch.main(argv, client=client, surface=surface, cwd=cwd, plugins=plugins)


def existing_names(kind: str, client: Client) -> list[str]:
    """Return the names of `containers`, `images`, `networks` or `all`, for spelling suggestions."""
    names: list[str] = []
    for words in _COMMANDS_THAT_NAME.get(kind, ()):
        with contextlib.suppress(LabkitError, OSError, ValueError):
            names += [entry.text for entry in complete(words, "", client=client)]
    return names


def complete(words: Sequence[str], current: str, *, client: Client) -> list[Completion]:
    """Return the completions of `current` after `words` (which exclude `docker`).

    Container and image names come from the engine, and are omitted if it takes more than 100 ms.
    """
    from labkit.commands.grammar.completion import Completion, propose

    if words[:1] == ["compose"]:
        from labkit.commands.compose import complete as complete_compose

        return complete_compose(words[1:], current, client=client, cwd=Path.cwd())
    completions = propose(COMMANDS, words, current, client)
    if not words and current and "compose".startswith(current):
        completions.append(Completion("compose", "command", "Docker Compose"))
    return completions

"""`%host` and `%%host`: commands on the lab host, where docker0 and /var/lib/docker are."""

from __future__ import annotations

import re
from collections.abc import Sequence

from labkit.base.errors import InvalidParameter
from labkit.jupyter.magics.grammar import substitute_text
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.results import Lines, Rows
from labkit.jupyter.magics.surface import NotebookSurface

_NODE = r"\s*--node[= ]\s*\S+"
_END_OF_INPUT = b"\x04"


def run_host(
    notebook: NotebookKernel, text: str, cell: str | None, *, keep: bool
) -> Rows | Lines | None:
    """Run a line, or a cell as an sh script, on the lab host or, with `--node NAME`, on a node."""

    def work(surface: NotebookSurface) -> int:
        from labkit.client.targets.selection import require_lab_engine
        from labkit.commands.lab.host import execute, is_interactive

        require_lab_engine("%host", "the lab host", selection=notebook.selection)
        if cell is None and surface.interactive and re.fullmatch(rf"{_NODE}\s*", text):
            return open_shell(notebook, notebook.parse(text).words, surface)
        argv = _argv(notebook, text, cell)
        if is_interactive(argv) and surface.has_sessions:
            return open_shell(notebook, argv, surface)
        return execute(notebook.lab(), argv, surface)

    return notebook.guard(work, keep=keep)


def open_shell(notebook: NotebookKernel, argv: Sequence[str], surface: NotebookSurface) -> int:
    """Run `labkit host ARGV` in a terminal in the cell."""
    from labkit.jupyter.magics.terminal import open_terminal

    return open_terminal(argv, _END_OF_INPUT, surface, notebook.selection, "host")


def _argv(notebook: NotebookKernel, text: str, cell: str | None) -> list[str]:
    """Return the command of a line or cell, wrapped in sh if it uses shell syntax."""
    if match := re.match(_NODE, text):
        return [*notebook.parse(match[0]).words, *_argv(notebook, text[match.end() :], cell)]
    line = notebook.parse(text)
    if cell is not None:
        # The line's arguments become the script's $1, $2, …
        return ["sh", "-c", cell, "sh", *line.words]
    if line.background:
        raise InvalidParameter("%host does not run in the background", hint="remove the final &")
    if not line.words and not line.tail:
        raise InvalidParameter("%host needs a command", hint="%host ip address")
    if line.tail:
        return ["sh", "-c", substitute_text(text, notebook.namespace)]
    return list(line.words)

"""`%docker-compose`, `%docker-machine` and `%minikube`, as course notes spell them."""

from __future__ import annotations

from typing import Any

from labkit.commands.lab.host import is_interactive
from labkit.commands.lab.machine_tools import translate
from labkit.jupyter.magics.compose import run_compose
from labkit.jupyter.magics.host import open_shell
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.surface import NotebookSurface


def run_other_tool(notebook: NotebookKernel, program: str, text: str, *, keep: bool) -> Any:
    """Run the lab's equivalent of one line of `program`."""
    if program == "docker-compose":
        return run_compose(notebook, text, None, keep=keep)

    def work(surface: NotebookSurface) -> int:
        line = notebook.parse(text)
        if line.words[:1] == ("ssh",) and not line.tail and surface.has_sessions:
            argv = translate(program, line.words)[0][1:]
            if is_interactive(argv):
                return open_shell(notebook, argv, surface)
        return notebook.run_shell(line.script([program]), surface)

    return notebook.guard(work, keep=keep, stdin=None)

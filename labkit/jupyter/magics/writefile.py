"""`%%writefile FILE && COMMAND`: IPython's magic, and then a command that uses the file."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from labkit.jupyter.magics.definitions import MAGICS
from labkit.lessons.cells.execution import execute
from labkit.records.course.writefile_cell import split_command

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.jupyter.magics.line import NotebookKernel


_CALLER_DEPTH = 4  # `_dispatch`, the magic, `run_cell_magic`, and the code that calls that
_ESCAPE_OR_PYTHON = re.compile(r"!|[\w.]+\(|\w+ += ")


def ipythons_writefile(shell: InteractiveShell) -> Any:
    """Return the magic that this one replaces."""
    return shell.magics_manager.registry["OSMagics"].writefile


def run_writefile(notebook: NotebookKernel, line: str, cell: str) -> None:
    """Write the file, and run what follows `&&`. Raises what IPython's magic raises."""
    from IPython.core.error import UsageError

    shell = notebook.shell
    arguments, command = split_command(line)
    if command == "":
        raise UsageError("a command must follow &&, on the same line")
    ipythons_writefile(shell)(shell.var_expand(arguments, depth=_CALLER_DEPTH), cell)
    if command is None:
        return
    bare = command.removeprefix("%")
    program = bare.partition(" ")[0]
    is_ours = program == "helm" or any(magic.name == program for magic in MAGICS)
    if (is_ours or bare != command) and shell.find_line_magic(program):
        execute(shell, f"%{bare}", shell.user_ns)
    elif _ESCAPE_OR_PYTHON.match(command):
        execute(shell, command, shell.user_ns)
    else:  # a shell command needs no `!` here
        script = shell.var_expand(bare, depth=_CALLER_DEPTH)
        notebook.guard(lambda surface: notebook.run_shell(script, surface), keep=False)

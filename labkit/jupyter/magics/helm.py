"""`%helm`, which is an alias so that a notebook may redefine it with `%alias`."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from IPython.core.alias import Alias

from labkit.jupyter.magics.assignment import is_result_used

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.jupyter.magics.line import NotebookKernel
    from labkit.jupyter.magics.results import Lines, Rows


class HelmAlias(Alias):
    """An alias that returns its output if that is assigned, as labkit's magics do."""

    def __init__(self, shell: InteractiveShell, notebook: Callable[[], NotebookKernel]) -> None:
        self._command = shlex.join([sys.executable, "-m", "labkit.client.ownership.helm"])
        self._notebook = notebook
        super().__init__(shell, "helm", self._command.replace("%", "%%"))  # type: ignore[no-untyped-call]
        self.__doc__ = "Helm, on the lab's cluster. See `%helm --help`."

    def __call__(self, rest: str = "") -> Rows | Lines | None:
        if not is_result_used():
            super().__call__(rest)  # type: ignore[no-untyped-call]
            return None
        notebook, script = self._notebook(), f"{self._command} {rest}"
        return notebook.guard(lambda surface: notebook.run_shell(script, surface), keep=True)

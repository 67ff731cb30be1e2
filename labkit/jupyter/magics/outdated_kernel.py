"""Detection of an update of labkit under an open kernel.

Modules are imported on first use, so the kernel would then mix old modules with new ones.
"""

from __future__ import annotations

import sys
import threading
import time
import traceback
from typing import TYPE_CHECKING, Any

from labkit.base.source_identity import source_identity
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


RESTART_ADVICE = (
    "labkit was updated after this kernel had loaded it. Restart the kernel (Kernel > Restart "
    "Kernel); your containers and answers stay."
)
_INTERVAL_S = 2.0  # a check takes milliseconds, which would add up in Run All
_loaded_identity: list[str] = []


def is_outdated() -> bool:
    """Return whether the source has changed since the extension was first loaded."""
    return bool(_loaded_identity) and source_identity() != _loaded_identity[0]


class UpdateWatcher(Stage):
    """The stage that asks for a restart: before a cell, and in place of an ImportError."""

    slot = Slot.UPDATE

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell
        self._next_check = time.monotonic() + _INTERVAL_S

    def install(self) -> None:
        """Add the stage. An exception handler of the user's is left in place."""
        # Nobody can restart a grader's shell, and the check reads every file's status.
        if not _loaded_identity and pipeline_of(self._shell).mode != "grader":
            threading.Thread(
                target=lambda: _loaded_identity.append(source_identity()), name="labkit-source"
            ).start()
        pipeline_of(self._shell).add(self)
        if not self._shell.custom_exceptions:
            # An editable install raises FileNotFoundError for a module that has moved.
            self._shell.set_custom_exc((ImportError, FileNotFoundError), _show_import_error)

    def uninstall(self) -> None:
        """Remove the stage."""
        pipeline_of(self._shell).remove(self.slot)

    def start_cell(self, _cell: CellRun) -> None:
        if time.monotonic() >= self._next_check:
            self._next_check = time.monotonic() + _INTERVAL_S
            if is_outdated():
                self._next_check = float("inf")
                print(RESTART_ADVICE, file=sys.stderr)


def _show_import_error(
    shell: InteractiveShell, _type: type, error: Exception, stack: Any, **_: Any
) -> None:
    modules = [frame.f_globals.get("__name__") for frame, _ in traceback.walk_tb(stack)]
    packages = {str(name).split(".")[0] for name in (*modules, getattr(error, "name", None))}
    if "labkit" in packages and is_outdated():
        vars(error)["_render_traceback_"] = lambda: [RESTART_ADVICE]
    shell.showtraceback((type(error), error, stack), running_compiled_code=True)

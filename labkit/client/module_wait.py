"""A progress bar for the kernel modules that `make lab` builds in the background."""

from __future__ import annotations

import sys
import time

from labkit.base.output.cell_phase import phase
from labkit.base.packages.uml_modules import build_percent

_TITLE = "Waiting for the kernel's network modules, which are built once"
_POLL_S = 0.5
_BAR_CELLS = 10


def _print_bar(percent: int) -> None:
    bar = "=" * (percent * _BAR_CELLS // 100)
    print(f"\r{_TITLE} [{bar:{_BAR_CELLS}}] {percent}%", end="", file=sys.stderr, flush=True)


def wait_for_modules() -> None:
    """Return when no build of the modules runs, whether it has succeeded or not."""
    if build_percent() is None:
        return
    is_terminal, shown = "ipykernel" not in sys.modules, None
    try:
        with phase(_TITLE) as waiting:
            while (percent := build_percent()) is not None:
                waiting.detail = f"{percent}%"
                if is_terminal and percent != shown:
                    _print_bar(percent)
                    shown = percent
                time.sleep(_POLL_S)
    finally:
        if is_terminal:
            print(file=sys.stderr)

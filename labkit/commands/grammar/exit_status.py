"""Conversion of a command's failure to a message, a hint and an exit code."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


def run_reporting_errors(work: Callable[[], int], surface: Surface) -> int:
    """Run `work` and return its exit code, printing user errors instead of raising them."""
    from http.client import IncompleteRead  # Tab completion imports this module, and needs no HTTP

    try:
        return work()
    except LabkitError as error:
        text = getattr(error, "sentence", error.message)
        if text:
            surface.err(f"{text}\n")
        if error.hint:
            surface.error_hint(error.hint)
        return error.exit_code if isinstance(error, CommandError) else 1
    except (IncompleteRead, ConnectionResetError):
        surface.err(
            "unexpected EOF: the server closed the connection in the middle of its response\n"
        )
        surface.hint("run `labkit status` to check whether the lab is up")
        return 1
    except BrokenPipeError:
        return 1  # the reader closed the pipe
    except KeyboardInterrupt:
        return 130

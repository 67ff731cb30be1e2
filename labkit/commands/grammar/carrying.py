"""How a command ends: its failure becomes text, a hint and an exit code."""

from __future__ import annotations

from collections.abc import Callable
from http.client import IncompleteRead
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError

if TYPE_CHECKING:
    from labkit.commands.surface import Surface

__all__ = ["carry_out"]


def carry_out(work: Callable[[], int], surface: Surface) -> int:
    """The exit code of `work`; nothing that a user did is raised."""
    try:
        return work()
    except LabkitError as error:
        text = getattr(error, "sentence", error.message)
        if text:
            surface.err(f"{text}\n")
        if error.hint:
            surface.hint(error.hint)
        return error.exit_code if isinstance(error, CommandError) else 1
    except (IncompleteRead, ConnectionResetError):
        surface.err("unexpected EOF: the server ended in the middle of its answer\n")
        surface.hint("`labkit status` says whether the lab is up")
        return 1
    except BrokenPipeError:
        return 1  # whoever read our output has enough
    except KeyboardInterrupt:
        return 130

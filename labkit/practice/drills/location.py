"""The lab in which a drill or a practice exam runs.

It starts in the selected lab, because a command cannot change the environment of the shell or
script that runs it. Notebooks and labkit's interactive shells select the lab `practice` first. The
lab's name is stored with the drill, and later commands use that lab.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial, wraps
from typing import TypeVar

from labkit.client import LabClient, ensure_daemon, inherited
from labkit.client.lab_selection import (
    current_name,
    find_lab,
    in_lesson_lab,
    title_of,
)
from labkit.client.lesson_labs import use
from labkit.commands.grammar.tree import Call
from labkit.practice.drills.current import stored_lab
from labkit.practice.drills.session import program, say
from labkit.records.labs.labs import PRACTICE, is_enabled

_T = TypeVar("_T")


@contextmanager
def in_lab(call: Call, name: str) -> Iterator[Call]:
    """Resume a lab, and provide `call` with a client of it until the block ends."""
    paths = call.selection.paths
    if name == current_name(paths):
        yield call
        return
    lab = find_lab(name, paths)
    selection = in_lesson_lab(call.selection, lab)
    with closing(LabClient(selection, timeout_s=None)) as client:
        client.wake = partial(ensure_daemon, selection.paths)
        if lab:
            use(lab)
        yield replace(call, client=client)


def in_lab_of(command: str) -> Callable[[Callable[[Call], _T]], Callable[[Call], _T]]:
    """Return a decorator that runs a handler in the lab of the current `drill` or `exam`."""

    def decorate(handler: Callable[[Call], _T]) -> Callable[[Call], _T]:
        @wraps(handler)
        def run(call: Call) -> _T:
            paths = call.selection.paths
            current = current_name(paths)
            with in_lab(call, stored_lab(command, paths) or current) as redirected:
                result = handler(redirected)
            name = stored_lab(command, paths)
            if name and name != current and program(call) == "labkit":
                here = title_of(current)
                say(call, "", f"The {command} is in {title_of(name)}, but this shell uses {here}:")
                say(call, f'    eval "$(labkit env {name})"')
            return result

        return run

    return decorate


def announce(call: Call, command: str) -> None:
    """Tell a shell outside `practice` where its new drill or exam is."""
    current = current_name(call.selection.paths)
    if program(call) == "labkit":
        name_ignored_settings(call, command)
    if program(call) == "labkit" and is_enabled() and current != PRACTICE:
        call.surface.hint(
            f"This {command} is in {title_of(current)}, which this shell uses. To keep the "
            f'next one apart, first run: eval "$(labkit env {PRACTICE})"'
        )


def name_ignored_settings(call: Call, command: str, env: str = "labkit env") -> None:
    """Name the settings that a drill or an exam sets aside. It cannot change its shell's."""
    _, settings = inherited.for_lesson(call.selection, needs_lab=True)
    if settings and program(call) == "labkit":
        call.surface.err(
            f"This {command} ignores {settings}, but your own commands in this shell do not. "
            f'Before you type any, run: eval "$({env})"\n'
        )
    elif settings:
        say(call, inherited.notice(settings))

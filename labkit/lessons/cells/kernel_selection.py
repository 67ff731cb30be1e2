"""The one place where a kernel changes its own environment.

The learner's Python, docker-py, Helm and `!` lines find the lab only through variables, so every
switch of lab, engine or owner is published there. The learner changes them too, as with
`%env DOCKER_HOST=…`, so each cell and each magic line begins by reading them.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from labkit.base.variables import ENVIRONMENT, replace_environment  # noqa: TID251 - the code in cells reads variables
from labkit.client.selection import Selection


def publish(selection: Selection) -> Selection:
    """Make the kernel's own code and its children follow a selection, and return it."""
    replace_environment(selection.environment())
    return selection


def return_to(earlier: Selection, selection: Selection) -> Selection:
    """Publish the lab, the engine and the cluster of `earlier`, with the owner of `selection`."""
    chapter, owner, cell_run = selection.chapter, selection.owner, selection.cell_run
    earlier = _with_docker_config(earlier, selection)
    return publish(replace(earlier, chapter=chapter, owner=owner, cell_run=cell_run))


@contextmanager
def selecting(selection: Selection) -> Iterator[None]:
    """Publish a selection until the block ends. A DOCKER_CONFIG that the block sets stays."""
    previous = Selection.from_environment()  # noqa: TID251 - an entrance
    try:
        publish(selection)
        yield
    finally:
        current = Selection.from_environment()  # noqa: TID251 - an entrance
        if current.engine.config_dir != selection.engine.config_dir:
            previous = _with_docker_config(previous, current)
        publish(previous)


def _with_docker_config(selection: Selection, source: Selection) -> Selection:
    """Return `selection` with the DOCKER_CONFIG of `source`, in which a lesson hides its logins."""
    name = "DOCKER_CONFIG"
    value = source.engine.variables.get(name)
    return selection.with_variables({name: value}) if value else selection.without([name])


def switch_owner(selection: Selection) -> Selection:
    """Publish a selection whose owner or step has changed, and return it. Raises SystemFailure.

    The files in the owner's work directories are backed up for the length of each step.
    """
    from labkit.client.ownership import files

    files.record_written()
    publish(selection)
    if actor := selection.actor:
        files.watch(actor.owner, selection.paths)
    return selection


@contextmanager
def acting_for(selection: Selection, owner: str, step: str) -> Iterator[Selection]:
    """Record the objects that the block's code creates as those of an owner's step."""
    try:
        yield switch_owner(selection.acting_for(owner, step))
    finally:  # that code may have selected another engine
        switch_owner(replace(Selection.from_environment(), owner=selection.owner))  # noqa: TID251 - an entrance


def set_variables(changes: Mapping[str, str | None]) -> None:
    """Set variables as `%env` does. None removes one."""
    variables = {**ENVIRONMENT, **changes}
    replace_environment({name: value for name, value in variables.items() if value is not None})


@contextmanager
def with_variables(changes: Mapping[str, str | None]) -> Iterator[None]:
    """Set variables until the block ends. What the block does to any others stays."""
    previous = {name: os.getenv(name) for name in changes}
    try:
        set_variables(changes)
        yield
    finally:
        set_variables(previous)

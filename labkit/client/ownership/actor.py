"""The owner and step that this process acts for.

They are in the environment, so pipelines, shell escapes and background jobs inherit them.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

from labkit.client.actor import CHAPTER_VARIABLE as CHAPTER_VARIABLE
from labkit.client.actor import OWNER_VARIABLE as OWNER_VARIABLE
from labkit.client.actor import Actor as Actor


def current() -> Actor | None:
    """Return who this process acts for, or None if it acts for the user."""
    value = os.environ.get(OWNER_VARIABLE)
    if value is None:
        chapter = os.environ.get(CHAPTER_VARIABLE)
        return Actor(f"chapter:{chapter}") if chapter else None
    owner, _, step = value.partition("/")
    return Actor(owner, step) if owner else None


def act_for(owner: str | None, step: str | None = None) -> None:
    """Act for `owner` from now on, or for the user if it is None."""
    _switch(f"{owner}/{step or ''}" if owner else "")


@contextmanager
def acting_for(owner: str | None, step: str | None = None) -> Iterator[None]:
    """Act for `owner`, or for the user if it is None, until the block ends."""
    previous = os.environ.get(OWNER_VARIABLE)
    try:
        act_for(owner, step)
        yield
    finally:
        _switch(previous)


def _switch(value: str | None) -> None:
    from labkit.client.ownership import files

    files.record_written()
    if value is None:
        os.environ.pop(OWNER_VARIABLE, None)
    else:
        os.environ[OWNER_VARIABLE] = value
    if actor := current():
        files.watch(actor.owner)

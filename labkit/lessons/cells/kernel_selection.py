"""The one place where a kernel changes its own environment.

The learner's Python, docker-py, Helm and `!` lines find the lab only through variables, so every
switch of lab, engine or owner is published there. The learner changes them too, as with
`%env DOCKER_HOST=…`, so each cell and each magic line begins by reading them.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from labkit.base.variables import ENVIRONMENT, replace_environment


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

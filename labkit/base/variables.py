"""This process's environment. It is an input and an output, and never labkit's memory.

Ruff forbids `os.environ` in all other source files, and `replace_environment` without a reason.
"""

from __future__ import annotations

import os
from collections.abc import Mapping

ENVIRONMENT: Mapping[str, str] = os.environ
"""The current variables, typed so that mypy refuses a change."""


def replace_environment(variables: Mapping[str, str]) -> None:
    """Give this process the environment that a child would get.

    That is for a process which itself runs the user's code, or a library that reads variables: in a
    kernel, `docker.from_env()` must reach the same lab as `%docker`.
    """
    variables = dict(variables)
    for name in os.environ.keys() - variables.keys():
        del os.environ[name]
    os.environ.update(variables.items() - os.environ.items())

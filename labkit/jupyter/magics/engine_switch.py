"""Applying `!eval $(minikube docker-env)` and similar lines to the kernel's own environment.

Otherwise their variables would be lost when the line's shell exits.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys

from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import set_variables

_EVAL = re.compile(r"""\s*eval\s+"?(?:\$\(|`)\s*([^()`;|&]+)[)`]"?\s*(?:#.*)?""")
_PRINTS_VARIABLES = re.compile(r"(docker-machine|labkit)\s+env\b|(minikube|labkit)\s.*docker-env")
_ENGINE_VARIABLES = ("DOCKER_HOST", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH")


def env_command(line: str) -> str | None:
    """Return the inner command if the whole line evaluates the variables that select an engine."""
    match = _EVAL.fullmatch(line)
    if match and _PRINTS_VARIABLES.match(match[1]):
        return match[1]
    return None


def switch_engine(command: str) -> int:
    """Run `command`, give this kernel the engine that it prints, and return its exit status."""
    result = subprocess.run(
        ["/bin/sh", "-c", command],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    sys.stderr.write(result.stderr)
    if result.returncode:
        return result.returncode
    statements = re.findall(r"(?m)^(export|unset) (DOCKER_.*?);?$", result.stdout)
    if not statements:
        print(f"{result.stdout}{command} printed no variables for sh.", file=sys.stderr)
        return 1
    changes: dict[str, str | None] = {}
    for verb, operands in statements:
        for operand in shlex.split(operands):
            name, _, value = operand.partition("=")
            if name in _ENGINE_VARIABLES:
                changes[name] = value if verb == "export" else None
    set_variables(changes)
    if host := Selection.from_environment().engine.host:  # noqa: TID251 - an entrance
        print(f"This notebook now uses the engine at {host}. To return: %env DOCKER_HOST=")
    else:
        print("This notebook uses its default engine again.")
    return 0

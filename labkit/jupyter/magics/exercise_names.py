"""The Python names of an exercise, which its lab keeps for the next kernel.

Running the given cells again would reset what the learner has repaired. So the lab records every
cell's imports and functions, and the given cells' plain variables. The learner's variables are left
out, because they may hold passwords.
"""

from __future__ import annotations

import ast
import json
import re
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.files.stored_file import replace_file
from labkit.client.inherited import chosen_environment
from labkit.client.lesson_variables import record_variables
from labkit.lessons.cells.kernel_selection import set_variables

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

_SECTIONS = ("definitions", "variables", "environment")
_MAX_VALUE_CHARACTERS = 200_000
_WORD = re.compile(r"\d+|'[^\s'\\]{1,200}'")
"""The `repr` of a value that terminals get too, such as a port."""
_PLAIN_TYPES = (str, bytes, int, float, list, tuple, dict, set)


class SavedNames:
    """The record of one lab, and the shell whose names it holds."""

    def __init__(self, shell: InteractiveShell, lab_home: Path) -> None:
        self._shell = shell
        self._path = lab_home / "kernel-names.json"

    def _read(self) -> dict[str, dict[str, str]]:
        try:
            stored = json.loads(self._path.read_bytes())
            return {section: dict(stored[section]) for section in _SECTIONS}
        except (OSError, ValueError, KeyError, TypeError):
            return {section: {} for section in _SECTIONS}

    def record(self, source: str, environment_before: Mapping[str, str], *, is_given: bool) -> None:
        """Record what a cell that has just run defines."""
        try:
            tree = ast.parse(self._shell.transform_cell(source))
        except (SyntaxError, ValueError):
            return
        names = self._read()
        for node in tree.body:
            if isinstance(node, (ast.Import, ast.ImportFrom, ast.FunctionDef)):
                code = ast.unparse(node)
                key = getattr(node, "name", code)
                names["definitions"].pop(key, None)  # it may need a later import now
                names["definitions"][key] = code
        if is_given:
            names["variables"] |= self._plain_variables(tree)
            for name, value in chosen_environment().items() - environment_before.items():
                if not name.startswith(("LABKIT_", "SET_ASIDE_")) and name not in ("PATH", "PWD"):
                    names["environment"][name] = value
        words = {
            n: text.strip("'") for n, text in names["variables"].items() if _WORD.fullmatch(text)
        }
        record_variables(self._path.parent, words | names["environment"])
        if names != self._read():
            with suppress(OSError):  # a full disk must not fail the learner's cell
                replace_file(self._path, json.dumps(names))

    def _plain_variables(self, tree: ast.Module) -> dict[str, str]:
        assigned = {"seed"}  # its cell comes before the one that loads labkit
        for node in ast.walk(tree):
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                assigned.add(node.id)
        variables = {}
        for name in assigned:
            value = self._shell.user_ns.get(name)
            if isinstance(value, _PLAIN_TYPES) and len(repr(value)) <= _MAX_VALUE_CHARACTERS:
                variables[name] = repr(value)
        return variables

    def restore(self) -> list[str]:
        """Define the recorded names that the shell lacks. Return those of environment variables."""
        names, namespace = self._read(), self._shell.user_ns
        set_variables(names["environment"])
        for name, text in names["variables"].items():
            with suppress(SyntaxError, ValueError):  # such as a list of objects
                namespace.setdefault(name, ast.literal_eval(text))
        for name, code in names["definitions"].items():
            try:
                if name not in namespace:
                    self._shell.ex(code)
            except Exception as error:  # noqa: BLE001 - it is the learner's code
                print(f"cannot restore `{name}`; run its cell again: {error}", file=sys.stderr)
        return list(names["environment"])

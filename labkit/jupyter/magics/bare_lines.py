"""Commands without `%` in a cell of several lines. IPython's automagic reads only single lines."""

from __future__ import annotations

import ast
import keyword
import re
import tokenize
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.lessons.cells.pipeline import Slot, Stage, pipeline_of

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_COMMAND = re.compile(
    r"\s*(?:docker(?:-compose|-machine)?|kubectl|minikube|compose|swarm) +(-{0,2}[A-Za-z]\w*)"
)
_EVAL = re.compile(r'\s*eval +"?(\$\(|`)')
_CELL_MAGIC = re.compile(r"(\s*#.*\n)*\s*%%")  # a task's label may stand above it
_ABOVE_CELL_MAGIC = re.compile(r"(?:\s*#.*\n)+\s*(?=%%\w)")
_SHELL_LOOP = re.compile(
    r"^(?:for \w+ in|while|until) .*(?:;|\n) *do\b(?:.*\bdone|(?s:.*?)^done)\b.*", re.MULTILINE
)
_ESCAPED = re.compile(r"\s*([\w, ]+=\s*)?[%!]")


class BareLines(Stage):
    """The stage that adds the `%` to command lines, and leaves valid Python alone."""

    slot = Slot.BARE_LINES

    def __init__(self, shell: InteractiveShell) -> None:
        self._shell = shell

    def transform(self, lines: list[str]) -> list[str]:
        if re.fullmatch(r"%%\w+ +(--help|-h)\s*", "".join(lines)):
            return [*lines, "\n"]  # IPython refuses a cell magic without a body
        # IPython accepts a cell magic only in the first line, where `# YOUR CODE HERE` stands.
        # A chapter's tutor first reads the comments, and then removes them itself.
        comments = _ABOVE_CELL_MAGIC.match("".join(lines))
        if comments and not pipeline_of(self._shell).has(Slot.CHAPTER):
            return comments.string[comments.end() :].splitlines(keepends=True)
        if not self._shell.automagic or _CELL_MAGIC.match("".join(lines)):
            return lines
        result: list[str] = []
        python: list[str] = []  # the lines since the last command
        for line in _with_shell_loops(lines):
            if result and not python and result[-1].rstrip().endswith("\\"):
                result.append(line)
                continue
            escape = self._missing_escape(line)
            if (escape or _ESCAPED.match(line)) and _is_complete(python):
                indent = len(line) - len(line.lstrip())
                result.append(line[:indent] + escape + line[indent:])
                python = []
            else:
                result.append(line)
                python.append(line)
        return result

    def _missing_escape(self, line: str) -> str:
        if _EVAL.match(line):
            return "!"
        command = _COMMAND.match(line)
        if command is None or keyword.iskeyword(command[1]):
            return ""
        if command[1] in ("--help", "--version", "-v", "-h"):  # these parse as subtractions
            return "" if line.split()[0] in self._shell.user_ns else "%"
        try:
            ast.parse(line.strip())
        except (SyntaxError, ValueError):
            return "%"
        return ""


def _with_shell_loops(lines: list[str]) -> list[str]:
    """Hand each `for …; do …; done` outside a Python string to the shell."""
    text = "".join(lines)

    def call(loop: re.Match[str]) -> str:
        above = text[: loop.start()].splitlines(keepends=True)
        python = [line for line in above if not (_ESCAPED.match(line) or _COMMAND.match(line))]
        if loop[0].partition("\n")[0].rstrip().endswith(":") or not _is_complete(python):
            return loop[0]
        return f"get_ipython().run_cell_magic('bash', '', {loop[0]!r})"

    return _SHELL_LOOP.sub(call, text).splitlines(keepends=True)


def _is_complete(lines: Sequence[str]) -> bool:
    """Return whether Python lines end outside every string and bracket."""
    unindented = (line.lstrip(" \t") for line in lines)
    try:
        list(tokenize.generate_tokens(lambda: next(unindented, "")))
    except (tokenize.TokenError, SyntaxError):
        return False
    return True

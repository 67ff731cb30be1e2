"""The parse tree of a Go template."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any


@dataclass(slots=True)
class Node:
    """A node of the parse tree. `kind` determines which of the other fields are used:

    text(value) action(pipe) if/with/range(pipe, body, other) | pipe(commands, names, assign)
    command(args) | field(names) variable(names) chain(base, names) dot nil
    const(value) function(value) break continue template(value: its name, pipe)
    """

    kind: str
    position: int
    source: str = ""
    value: Any = None
    names: list[str] = field(default_factory=list)
    children: list[Node] = field(default_factory=list)
    other: list[Node] = field(default_factory=list)
    pipe: Node | None = None
    base: Node | None = None
    assign: bool = False


@dataclass(slots=True)
class Template:
    """A parsed template; `named` holds the templates that it defines."""

    text: str
    body: list[Node]
    named: dict[str, list[Node]] = field(default_factory=dict)

    def place(self, position: int) -> str:
        """Return `:line:column` for a byte offset, counting columns in bytes as Go does."""
        before = self.text.encode()[:position]
        line_start = before.rfind(b"\n") + 1
        line = 1 + before.count(b"\n")
        return f":{line}:{position - line_start}"

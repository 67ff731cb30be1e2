"""Go's text/template, as far as Docker's `--format` uses it.

`render` evaluates a template on plain data: dictionaries are Go maps or structs, callables are
methods. Errors use Go's messages, because Docker's client shows them:
`template: :1:2: executing "" at <.Foo>: map has no entry for key "Foo"`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.go.template.eval import Evaluator, TemplateError
from labkit.base.go.template.functions import CallError
from labkit.base.go.template.lex import TemplateSyntaxError
from labkit.base.go.template.nodes import Template
from labkit.base.go.template.parse import parse
from labkit.base.go.template.values import (
    GO_NIL,
    GoMap,
    GoNil,
    GoNilMap,
    GoStruct,
    go_format,
    go_json,
)

__all__ = [
    "GO_NIL",
    "CallError",
    "GoMap",
    "GoNil",
    "GoNilMap",
    "GoStruct",
    "Template",
    "TemplateError",
    "TemplateSyntaxError",
    "go_format",
    "go_json",
    "parse",
    "render",
]


def render(
    template: str | Template,
    data: Any,
    *,
    type_name: str = "",
    functions: Mapping[str, Any] | None = None,
    signatures: Mapping[str, tuple[tuple[str, ...], bool]] | None = None,
) -> str:
    """Evaluate `template` on `data`.

    `type_name` is the Go type that error messages report for a missing field of `data`; with "",
    `data` is a map whose missing keys are errors. `functions` override built-in functions of the
    same name; new ones take one string, unless `signatures` gives the kinds of their arguments and
    whether the last repeats. Raises TemplateSyntaxError or TemplateError.
    """
    parsed = template if isinstance(template, Template) else parse(template, functions or ())
    return Evaluator(parsed, type_name=type_name, functions=functions, signatures=signatures).run(
        data
    )

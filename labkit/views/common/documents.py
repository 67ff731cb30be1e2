"""The templating of labkit's HTML documents: reports, and the instructor's page.

Templates escape every value. None is marked `safe`, and a filter that returns markup escapes the
text in it.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.output.sanitize import for_terminal
from labkit.views.common.style import as_code

if TYPE_CHECKING:
    from jinja2 import Environment

LAYOUT = Path(__file__).with_name("templates")
"""The directory of layout.html and layout.css, which any template can use."""


def template_environment(templates: Path, *, shows_control_characters: bool = True) -> Environment:
    """Return the environment for some templates. Control characters can disguise a text."""
    # Kernels import the grader's modules too, and render no page.
    from jinja2 import Environment, FileSystemLoader, StrictUndefined

    environment = Environment(
        loader=FileSystemLoader([templates, LAYOUT]),
        autoescape=True,
        finalize=_printable if shows_control_characters else None,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,
    )
    environment.filters.update(shortened=shortened, sentence=_sentence, counted=counted, code=_code)
    return environment


def shortened(value: str, limit: int) -> str:
    """Return at most `limit` characters of a text."""
    return value if len(value) <= limit else value[: limit - 1] + "…"


def counted(number: int, noun: str) -> str:
    """Return such a text as "3 minutes"."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def _printable(value: object) -> object:
    return value if hasattr(value, "__html__") else for_terminal(str(value))


def _code(text: str) -> object:
    from markupsafe import Markup

    return Markup(as_code(for_terminal(text)))  # noqa: S704 - as_code has escaped it


def _sentence(text: str) -> str:
    """Turn a clause of an error message into a sentence."""
    text = text if text.startswith("labkit") else text[:1].upper() + text[1:]
    return text if text.endswith((".", "?", "!")) else f"{text}."

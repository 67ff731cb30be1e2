"""Rendering the HTML pages in `templates/`. Those in `review/` are served, the others are files.

Templates escape every value. None is marked `safe`, and the filter `markdown` escapes any HTML in
its text.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.output.sanitize import for_terminal
from labkit.instructor.gradebook.marks.difference import mark_of
from labkit.lessons.checks.report import format_points

if TYPE_CHECKING:
    from jinja2 import Environment

TEMPLATES = Path(__file__).with_name("templates")


def render_page(template: str, *, shows_control_characters: bool = True, **values: object) -> str:
    """Render a template. Control characters are spelled out, since they can disguise a text."""
    return _environment(shows_control_characters).get_template(template).render(values)


def shortened(value: str, limit: int) -> str:
    """Return at most `limit` characters of a text."""
    return value if len(value) <= limit else value[: limit - 1] + "…"


@cache
def _environment(shows_control_characters: bool) -> Environment:
    # Kernels import the grader's modules too, and render no page.
    from jinja2 import Environment, FileSystemLoader, StrictUndefined

    environment = Environment(
        loader=FileSystemLoader(TEMPLATES),
        autoescape=True,
        finalize=_printable if shows_control_characters else None,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,
    )
    environment.filters.update(points=_points, percent="{:.0%}".format, shortened=shortened)
    environment.filters.update(
        markdown=_markdown, mark=mark_of, sentence=_sentence, counted=_counted
    )
    return environment


def _markdown(text: str) -> object:
    import mistune
    from markupsafe import Markup

    convert = mistune.create_markdown(escape=True, plugins=["table"])
    return Markup(convert(for_terminal(text)))  # noqa: S704 - mistune has escaped it


def _printable(value: object) -> object:
    return value if hasattr(value, "__html__") else for_terminal(str(value))


def _points(score: float | None, missing: str = "?") -> str:
    return missing if score is None else format_points(score)


def _sentence(text: str) -> str:
    """Turn a clause of an error message into a sentence."""
    text = text if text.startswith("labkit") else text[:1].upper() + text[1:]
    return text if text.endswith((".", "?", "!")) else f"{text}."


def _counted(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"

"""Rendering the HTML pages in `templates/`. Those in `review/` are served, the others are files.

The filter `markdown` escapes any HTML in its text.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.output.sanitize import for_terminal
from labkit.instructor.gradebook.marks.difference import mark_of
from labkit.lessons.checks.report import format_points
from labkit.views.common.documents import template_environment

if TYPE_CHECKING:
    from jinja2 import Environment

TEMPLATES = Path(__file__).with_name("templates")


def render_page(template: str, *, shows_control_characters: bool = True, **values: object) -> str:
    """Render a template. Control characters are spelled out, since they can disguise a text."""
    return _environment(shows_control_characters).get_template(template).render(values)


@cache
def _environment(shows_control_characters: bool) -> Environment:
    environment = template_environment(TEMPLATES, shows_control_characters=shows_control_characters)
    environment.filters.update(points=_points, percent="{:.0%}".format)
    environment.filters.update(markdown=_markdown, mark=mark_of)
    return environment


def _markdown(text: str) -> object:
    import mistune
    from markupsafe import Markup

    convert = mistune.create_markdown(escape=True, plugins=["table"])
    return Markup(convert(for_terminal(text)))  # noqa: S704 - mistune has escaped it


def _points(score: float | None, missing: str = "?") -> str:
    return missing if score is None else format_points(score)

"""The HTML pages in `templates/`: self-contained, without scripts or network access.

Templates escape every value. Only charts, which `charts.as_image` has escaped, are marked `safe`,
and the filter `markdown` escapes any HTML in its text.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.output.sanitize import for_terminal
from labkit.lessons.checks.report import format_points

if TYPE_CHECKING:
    from jinja2 import Environment


def render_page(template: str, *, shows_control_characters: bool = True, **values: object) -> str:
    """Render a template. Control characters are spelled out, since they can disguise a text."""
    return _environment(shows_control_characters).get_template(template).render(values)


def render_message(title: str, *lines: object, review_url: str = "") -> str:
    """Return a page with a paragraph for each line. `review_url` leads back from a refused form."""
    return render_page("message.html", title=title, lines=lines, review_url=review_url)


def shortened(value: str, limit: int) -> str:
    """Return at most `limit` characters of a text."""
    return value if len(value) <= limit else value[: limit - 1] + "…"


@cache
def _environment(shows_control_characters: bool) -> Environment:
    # Kernels import the grader's modules too, and render no page.
    from jinja2 import Environment, FileSystemLoader, StrictUndefined

    environment = Environment(
        loader=FileSystemLoader(Path(__file__).with_name("templates")),
        autoescape=True,
        finalize=_printable if shows_control_characters else None,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,
    )
    environment.filters.update(points=_points, percent="{:.0%}".format, shortened=shortened)
    environment.filters.update(markdown=_markdown)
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

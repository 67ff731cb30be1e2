"""A template escapes every value unless it opts out."""

import re

from labkit.instructor.gradebook.pages import page

from .pages import parse, texts


def test_markup_and_control_characters_are_shown_as_text():
    root = parse(page.render_page("message.html", title="<i>", lines=["<b>&amp;\u202e"], root=""))
    assert texts(root, ".//h1") == ["<i>"]
    assert texts(root, ".//p") == ["<b>&amp;\\u202e."]


def test_no_template_is_exempt_from_escaping():
    templates = [path.read_text("utf-8") for path in page.TEMPLATES.rglob("*.html")]
    assert templates
    assert not re.findall(r"\| *safe|autoescape", "".join(templates))

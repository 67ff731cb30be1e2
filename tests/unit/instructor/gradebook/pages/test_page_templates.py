"""A template escapes every value unless it opts out."""

import re
from pathlib import Path

from labkit.instructor.gradebook.pages import page

from .pages import parse, texts


def test_markup_and_control_characters_are_shown_as_text():
    root = parse(page.render_message("<i>", OSError("<b>&amp;\u202e")))
    assert texts(root, ".//h1") == ["<i>"]
    assert texts(root, ".//p") == ["<b>&amp;\\u202e"]


def test_only_charts_are_exempt_from_escaping():
    exempt = []
    for template in Path(page.__file__).with_name("templates").glob("*.html"):
        exempt += re.findall(r"(\S+) *\| *safe", template.read_text("utf-8"))
    assert exempt
    assert all(name.endswith("chart") for name in exempt)

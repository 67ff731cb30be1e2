"""Plain text that enters Markdown."""

import html
import re

import mistune
import pytest

from labkit.records.course.markdown import escape_markdown


@pytest.mark.parametrize(
    "page",
    ["## {}", "**{}**", "[{}](a.md)", "| |\n|-|\n| {} |"],
    ids=["head", "bold", "link", "cell"],
)
@pytest.mark.parametrize(
    "text",
    ["<none> & &lt;", "__init__ *a* `b` ~~c~~", "a](b) ![c](d)", "a | b \\", "C# #", "$1 or $2"],
)
def test_escaped_text_is_shown_as_it_is(page, text):
    rendered = mistune.html(page.format(escape_markdown(text)))
    assert html.unescape(re.sub("<[^>]*>", "", rendered)).strip() == text


def test_ordinary_text_stays_readable_and_on_one_line():
    assert escape_markdown("Week 1: C# & Go (optional)\n") == "Week 1: C# & Go (optional)"

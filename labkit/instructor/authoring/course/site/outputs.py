"""A recorded cell's outputs as HTML that needs no kernel."""

from __future__ import annotations

import base64
import re
from html import escape

from labkit.base.types import JsonDict
from labkit.instructor.authoring.course.site.recorder import without_colours
from labkit.views.common.style import CSS

_PHONE_COLUMNS, _MAX_LINES = 35, 18
_LAB_LINK = re.compile(r"<a href='[^']*'[^>]*>(.*?)</a>")
# The page came from a container. It may load nothing, and the sandbox stops its scripts and links.
_PAGE_HEAD = (
    '<meta http-equiv="Content-Security-Policy" '
    """content="default-src 'none'; style-src 'unsafe-inline'"><base target="_blank">"""
)


def output_html(output: JsonDict) -> str:
    """Return an output's richest form, or "" if it is empty."""
    data = output.get("data", {})
    text = escape(without_colours(output.get("text") or data.get("text/plain", "")).rstrip())
    description = " ".join(text.split())
    if "image/svg+xml" in data:
        # In an <img>, the drawing's style sheet cannot affect the page.
        image = base64.b64encode(data["image/svg+xml"].encode()).decode()
        html = f'<img src="data:image/svg+xml;base64,{image}" alt="{description}">'
    elif "image/png" in data:
        html = f'<img src="data:image/png;base64,{data["image/png"].strip()}" alt="{description}">'
    elif "text/html" in data:
        html = data["text/html"].replace(f"<style>{CSS}</style>", "")  # the site has it once
    else:
        may_scroll = text.count("\n") + len(text) // _PHONE_COLUMNS > _MAX_LINES
        focus = ' tabindex="0"' if may_scroll else ""  # so that the keyboard can scroll it
        html = f"<pre{focus}>{text}</pre>" if text else ""
    if "page" in output:
        html = _LAB_LINK.sub(r"\1", html) + _opened_page(output["page"])
    return html and f'<div class="output" data-search-exclude>{html}</div>'


def _opened_page(page: str) -> str:
    if not page:
        return '<p class="aside">This address existed only in the lab.</p>'
    return (
        '<p class="aside">This address existed only in the lab. Its page was:</p>'
        '<iframe class="opened" sandbox title="The recorded page" '
        f'srcdoc="{escape(_PAGE_HEAD + page)}"></iframe>'
    )

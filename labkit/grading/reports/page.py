"""The frame of the instructor's HTML pages: self-contained, without scripts or network access."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from html import escape

from labkit.base.sanitize import for_terminal

__all__ = ["page", "shortened", "table", "text"]

_POLICY = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; form-action 'self'"
_STYLE = """
:root { color-scheme: light dark; --line: #8886; --shade: #8882; --bad: #a63c00; }
@media (prefers-color-scheme: dark) { :root { --bad: #ff9f66; } }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 68rem; margin: 2rem auto; padding: 0 1rem; }
h1 { font-size: 1.5rem; margin-bottom: 0; }
h2 { font-size: 1.2rem; margin-top: 2rem; }
h3 { font-size: 1.05rem; margin: 0.8rem 0 0.3rem; }
article { border: 1px solid var(--line); border-radius: 6px; padding: 0 1rem 1rem; margin: 1rem 0; }
nav { float: right; margin-top: 0.8rem; }
table { border-collapse: collapse; width: 100%; margin: 0.5rem 0; }
th, td { text-align: left; vertical-align: top; padding: 0.25rem 0.8rem 0.25rem 0; }
tr { border-bottom: 1px solid var(--line); }
td, h3, li { overflow-wrap: anywhere; }
#several td:nth-child(2) { white-space: nowrap; }
td:first-child { min-width: 9rem; }
code, pre { font: 0.85rem/1.45 ui-monospace, monospace; white-space: pre-wrap; }
pre { background: var(--shade); padding: 0.5rem 0.7rem; margin: 0.4rem 0; overflow-wrap: anywhere; }
blockquote { background: var(--shade); margin: 0.5rem 0; padding: 0.5rem 0.8rem; }
blockquote { white-space: pre-wrap; overflow-wrap: anywhere; }
article h2 { margin-top: 1rem; }
mark { background: #f0e44266; color: inherit; }
img { max-width: 100%; background: white; border-radius: 6px; }
.decide { display: flex; flex-wrap: wrap; gap: 0.5rem; align-items: center; margin: 0.5rem 0; }
button, input { font: inherit; padding: 0.2rem 0.6rem; }
h4 { margin: 0.6rem 0 0; }
.command { user-select: all; }
.error { border-left: 3px solid var(--bad); }
.columns { display: grid; grid-template-columns: 1fr 1fr; gap: 1rem; align-items: start; }
.columns > * { min-width: 0; }
"""


def text(value: object) -> str:
    """Return any text as HTML that shows it, including its control characters."""
    return escape(for_terminal(str(value)))


def shortened(value: str, limit: int) -> str:
    """Return at most `limit` characters of a text."""
    return value if len(value) <= limit else value[: limit - 1] + "…"


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table. `headings` are text, and the cells of `rows` are HTML."""
    head = "".join(f'<th scope="col">{text(heading)}</th>' for heading in headings)
    body = "".join(f"<tr>{''.join(f'<td>{cell}</td>' for cell in row)}</tr>\n" for row in rows)
    return f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>" if body else ""


def page(title: str, parts: Iterable[str]) -> str:
    """Return a page with a title, given as text, and parts, given as HTML."""
    return "\n".join(
        [
            '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">',
            f'<meta http-equiv="Content-Security-Policy" content="{_POLICY}">',
            '<meta name="viewport" content="width=device-width, initial-scale=1">',
            f"<title>{text(title)}</title><style>{_STYLE}</style></head>",
            f"<body><main><h1>{text(title)}</h1>",
            *parts,
            "</main></body></html>\n",
        ]
    )

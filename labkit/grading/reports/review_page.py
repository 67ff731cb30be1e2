"""review.html: the cases that need a person, and the submissions that resemble each other."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from shlex import join
from urllib.parse import quote

from labkit.grading.reports.marking_page import marking_overview
from labkit.grading.reports.merging import ABSENT, MARKED
from labkit.grading.reports.page import page, table, text
from labkit.grading.reports.policy import describe_adjustments
from labkit.grading.reports.report import format_points
from labkit.grading.reports.resemblance import Pair
from labkit.grading.reports.result import Result, slug

__all__ = ["case_key", "render_review"]

_MAX_PAIRS = 50


def case_key(row: Result) -> str:
    """Return what a form calls a case. It changes with what the page showed of it."""
    shown = (row.student, row.work, row.checks_score, row.saved_score, row.review)
    return hashlib.sha256(ascii(shown).encode()).hexdigest()[:24]


def render_review(
    title: str,
    out: Path,
    grades: Sequence[Result],
    pairs: Sequence[Pair],
    *,
    is_served: bool = False,
) -> str:
    """Return the page, with forms if it `is_served`. Cases without a mark come first."""
    cases = sorted((row for row in grades if row.review), key=lambda row: row.score is not None)
    absent = [row for row in grades if row.reason == ABSENT]
    decided = [row for row in grades if row.status == MARKED or row.comment or row.adjustments]
    overview = [
        (
            _checkbox(row) * is_served + f'<a href="#case-{number}">{text(row.student)}</a>',
            _points(row),
            "" if row.saved_score is None else format_points(row.saved_score),
            text(row.review[0]),
        )
        for number, row in enumerate(cases, 1)
    ]
    parts = [
        (
            f"<p>{len(grades)} students · {len(cases)} to review · "
            f'<a href="#similar">{len(pairs)} similar</a> · '
            f'<a href="#absent">{len(absent)} handed in nothing</a> · '
            f'<a href="#decided">{len(decided)} set by hand or policy</a></p>'
        ),
        *marking_overview(grades, is_served=is_served),
        "<h2>To review</h2>",
    ]
    listing = table(("Student", "Points", "Saved", "First reason"), overview)
    if not cases:
        parts.append("<p>Nothing is left.</p>")
    elif is_served:
        parts += [
            '<form method="post" action="decide" id="several">',
            listing,
            _bulk_controls(cases),
        ]
    else:
        command = text(join(["labkit", "gradebook", "review", str(out)]))
        parts += [listing, f'<p>To decide with a click:</p><pre class="command">{command}</pre>']
    for number, row in enumerate(cases, 1):
        parts += _case(row, number, len(cases), out, is_served=is_served)
    parts += [
        '<h2 id="similar">Similar submissions</h2>',
        (
            "<p>Highlighted lines are in both, apart from names and comments, and in few others. "
            "It is not a verdict: short tasks have few solutions. No mark depends on it.</p>"
        ),
        *(_pair(pair) for pair in pairs[:_MAX_PAIRS]),
    ]
    if len(pairs) > _MAX_PAIRS:
        parts.append(f"<p>{len(pairs) - _MAX_PAIRS} less similar pairs are not shown.</p>")
    parts += [
        '<h2 id="absent">Handed in nothing</h2>',
        f"<p>{', '.join(text(row.student) for row in absent) or 'Nobody on a roster.'}</p>",
        '<h2 id="decided">Set by hand or by the policy</h2>',
        table(
            ("Student", "Points", "Reason", "Comment"),
            [
                (
                    text(r.student),
                    _points(r),
                    text("; ".join(filter(None, (r.reason, describe_adjustments(r))))),
                    text(r.comment),
                )
                for r in decided
            ],
        )
        or "<p>Nothing yet.</p>",
    ]
    return page(f"Review: {title}", parts)


def _points(row: Result) -> str:
    if row.score is None:
        return "no&nbsp;mark"
    if row.written:  # a decision here is about the checks
        score, maximum = format_points(row.checks_score or 0), format_points(row.checks_max)
        return f"{score}&nbsp;of&nbsp;{maximum} for the checks"
    return f"{format_points(row.score)}&nbsp;of&nbsp;{format_points(row.max)}"


def _checkbox(row: Result) -> str:
    label = text(f"select {row.student}")
    return f'<input type="checkbox" name="case" value="{case_key(row)}" aria-label="{label}"> '


def _button(choice: str, label: str) -> str:
    return f'<button name="choice" value="{choice}">{label}</button>'


def _controls(buttons: str) -> str:
    # Enter submits with a form's first button, which must not discard the typed points.
    return (
        '<p class="decide"><label>Comment for the student <input name="comment" size="50"></label>'
        '</p><p class="decide"><label>Points <input name="points" size="5" inputmode="decimal">'
        f"</label>{_button('points', 'Set these points')} or {buttons}</p></form>"
    )


def _bulk_controls(cases: Sequence[Result]) -> str:
    keys = " ".join(map(case_key, cases))
    everyone = f'<label><input type="checkbox" name="case" value="{keys}"> all of them</label>'
    buttons = _button("saved", "Give the saved marks") + _button("replayed", "Accept the marks")
    return f"<p>For the selected students, or {everyone}:</p>{_controls(buttons)}"


def _form(row: Result) -> str:
    buttons = []
    if row.saved_score is not None:
        buttons.append(_button("saved", f"Give the saved mark: {format_points(row.saved_score)}"))
    if (mark := row.checks_score) is not None:
        origin = "Keep the mark" if row.status == MARKED else "Accept the replayed mark"
        buttons.append(_button("replayed", f"{origin}: {format_points(mark)}"))
    return (
        f'<form method="post" action="decide"><input type="hidden" name="case" '
        f'value="{case_key(row)}">{_controls("".join(buttons) or _button("zero", "Give 0"))}'
    )


def _evidence(row: Result) -> Iterator[str]:
    if warnings := row.evidence.get("warnings"):
        yield "<h4>Work outside the notebook, which may or may not explain the loss</h4>"
        yield from (f"<pre>{text(warning)}</pre>" for warning in warnings)
    for cell in row.evidence.get("cells", ()):
        change = "fails only in the replay" if cell["is_failure"] else "is the first that differs"
        yield f"<h4>Cell {text(cell['cell'])} {change}</h4><pre>{text(cell['source'])}</pre>"
        sides = (("Saved by the student", cell["saved"]), ("In the replay", cell["replay"]))
        columns = (
            f"<div>{name}<pre>{text(shown or '(no output)')}</pre></div>" for name, shown in sides
        )
        yield f'<div class="columns">{"".join(columns)}</div>'
    if row.evidence and not row.evidence.get("cells"):
        yield "<p>No cell's output differs, so the missing work is not in the notebook.</p>"


def _case(row: Result, number: int, count: int, out: Path, *, is_served: bool) -> Iterator[str]:
    following = f'<a href="#case-{number + 1}">next</a> · ' if number < count else ""
    yield f'<article id="case-{number}"><nav aria-label="case {number}">{number} of {count} · '
    yield f'{following}<a href="#">top</a></nav>'
    yield f"<h3>{text(row.student)}: {_points(row)} ({text(row.status)})</h3>"
    yield f"<ul>{''.join(f'<li>{text(reason)}</li>' for reason in row.review)}</ul>"
    if adjustments := describe_adjustments(row):
        yield f"<p>{text(adjustments)}</p>"
    yield from _evidence(row)
    yield table(
        ("Failed check", "Points", "Expected", "Found"),
        [
            (
                text(entry["title"]) + (" (hidden)" if entry.get("hidden") else ""),
                f"{format_points(entry['score'])}&nbsp;of&nbsp;{format_points(entry['max'])}",
                f"<code>{text(loss['expected'])}</code>",
                f"<code>{text(loss['found'])}</code>",
            )
            for entry in (row.report or {}).get("checks", [])
            for loss in entry["losses"]
        ],
    )
    for entry in (row.report or {}).get("checks", []):
        if entry.get("problem"):
            yield f"<p>Could not be judged: {text(entry['title'])}: {text(entry['problem'])}</p>"
        if entry.get("commands"):
            yield f"<details><summary>Commands of “{text(entry['title'])}”</summary>"
            yield f"<pre>{text(entry['commands'])}</pre></details>"
    for trouble in row.troubles:
        yield f'<pre class="error">cell {text(trouble["cell"])}: {text(trouble["error"])}</pre>'
    if row.code:
        yield f"<details open><summary>The student's code</summary><pre>{text(row.code)}</pre>"
        yield "</details>"
    links = [f'<a href="reports/{quote(slug(row.student))}.html">the student\'s report</a>']
    notebook = f"notebooks/{slug(row.submitted_as or row.student)}.ipynb"
    if row.report is not None and (out / notebook).exists():
        links.append(f'<a href="{quote(notebook)}">the notebook with its outputs</a>')
    attempt = [] if row.status == "missing" else [f"Attempt {text(row.attempt)}"]
    yield f"<p>{' · '.join([*attempt, *links])}</p>"
    if is_served:
        yield f"{_form(row)}</article>"
        return
    separator = ["--"] if row.student.startswith("-") else []
    command = join(["labkit", "gradebook", "mark", str(out), *separator, row.student])
    if row.score is None:
        if row.report is not None:
            yield f"<p>The checks gave {format_points(row.report.get('score', 0))} points.</p>"
        yield "<p>To decide, run this with the points, then reload:</p>"
    else:
        yield "<p>To accept the mark, run this; to change it, append the points. Then reload:</p>"
    yield f'<pre class="command">{text(command)}</pre></article>'


def _pair(pair: Pair) -> str:
    columns = []
    for result, shared in zip(pair.results, pair.lines, strict=True):
        code = "\n".join(
            f"<mark>{text(line)}</mark>" if number in shared else text(line)
            for number, line in enumerate(result.code.split("\n"))
        )
        columns.append(f"<div><h3>{text(result.student)}</h3><pre>{code}</pre></div>")
    return (
        f'<article><div class="columns">{"".join(columns)}</div>'
        f"{pair.share:.0%} of their unusual code is shared.</article>"
    )

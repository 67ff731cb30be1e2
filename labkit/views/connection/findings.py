"""A report's findings as text and as HTML."""

from __future__ import annotations

import re
from html import escape

from labkit.base.output.sanitize import for_terminal
from labkit.client.diagnosis.findings import Finding, Report, Section, Severity
from labkit.client.diagnosis.model import listed

_RED, _GREY = "var(--jp-error-color1, #d32f2f)", "var(--jp-border-color1, #999)"
_AMBER = "var(--jp-warn-color1, #f57c00)"
_MARKS = {
    Severity.FAULT: ("✗", _RED),
    Severity.UNSETTLED: ("…", _AMBER),
    Severity.DOUBT: ("?", _AMBER),
    Severity.NOTE: ("•", _GREY),
}


def _headline(report: Report) -> str:
    if any(finding.is_fault for finding in report.findings):
        return f"Faults (✗) in {report.subject}, causes before their effects"
    if report.is_unsettled:
        return f"Still starting or changing (…) in {report.subject}: ask again in a few seconds"
    if any(finding.severity is Severity.DOUBT for finding in report.findings):
        return (
            f"Only the state of {report.subject} was compared, not what its programs answer or "
            "what you intend: check each open point (?)"
        )
    if report.unexamined:
        return f"Only a part of {report.subject} could be examined, and that part shows no fault"
    if not report.sections:
        return f"There is no container or workload in {report.subject}"
    lead = "No further fault" if report.has_fault else "No fault"
    text = f"{lead} was found in {report.subject}"
    return f"{text}, unless one of these facts is unintended" if report.findings else text


def _sentence(finding: Finding) -> str:
    return f"{finding.text}: `{finding.next_command}`" if finding.next_command else finding.text


def _sections(report: Report) -> list[Section]:
    return [section for section in report.sections if section.findings]


def _title(section: Section) -> str:
    return f"{section.title}, and {section.alike} more like it" if section.alike else section.title


def _footer(report: Report) -> list[str]:
    lines = []
    if report.sections:
        titles = listed(section.title for section in reversed(report.sections))
        aspects = dict.fromkeys(aspect for item in report.sections for aspect in item.aspects)
        lines.append(f"Examined: {titles} ({', '.join(aspects) or 'state'}).")
    return lines + [f"Not examined: {text}." for text in dict.fromkeys(report.unexamined)]


def has_survey(report: Report) -> bool:
    """Return whether a report has more to show than the hops of a connection."""
    return report.connection is None or bool(report.sections or report.unexamined)


def findings_text(report: Report) -> str:
    lines = [_headline(report), ""]
    for section in _sections(report):
        lines.append(_title(section))
        for finding in section.findings:
            lines += [
                f"  {_MARKS[finding.severity][0]} {_sentence(finding)}",
                f"    $ {finding.evidence.command}",
            ]
            lines += [f"    │ {line}" for line in finding.evidence.output]
        lines.append("")
    return for_terminal("\n".join([*lines, *_footer(report)]).rstrip())


def _output(finding: Finding) -> str:
    lines = "<br>".join(map(escape, finding.evidence.output))
    style = "margin:4px 0 2px;padding:4px 8px;white-space:pre-wrap;background:rgb(128 128 128/12%)"
    return lines and f'<pre style="{style}">{lines}</pre>'


def findings_html(report: Report) -> str:
    parts = [f"<p><b>{escape(_headline(report))}</b></p>"]
    for section in _sections(report):
        parts.append(f'<div style="margin-top:10px"><b>{escape(_title(section))}</b></div>')
        for finding in section.findings:
            sign, colour = _MARKS[finding.severity]
            sentence = re.sub(r"`([^`]+)`", r"<code>\1</code>", escape(_sentence(finding)))
            parts.append(
                f'<div style="border-left:3px solid {colour};margin:4px 0;padding:2px 10px">'
                f"{sign} {sentence}<br><code>{escape(finding.evidence.command)}</code>"
                f"{_output(finding)}</div>"
            )
    parts += [
        f'<p style="opacity:.75;margin:10px 0 0">{escape(row)}</p>' for row in _footer(report)
    ]
    # The classes keep MathJax from reading the text between two dollar signs as a formula.
    return (
        '<div class="tex2jax_ignore mathjax_ignore" style="max-width:900px;overflow-wrap:anywhere">'
        f"{for_terminal(''.join(parts))}</div>"
    )

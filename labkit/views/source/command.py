"""`labkit source` and `%lab source`: list the engine's steps, or show the function of one."""

from __future__ import annotations

from collections.abc import Sequence
from html import escape
from pathlib import Path

from labkit.base.errors import Conflict, NotFound
from labkit.client.diagnosis.patterns import closest
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Surface, Table
from labkit.commands.terminal import TerminalSurface
from labkit.records.help_policy import Help
from labkit.views.common.style import read_css
from labkit.views.source.listing import as_ansi, as_html, read_listing, upstream_text
from labkit.views.source.steps import STEPS, SourceStep, spoiler_warning

TOPICS = tuple(dict.fromkeys(step.topic for step in STEPS.values()))
TABLE = Command(
    "",
    "[OPTIONS] [STEP|TOPIC]",
    f"""Show the function of labkit's engine that performs a step, or list the steps

Topics: {", ".join(TOPICS[:6])},
{", ".join(TOPICS[6:])}.""",
    "",
    operands=(0, 1),
    flags="--spoil | Show it even if it gives away a stage of a build that you have not passed",
)


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit source`."""
    return run(argv, TerminalSurface(), "labkit source", selection)


def run(
    args: Sequence[str],
    surface: Surface,
    program: str,
    selection: Selection,
) -> int:
    """Run the command under the name `program`. Raises LabkitError."""
    line = parse_command_line(program, TABLE, args, surface)
    if line is None:
        return 0
    flags, operands = line
    if not selection.help.allows(Help.GENERAL):
        raise Conflict(
            f"{program} is not available during an exam", hint="run it again after the exam"
        )
    name = operands[0] if operands else ""
    if not name or name in TOPICS:
        _list_steps(name, surface)
        return 0
    if name not in STEPS:
        raise NotFound(f"no step or topic is named {name!r}", hint=_suggest(name, program))
    step = STEPS[name]
    warning = "" if flags["spoil"] else spoiler_warning(step)
    if warning:
        surface.out(
            f"The code of {name} {warning}, which you have not passed yet.\n"
            f"To read it anyway: {program} {name} --spoil\n"
        )
    else:
        _show(step, surface)
    return 0


def _list_steps(topic: str, surface: Surface) -> None:
    rows, records = [], []
    for step in STEPS.values():
        if topic in ("", step.topic):
            summary = f"{step.summary} (spoiler)" if spoiler_warning(step) else step.summary
            rows.append((step.topic, step.name, summary))
            records.append({"Topic": step.topic, "Step": step.name, "Summary": step.summary})
    surface.table(Table.aligned(("TOPIC", "STEP", "WHAT HAPPENS"), rows, records))


def _suggest(name: str, program: str) -> str:
    """Return the command for a step with a similar name, or with a function of this name."""
    functions = {step.function.rpartition(".")[2]: step.name for step in STEPS.values()}
    names = [*STEPS, *TOPICS]
    containing = [other for other in names if name.lower() in other]
    nearest = functions.get(name) or closest(name, names) or min(containing, key=len, default="")
    return f"{program} {nearest}" if nearest else f"{program} lists the steps"


def _show(step: SourceStep, surface: Surface) -> None:
    listing = read_listing(step.file, step.function)
    upstream = upstream_text(step)
    css = read_css(Path(__file__).with_name("listing.css"))
    html = (
        f"<style>{css}</style><div class='mathjax_ignore'>"
        f"<b>{escape(step.summary)}.</b> {escape(listing.place)}"
        f"<pre class='lksrc-code' tabindex='0'>{as_html(listing)}</pre>{escape(upstream)}</div>"
    )
    code = as_ansi(listing) if surface.stdout_is_terminal and surface.shows_colour else listing.text
    surface.rich(f"{step.summary}.\n{listing.place}\n\n{code}\n\n{upstream}\n", html)

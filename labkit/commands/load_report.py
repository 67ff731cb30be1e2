"""The result of `load` as text: a table, and below it the cause of each loss."""

from __future__ import annotations

import json
import textwrap
from collections import Counter
from collections.abc import Iterator

from labkit.base.output.sanitize import for_terminal
from labkit.client.diagnosis.load_results import title_of
from labkit.client.diagnosis.lost_writes import (
    explanation_of,
    heading_of,
    missing_counts,
    notes_on,
    totals_of,
)
from labkit.commands.surface import Surface, Table
from labkit.load.results import DisturbanceResult, LoadSummary, RequestLoss
from labkit.load.steps import RELEASE

_WIDTH = 96
_NOTABLE_STALL_S = 1.0


def show_result(
    load: LoadSummary, surface: Surface, *, as_json: bool, has_picture: bool = False
) -> None:
    """Show the summary of a run that has ended, without the explanations that its picture has."""
    if as_json:
        surface.out(f"{json.dumps(load, indent=2)}\n")
    elif "disturbances" in load:
        _show_disturbances(load, surface, has_picture=has_picture)
    else:
        _show_load(load, surface, has_picture=has_picture)


def show_step(load: LoadSummary, surface: Surface) -> None:
    """Show the result of the latest disturbance in one line, while the run goes on."""
    result = load["disturbances"][-1]
    _, verdict, answered, failed, _ = _row(result, load)
    facts = [f"{answered} answered, {failed} failed", *_reasons(result), result["problem"]]
    facts += [f"writes: {_writes_cell(result)}"] if "writes" in result else []
    surface.err(for_terminal(f"  {verdict}: {'; '.join(filter(None, facts))}") + "\n")


def show_causes(load: LoadSummary, surface: Surface) -> None:
    """Show the known causes of a run that ended before it had a result."""
    for cause in load["causes"]:
        if cause["cause"] != "unknown":
            surface.err(_explanation(f"{cause['failed']} failed", cause))


def _show_load(load: LoadSummary, surface: Surface, *, has_picture: bool) -> None:
    """Show a run without disturbances. Only its table goes to stdout, which scripts read."""
    columns = ("SERVICE", "ANSWERED", "FAILED", "P50", "P99", "WHY")
    failures = "; ".join(f"{count} × {reason}" for reason, count in load["failures"].items())
    row = (
        load["service"], str(load["answered"]), str(load["failed"]), f"{load['p50_ms']:.0f} ms",
        f"{load['p99_ms']:.0f} ms", failures,
    )  # fmt: skip
    surface.table(Table.aligned(columns, [row], [dict(load)]))
    if not (surface.keep or has_picture):
        for cause in load.get("causes", ()):
            surface.err(_explanation(f"{cause['failed']} failed", cause))
    notes = list(_notes(load))
    if load.get("stalled_s", 0) >= _NOTABLE_STALL_S:
        notes.append(
            f"This machine was so busy that the measurement paused for {load['stalled_s']} s. "
            "It may have missed failures."
        )
    surface.err("".join(map(_paragraph, notes)))
    if "writes" in load and not surface.keep:
        surface.err(_writes(load, has_picture=has_picture))
    if "statuses" in load and surface.interactive:
        surface.note(_tested(load))
    elif "statuses" in load:
        surface.err(_paragraph(f"Tested {_tested(load)}."))


def _show_disturbances(load: LoadSummary, surface: Surface, *, has_picture: bool) -> None:
    """Show a row for each disturbance, and explain each cause where it lost the most."""
    results = load["disturbances"]
    columns: tuple[str, ...] = ("DISTURBANCE", "RESULT", "ANSWERED", "FAILED", "WHY")
    rows = [_row(result, load) for result in results]
    if "writes" in load:
        columns += ("WRITES",)
        rows = [(*row, _writes_cell(result)) for row, result in zip(rows, results, strict=True)]
    surface.table(Table.aligned(columns, rows, list(map(dict, results))))
    if surface.keep:
        return
    occurrences = [(title_of(item, load), cause) for item in results for cause in item["causes"]]
    occurrences.sort(key=lambda item: (item[1]["unavoidable"], -item[1]["failed"]))
    explanations: dict[str, str] = {}
    for name, cause in occurrences:
        explanations.setdefault(cause["cause"], _explanation(f"{cause['label']} ({name})", cause))
    text = "\n" + ("" if has_picture else "".join(explanations.values()))
    for result in results:
        if result["problem"]:
            text += _paragraph(f"{title_of(result, load)}: {result['problem']}.")
    if "writes" in load:
        text += _writes(load, has_picture=has_picture)
    text += "".join(map(_paragraph, _notes(load)))
    if "statuses" in load:
        text += _paragraph(
            f"Tested {_tested(load)}. Unlike the table, this includes the requests before and "
            "after each disturbance."
        )
    if left_alone := load.get("left_alone"):
        text += _paragraph(f"Not disturbed: {', '.join(left_alone)}. {_advice(left_alone, load)}")
    counts = Counter(result["verdict"] for result in results)
    totals = ", ".join(f"{count} {verdict}" for verdict, count in counts.items())
    surface.out(text + _paragraph(f"{load['service']}: {load['verdict']} ({totals})"))


def _advice(left_alone: list[str], load: LoadSummary) -> str:
    """Return how to disturb the workloads that a run has left alone, unless it aimed at them."""
    others = [name for name in left_alone if name not in load["aims"]]
    if not others:
        return "Their disturbances were skipped or not reached."
    is_release = any(result["name"] == RELEASE for result in load["disturbances"])
    flags = f"{'--disturb all ' * is_release}--aim {others[-1]}, or --aim all"
    return f"To test what happens when one of them fails, add {flags}."


def _writes(load: LoadSummary, *, has_picture: bool) -> str:
    """Return each loss of writes, with the explanation where it first applies, and the totals."""
    text, explained = "", set()
    for cause in () if has_picture else load["writes"]["causes"]:
        explanation = explanation_of(cause)
        repeated = "The cause is the same." if explanation in explained else explanation
        example, first = f"GET {cause['example']}", cause["ids"][0]
        if first not in example and load["writes"].get("has_ids", True):
            example += f" should show {first}"
        text += _paragraph(f"{heading_of(cause, load)} {repeated} For example: {example}")
        explained.add(explanation)
    return text + "".join(map(_paragraph, [totals_of(load["writes"]), *notes_on(load)]))


def _writes_cell(result: DisturbanceResult) -> str:
    writes = result.get("writes")
    if writes is None:
        return "-"
    return ", ".join(missing_counts(writes)) or "none lost"


def _tested(load: LoadSummary) -> str:
    """Return what was requested, and the statuses that came back."""
    statuses = ", ".join(f"{count} × status {code}" for code, count in load["statuses"].items())
    request = f"{load.get('method', 'GET')} {load['path']} with Host {load['host']}"
    request += f" through {load['route']}" if load.get("route") else ""
    is_disturbed = "disturbances" in load
    request += ", some on open connections" if is_disturbed else ", each on its own connection"
    return for_terminal(f"{request}: {statuses or 'no response'}")


def _row(result: DisturbanceResult, load: LoadSummary) -> tuple[str, ...]:
    title = title_of(result, load)
    if result["skipped"]:
        return title, "skipped", "-", "-", result["action"]
    verdict: str = result["verdict"]
    if verdict == "recovered":
        verdict += f" in {result['recovery_s']:g} s"
    why = "; ".join(_reasons(result)) or ("see below" if result["problem"] else "")
    return title, verdict, str(result["answered"]), str(result["failed"]), why


def _reasons(result: DisturbanceResult) -> list[str]:
    reasons = [
        f"{cause['failed']} × {cause['label']}" if cause["failed"] else cause["label"]
        for cause in result["causes"]
    ]
    if "writes" in result:
        reasons[:0] = dict.fromkeys(cause["label"] for cause in result["writes"]["causes"])
    return reasons


def _explanation(heading: str, cause: RequestLoss) -> str:
    text = f"{heading}: {cause['sentence']} {cause['remedy']}"
    if late := cause["late"]:
        text += f" (The lab sent {late} of these requests late on purpose, as a real node can.)"
    return _paragraph(text)


def _notes(load: LoadSummary) -> Iterator[str]:
    if load["problem"]:
        yield load["problem"]
    if untested := load.get("untested"):
        yield f"The run is inconclusive: {untested['reason']}. Next, {untested['hint']}."
    if load.get("ended_before_command"):
        yield "The load ended before the command did. To cover all of it, leave out --seconds."
    if load.get("unsettled"):
        yield f"The load ended before {load['service']} had settled: {load['unsettled']}."
    if load.get("causes_withheld"):
        yield "Causes are not shown during an exam, or while an incident is unsolved."
    nodes = load.get("sent_from", ())
    if len(nodes) > 1:
        yield f"The requests were sent from {nodes[0]} until it failed, and then from {nodes[-1]}."
    if load.get("by_timing") and load["answered"] and load["failed"]:
        yield "labkit could not see which replica got a request, so the causes rest on timing."


def _paragraph(text: str) -> str:
    lines = textwrap.fill(
        for_terminal(text), _WIDTH, subsequent_indent="  ", break_on_hyphens=False
    )
    return f"{lines}\n"

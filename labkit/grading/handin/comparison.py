"""The text of a rehearsal: the replay's result, and where it differs from the live lab."""

from __future__ import annotations

from labkit.grading.reports.student_view import StudentView
from labkit.lessons.checks.report import describe_points, name_cell
from labkit.lessons.checks.report_json import Points, ReportJson

_ADVICE = (
    "The grader runs the saved cells from top to bottom in an empty lab. Save the notebook, and "
    "look for steps that you ran in a terminal, in another order, or in a cell that you have "
    "since changed or deleted. Hand in can use the transcript of your work instead."
)


def describe_rehearsal(view: StudentView, live: ReportJson | None) -> str:
    """Compare a `student_view` with the JSON of the live lab's report, if there is one."""
    score = "no mark"
    if view["score"] is not None:
        score = describe_points(Points(score=view["score"], max=view["max"]))
    lines = [f"rehearsal of {view['exercise']}: {score}"]
    if view["status"] == "blank":
        lines.append("The saved notebook has no work in it yet: save it, and rehearse again.")
    elif view["status"] not in ("ok", "partial"):
        lines.append(f"{view['status']}: {view['reason']}")
    live_checks: dict[str, Points] = {c["title"]: c for c in live["checks"]} if live else {}
    differs = False
    for check in view["checks"]:
        other = live_checks.get(check["title"], check)
        if other["score"] != check["score"]:
            differs = True
            points = f"{describe_points(check)}, but {describe_points(other)} in your lab"
            lines.append(f"≠ {check['title']}: {points}")
        elif check["losses"]:
            lines.append(f"✘ {check['title']}: {describe_points(check)}")
        for loss in check["losses"]:
            lines += [f"    expected   {loss['expected']}", f"    found      {loss['found']}"]
    if any(check["losses"] for check in view["checks"]):
        lines += [f"{name_cell(cell)} failed: {cell['error']}" for cell in view["cells"]]
    lines += [f"note: {note}" for note in view["notes"]]
    if live is None:
        lines.append("your lab: not compared, because its checks could not run")
    else:
        is_same = view["checks"] and not differs
        lines.append(
            f"your lab: {describe_points(live)}" + (", the same in every check" if is_same else "")
        )
        if any(live_checks.get(e["title"], e)["score"] > e["score"] for e in view["checks"]):
            lines.append(_ADVICE)
    return "\n".join(lines)

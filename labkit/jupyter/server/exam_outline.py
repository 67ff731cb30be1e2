"""The practice exam, as the course panel shows it. It loads no drill, which would cost memory."""

from __future__ import annotations

import time

from labkit.base.types import JsonDict
from labkit.lessons.progress.store import load_state
from labkit.records.course.course_panel import EXAM_NOTEBOOK


def exam_outline() -> JsonDict:
    """Describe the exam as a lesson. Its `attempt` is None until one is started."""
    state = load_state("exam", names=list, ends=int, open=int, results=dict)
    attempt = None
    if state:
        numbers = range(1, len(state["names"]) + 1)
        attempt = {
            "tasks": [{"is_visited": str(number) in state["results"]} for number in numbers],
            "open": state["open"],
            "seconds_left": state["ends"] - time.time(),  # the browser's clock may differ
            "is_finished": bool(state.get("finished")),
            "score": str(state.get("score", "")),
        }
    return {"kind": "exam", "title": "Practice exam", "path": EXAM_NOTEBOOK, "attempt": attempt}

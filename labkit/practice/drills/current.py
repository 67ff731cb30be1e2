"""Where the current drill or exam is, from the stored state alone.

The Jupyter server asks this for the course panel, so it imports nothing that runs a drill.
"""

from __future__ import annotations

from labkit.base.lab.paths import LabPaths
from labkit.client.lab_selection import OWN, current_name, existing_labs
from labkit.lessons.progress.store import load_state
from labkit.records.course.course_panel import DRILL_NOTEBOOK, PLAYGROUND
from labkit.records.labs.labs import PRACTICE


def stored_lab(command: str, paths: LabPaths) -> str | None:
    """Return the name of the lab with the current `drill` or `exam`, or None without one."""
    state = load_state(command, names=list)
    if not state:
        return None
    name = str(state.get("lab", OWN))
    # After a reset, or on another computer, it is built again.
    return name if name == PRACTICE or name in existing_labs(paths) else current_name(paths)


def drill_notebooks() -> list[str]:
    """Return the notebooks of a course copy that the course panel treats as the drill's."""
    is_in_playground = load_state("drill", names=list).get("is_in_playground")
    return [DRILL_NOTEBOOK, PLAYGROUND] if is_in_playground else [DRILL_NOTEBOOK]

"""nbgrader support: a separate lab for each notebook, and `%check` results as points.

nbgrader runs notebooks sequentially in ordinary kernels and sets NBGRADER_EXECUTION. In a shared
lab, a notebook would be graded on what the previous one left.
"""

from __future__ import annotations

from pathlib import Path

from labkit.base.variables import replace_environment  # noqa: TID251 - nbgrader passes it on to kernels
from labkit.client.disposable_lab import DisposableLab, wait_for_abandoned_labs
from labkit.records.labs.labs import SETTING

_labs: list[DisposableLab] = []  # a lab lasts only as long as its object


def own_lab() -> Path:
    """Point this process at a new, empty lab, which is removed when the process ends."""
    wait_for_abandoned_labs()
    lab = DisposableLab(waits_at_exit=False)  # a kernel that is slow to exit is killed
    _labs.append(lab)
    replace_environment(lab.environment() | {SETTING: "off"})
    return lab.directory

"""The live panel of a command in the background: its output as it comes, and a stop button."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

from labkit.views.common.base import View, view_module
from labkit.views.livepanel.picture import describe, draw, panel_state

if TYPE_CHECKING:
    from labkit.views.common.jobs import Job


class LivePanel(View):
    """A widget that shows one job's output. Its stop button interrupts the job."""

    _esm = view_module("livepanel.js")

    def __init__(self, job: Job, **kwargs: Any) -> None:
        self._job = job
        super().__init__(state=panel_state(job), **kwargs)
        job.on_change(self._on_job_change)
        self.on_msg(self._heard)

    def _on_job_change(self, job: Job) -> None:
        self.state = panel_state(job)

    def _heard(self, _: object, content: object, __: object) -> None:
        if isinstance(content, dict) and content.get("type") == "stop":
            # Stopping may take seconds; the kernel must stay free for the next message.
            threading.Thread(target=self._job.stop, daemon=True).start()

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the current state."""
        return draw(self.state), describe(self.state)

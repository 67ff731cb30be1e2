"""A run's views as figures: frames that show one scene each of the view's recording."""

from __future__ import annotations

import pkgutil
import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from itertools import pairwise

from labkit.base.types import JsonDict
from labkit.instructor.authoring.course.site.pages import Pages
from labkit.instructor.authoring.course.site.run import Moment, Run, has_changed
from labkit.lessons.outline.lesson import Step
from labkit.records.course.action_marks import matches
from labkit.views.common.page import Scene, recording_page

_MAX_DELAY_MS = 1000
_OPENING = "views/opening.html"
_ACTIONS_BELOW = "The buttons that change the lab appear further down, at the steps that use them."
_NO_ACTIONS = "The buttons that change the lab are left out."


@dataclass(frozen=True)
class OpeningScene:
    """A scene that could open the site. `module` is the code of its view."""

    module: str
    scene: Scene
    is_answer: bool
    """Whether it shows the result of a question or of a task."""

    @property
    def rank(self) -> tuple[bool, bool, bool]:
        """Prefer a scene that moves, and one that gives nothing away."""
        return self.scene.start is not None, not self.is_answer, bool(self.scene.messages)

    def frame(self, pages: Pages, caption: str) -> str:
        """Return HTML for the site's first page, where site.js plays the scene."""
        scene = self.scene._replace(caption=caption, waits=self.scene.start is not None, actions=())
        pages.add_text(_OPENING, recording_page("A recorded view", self.module, [scene]))
        return _frame(_OPENING, 0, scene)


class Figures:
    """The figures of one run, as HTML for a page in `directory`."""

    def __init__(
        self,
        pages: Pages,
        run: Run,
        name: str,
        directory: str,
        steps: Sequence[Step] = (),
        caption: str = "A recording of the live view.",
    ) -> None:
        self.of_widget: dict[str, str] = {}
        """Each view as its cell opened it."""
        self.after_cell: dict[str, str] = {}
        """The docked view, for each later cell that changed it."""
        self.samples: list[OpeningScene] = []
        steps_by_id = {step.id: step for step in steps}
        about_actions = _ACTIONS_BELOW if any(step.actions for step in steps) else _NO_ACTIONS
        for number, (widget, moments) in enumerate(run.views.items(), 1):
            path = f"views/{name}-{number}.html"
            address = posixpath.relpath(path, directory)
            view_class = pkgutil.resolve_name(moments[0].snapshot["class"])
            has_actions = moments[0].snapshot["layouts"][-1]["state"].get("actions")
            opening = f"{caption} {about_actions}" if has_actions and steps else caption
            scenes, answers = [Scene(moments[0].snapshot, opening)], set()
            for before, moment in pairwise(moments):
                step = steps_by_id.get(moment.cell)
                if moment.cell == before.cell:  # the view, left to itself
                    start, messages = before.snapshot, _with_delays(moment.messages)
                    scenes[0] = Scene(moment.snapshot, opening, start, messages, waits=True)
                elif scene := _scene(before, moment, step, run.commands.get(moment.cell, [])):
                    self.after_cell[moment.cell] = _frame(address, len(scenes), scene)
                    if step and (step.question or step.gap):
                        answers.add(len(scenes))
                    scenes.append(scene)
            self.of_widget[widget] = _frame(address, 0, scenes[0])
            for index, scene in enumerate(scenes):
                self.samples.append(OpeningScene(str(view_class._esm), scene, index in answers))
            pages.add_text(path, recording_page("A recorded view", str(view_class._esm), scenes))


def _frame(address: str, index: int, scene: Scene) -> str:
    title = "Recorded view: " + scene.end["text"].partition("\n")[0]
    return (
        f'<iframe class="view" src="{escape(address)}#{index}" title="{escape(title)}" '
        'loading="lazy" sandbox="allow-scripts" allow="fullscreen *"></iframe>'
    )


def _scene(before: Moment, moment: Moment, step: Step | None, commands: list[str]) -> Scene | None:
    """Return the scene of what a step did to the docked view, or None if it did nothing."""
    start, end, messages = before.snapshot, moment.snapshot, _with_delays(moment.messages)
    if step is None:
        return None
    if step.actions:
        marked = _marked_commands(step.actions, commands)
        if not marked:  # this machine skipped the step
            return None
        caption = f"A recording of: {'; '.join(marked)}"
        actions = _recorded_actions(start, step.actions, marked)
        return Scene(end, caption, start, messages, waits=True, actions=actions)
    if not has_changed(start, end):
        return None
    return Scene(end, "The view after this cell, as recorded.", start, messages)


def _marked_commands(patterns: Sequence[str], commands: Sequence[str]) -> list[str]:
    """Return the commands that an action can stand for, as a view would show them."""
    marked = []
    for command in commands:
        shown = re.sub(r"^lab ", "labkit ", command.partition("  # ")[0])
        if any(matches(pattern, shown) for pattern in patterns):
            marked.append(shown)
    return marked


def _with_delays(messages: Sequence[tuple[float, JsonDict]]) -> list[tuple[int, JsonDict]]:
    delayed = []
    previous_s = messages[0][0] if messages else 0.0
    for arrived_s, message in messages:
        delayed.append((min(_MAX_DELAY_MS, round((arrived_s - previous_s) * 1000)), message))
        previous_s = arrived_s
    return delayed


def _recorded_actions(
    snapshot: JsonDict, patterns: Sequence[str], commands: Sequence[str]
) -> list[str]:
    """Return the IDs of the view's actions that begin the step, on the objects that the run chose.

    A pattern such as `kubectl delete pod *` admits every Pod, but only one deletion was recorded.
    """
    offered = snapshot["layouts"][-1]["state"].get("actions") or []
    fitting = [action for action in offered if matches(patterns[0], action["command"])]
    recorded = []
    for action in fitting:
        words = set(action["command"].split())
        if any(words.issuperset(command.split()) for command in commands):
            recorded.append(action)
    return [action["id"] for action in recorded or fitting]

"""The work that a lab holds and its notebook does not, which the grader therefore cannot repeat.

The history (`labkit.client.ownership.history`) has an entry for each `request` that changed the
lab, for each `run` of a cell, and for the `effect` of each run and of each pause between two.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations

from labkit.client.ownership.record import Entry
from labkit.notebook.grading.reports.report import Unsaved

__all__ = ["SavedNotebook", "current_cells", "find_unsaved"]

_TERMINAL = "this command ran outside the notebook"
_EDITED = "this code is no longer in the notebook"
_TYPED = "what you typed in this terminal is in no cell"
_DECLARATIVE = re.compile(r"\b(?:apply|up|deploy|build|scale|upgrade)\b")
_BINDING = re.compile(
    r"^(?:(\w+) *(?::[^=\n]+)?=(?!=)|(?:def|class|import) (\w+)|from \S+ import (\w+))",
    re.MULTILINE,
)
_PROJECT_NAME = re.compile(r"""^name: *["']?([^\s"'#]+)""", re.MULTILINE)
_WRITEFILE = re.compile(r"%%writefile +(?:-a +)?(\S+)")


@dataclass(frozen=True)
class SavedNotebook:
    """A notebook's file: its name, when it was saved, and its code cells by ID, in order."""

    name: str
    saved_at: float = 0.0
    cells: Mapping[str, str] = field(default_factory=dict)
    prose: str = ""
    """Its Markdown, in which a task names the functions and variables that the checks read."""


@dataclass
class _Step:
    """One run of a cell, or the pause between two, whose `source` is None."""

    source: str | None = None
    requests: list[Entry] = field(default_factory=list)
    names: Mapping[str, list[str]] = field(default_factory=dict)
    """The name of each object that existed meanwhile, and the volumes that it mounts, by ID."""
    created: Mapping[str, str] = field(default_factory=dict)
    changed: Mapping[str, str] = field(default_factory=dict)
    answers: Collection[str] = ()
    files: Collection[str] = ()
    """The files in the notebook's directory that it wrote."""

    def name_of(self, target: str) -> str:
        """Return the name of a request's object, which `service update` addresses by ID."""
        return self.names.get(target, [target])[0]


def current_cells(history: Sequence[Entry], saved: SavedNotebook) -> dict[str, str]:
    """Return the notebook's code by cell ID: the file's, and what has run since it was saved."""
    cells = dict(saved.cells)
    for entry in history:
        if entry.kind == "run" and entry.name == saved.name and entry.detail["at"] > saved.saved_at:
            for cell_id in entry.detail["deleted"]:
                cells.pop(cell_id, None)
            cells[entry.id or entry.step] = entry.detail["source"]
    return cells


def find_unsaved(
    history: Sequence[Entry], saved: SavedNotebook, live: Collection[str]
) -> list[Unsaved]:
    """Return what the grader will miss, oldest first. `live` has the IDs of the lab's objects."""
    comparison = _Comparison(_steps(history), current_cells(history, saved), saved, live)
    missing = list(dict.fromkeys(comparison.missing()))
    # Two versions of a cell may share a command, which is offered once.
    shared = {line for work in missing if "\n" in work.code for line in work.code.splitlines()}
    return [*(work for work in missing if work.code not in shared), *comparison.out_of_order()]


def _steps(history: Sequence[Entry]) -> list[_Step]:
    steps: dict[str, _Step] = {}
    outside: list[Entry] = []
    for entry in history:
        if entry.kind == "run":
            steps[entry.step] = _Step(entry.detail["source"])
        elif entry.kind == "request":
            (steps[entry.step].requests if entry.step in steps else outside).append(entry)
        elif entry.kind == "effect":
            if entry.step not in steps:
                steps[entry.step], outside = _Step(requests=outside), []
            vars(steps[entry.step]).update(entry.detail)
    return [*steps.values(), _Step(requests=outside)]


def _units(source: str) -> list[str]:
    """Return the parts of a cell that are compared: its lines, or a cell magic as a whole."""
    text = source.replace("\\\n", " ")
    parts = [text] if text.lstrip().startswith("%%") else text.splitlines()
    return [unit for part in parts if (unit := _normal(part))]


def _normal(code: str) -> str:
    """Return code without layout and a leading `#`, with which a student dismisses a warning."""
    return " ".join(code.split()).lstrip("#%! ").removeprefix("labkit ")


def _bound(source: str) -> set[str]:
    return {"".join(groups) for groups in _BINDING.findall(source)}


def _mentions(source: str, name: str) -> bool:
    return re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", source) is not None


class _Comparison:
    """The comparison of a history with a notebook."""

    def __init__(
        self, steps: list[_Step], cells: dict[str, str], saved: SavedNotebook, live: Collection[str]
    ) -> None:
        self._steps, self._live = steps, live
        self._text = "\n".join(cells.values())
        self._named_in_tasks = set(re.findall(r"`(\w+)[`(]", saved.prose))
        self._units = {unit for source in cells.values() for unit in _units(source)}
        # `rows = %docker ps` holds the command too.
        self._units |= {_normal(rest) for rest in re.findall(r"= *([%!].*)", self._text)}
        self._ordered = [cells[cell_id] for cell_id in saved.cells if cell_id in cells]
        # Of two runs of one cell that both created objects, the replay repeats one.
        creators = {s.source: s for s in steps if s.created and self._is_held(s.source)}
        replayed = {id_ for step in creators.values() for id_ in step.created}
        self._never_replayed = {id_ for step in steps for id_ in step.created} - replayed
        self._never_replayed.update(steps[0].names)
        self._answered_by = {key: step for step in steps for key in step.answers}
        self._written_by = {path: step for step in steps for path in step.files}
        self._targets = {request.name for step in steps for request in step.requests}

    def _is_held(self, code: str | None) -> bool:
        return code is not None and self._units.issuperset(_units(code))

    def missing(self) -> Iterator[Unsaved]:
        for index, step in enumerate(self._steps):
            later = [s.source or "" for s in self._steps[index + 1 :] if self._is_held(s.source)]
            commands = self._lasting_commands(step)
            for command, requests in commands.items():
                if any(request.detail.get("is_interactive") for request in requests):
                    yield Unsaved(f"{_TYPED} ({command or requests[0].name})")
            if step.source is None:
                yield from self._missing_from_pause(step, commands)
            elif not self._is_held(step.source):
                yield from self._missing_from_cell(step, commands, later)

    def _missing_from_pause(
        self, step: _Step, commands: Mapping[str, list[Entry]]
    ) -> Iterator[Unsaved]:
        for command, requests in commands.items():
            if not command:
                sent = requests[0].detail["request"]
                yield Unsaved(f"another notebook or program sent the request {sent}")
            elif not self._is_held(command) and not any(
                request.detail.get("is_interactive") for request in requests
            ):
                yield Unsaved(_TERMINAL, command)
        for verb, objects in (("created", step.created), ("changed", step.changed)):
            for id_, title in objects.items() if not step.requests else ():
                is_late_effect = verb == "created" and step.names[id_][0] in self._targets
                if title and id_ in self._live and not is_late_effect:
                    yield Unsaved(f"{title} was {verb} between two cells, by no cell")

    def _missing_from_cell(
        self, step: _Step, commands: Mapping[str, list[Entry]], later: Sequence[str]
    ) -> Iterator[Unsaved]:
        source = (step.source or "").strip()
        lost = [line for line in source.splitlines() if not self._is_held(line)]
        lost_text = source if source.startswith("%%") else "\n".join(lost)
        needed = [
            command
            for command, requests in commands.items()
            if not (command and self._is_held(command))
            and not _is_superseded(source, {request.name for request in requests}, later)
        ]
        has_unnamed_effect = not step.requests and any(
            title and id_ in self._live for id_, title in step.created.items()
        )
        is_answer_lost = any(
            _mentions(lost_text, key)
            and self._answered_by[key] is step
            and not any(_is_answered(code, key) for code in later)
            for key in step.answers
        )
        is_name_lost = not source.startswith("%%") and any(
            name in self._named_in_tasks or _mentions(self._text, name)
            for name in _bound(lost_text) - _bound(self._text)
        )
        file = _WRITEFILE.match(source)
        is_file_lost = file is not None and file[1] not in _WRITEFILE.findall(self._text)
        is_file_lost = is_file_lost or any(self._written_by[path] is step for path in step.files)
        # Python and shell lines may have prepared what the commands used, such as a Dockerfile.
        is_mixed = needed and any(line[:1] != "%" and "answer(" not in line for line in lost)
        is_whole = is_mixed or has_unnamed_effect or is_answer_lost or is_name_lost or is_file_lost
        lines = {_normal(line) for line in lost if line.startswith("%")}
        if (
            is_whole
            or not lines.issuperset(map(_normal, needed))
            or (needed and "%%" in source[:2])
        ):
            is_flat = all(re.match(r"$|[%!#]|answer\(.*\)$", line) for line in source.splitlines())
            yield Unsaved(_EDITED, lost_text if is_flat else source)
        else:
            yield from (Unsaved(_EDITED, command) for command in needed)

    def _lasting_commands(self, step: _Step) -> dict[str, list[Entry]]:
        """Return the requests of each command whose effect may still be in the lab."""
        commands: dict[str, list[Entry]] = {}
        for request in step.requests:
            commands.setdefault(request.detail["command"], []).append(request)
        return {
            command: requests
            for command, requests in commands.items()
            if any(self._lasts(step, request) for request in requests)
        }

    def _lasts(self, step: _Step, request: Entry) -> bool:
        target = request.name
        ids = [
            id_
            for id_, (name, *_) in step.names.items()
            if target and (target == name or id_.startswith(target))
        ]
        if request.detail["request"].startswith("DELETE"):
            gone = [id_ for id_ in ids if id_ not in self._live]
            return not gone or not self._never_replayed.issuperset(gone)
        # A container that is gone may have written to a volume.
        return not ids or any(
            id_ in self._live or (step.names[id_][1:] and "/exec" in request.detail["request"])
            for id_ in ids
        )

    def out_of_order(self) -> Iterator[Unsaved]:
        """Yield the cells that use what a cell below them has made or changed."""
        positions = {unit: n for n, code in enumerate(self._ordered) for unit in _units(code)}
        positions |= {code: n for n, code in enumerate(self._ordered)}
        events: dict[int, set[str]] = {}
        # What a command in a container depends on cannot be read from its text.
        changes: list[int] = []
        changes_before_exec: dict[int, list[int]] = {}
        for step in self._steps:
            actions = {
                _normal(command): {step.name_of(request.name) for request in requests}
                for command, requests in self._lasting_commands(step).items()
            }
            if step.source is not None:
                created = {step.names[id_][0] for id_ in step.created if id_ in self._live}
                names = created.union(*actions.values(), _written_paths(step.source))
                # A cell that was edited after its run is where its first command still is.
                code = next((c for c in (step.source, *actions) if c in positions), step.source)
                if step.requests and (position := positions.get(code)) is not None:
                    if any("/exec" in request.detail["request"] for request in step.requests):
                        changes_before_exec.setdefault(position, changes.copy())
                    else:
                        changes.append(position)
                is_event = names or step.answers or _bound(step.source)
                actions = {code: names} if is_event else {}
            for code, names in actions.items():
                if (position := positions.get(code)) is not None and (
                    names or position not in events
                ):
                    events.pop(position, None)
                    events[position] = {name.removesuffix(":latest") for name in names if name}
        for first, second in combinations(events, 2):
            if first > second:
                lower, upper = self._ordered[first], self._ordered[second]
                above = _bound("\n".join(self._ordered[: second + 1]))
                names = events[first] | (_bound(lower) - above)
                if shared := sorted(name for name in names if _mentions(upper, name)):
                    reason = f"both use {shared[0]}"
                elif changes_before_exec.get(second, [])[-1:] == [first]:
                    reason = "the command in the container may depend on it"
                else:
                    continue
                yield Unsaved(
                    f"the cell `{_title(lower)}` ran before `{_title(upper)}` but stands below "
                    f"it, and {reason}; the grader runs them from the top"
                )


def _written_paths(source: str) -> list[str]:
    """Return the file of `%%writefile` and its directory, which `build` or `apply -k` may name."""
    paths = _WRITEFILE.findall(source)
    return [*paths, *(path.rpartition("/")[0] for path in paths)]


def _is_answered(source: str, key: str) -> bool:
    return re.search(rf"""["']{re.escape(key)}["']""", source) is not None


def _is_superseded(source: str, targets: Collection[str], later: Sequence[str]) -> bool:
    """Return whether a later cell redeclared the same objects, as a corrected manifest does."""
    verb = _DECLARATIVE.search(source.partition("\n")[0])
    return verb is not None and any(
        verb[0] in _DECLARATIVE.findall(code)
        and (
            all(target and _mentions(code, target.removesuffix(":latest")) for target in targets)
            or (verb[0] in ("up", "deploy") and _project(code) == _project(source))
        )
        for code in later
    )


def _project(source: str) -> tuple[str, list[str]]:
    """Return what selects a cell's Compose project or stack: its command, and the file's `name`."""
    return source.strip().partition("\n")[0], _PROJECT_NAME.findall(source)


def _title(source: str) -> str:
    line = next((line for line in source.splitlines() if line.strip()[:1] not in ("", "#")), "")
    return line if len(line) <= 60 else f"{line[:59]}…"

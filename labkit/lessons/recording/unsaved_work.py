"""Detection of work that is in the student's lab but not in the notebook, and so is not replayed.

For example, a student runs `%docker volume create data`, and then types the next command over it in
the same cell. The volume exists, so Check passes, but the grader's lab will not have it. This
module finds such work in the history (`exercise_history`):

- code that ran in a cell which was edited or deleted since;
- changes that another program made between two cells;
- a file that a cell wrote and the student then edited, which the replay would overwrite;
- cells that change the same object, and ran in another order than they stand in.

Work is reported only if it was recorded, its effect may still be in the lab, and no cell has its
code. That does not prove that it costs points: only the replay at Hand in shows that. Typed
commands are handled by `terminal_cells`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, combinations

from labkit.client.ownership.record import OwnershipEntry
from labkit.lessons.checks.report import TERMINAL, Unsaved
from labkit.lessons.recording import incident_restarts
from labkit.records.course.markup import is_work

_EDITED = "this code is no longer in the notebook"
_TYPED = "what you typed in this terminal is in no cell"


@dataclass(frozen=True)
class SavedNotebook:
    """A notebook's file: its name, when it was saved, and its code cells by ID, in order."""

    name: str
    saved_at: float = 0.0
    cells: Mapping[str, str] = field(default_factory=dict)


@dataclass
class _Period:
    """One run of a cell, or the interval between two runs, for which `source` is None."""

    source: str | None = None
    step: str = ""
    requests: list[OwnershipEntry] = field(default_factory=list)
    typed: dict[str, list[OwnershipEntry]] = field(default_factory=dict)
    """The requests of each command that was typed meanwhile, by its ID."""
    names: Mapping[str, list[str]] = field(default_factory=dict)
    """The name of each object that existed meanwhile, and the volumes that it mounts, by ID."""
    created: Mapping[str, str] = field(default_factory=dict)
    changed: Mapping[str, str] = field(default_factory=dict)
    answers: Collection[str] = ()
    files: Collection[str] = ()
    """The files in the notebook's directory that it wrote."""
    has_restart: bool = False
    """Whether an incident was started again, which creates objects without a request."""

    def name_of(self, target: str) -> str:
        """Return the name of a request's object, which `service update` addresses by ID."""
        return self.names.get(target, [target])[0]

    def ids_of(self, target: str) -> list[str]:
        """Return the objects that a request's name, ID or prefix of an ID may have meant."""
        if not target:
            return []
        return [i for i, (name, *_) in self.names.items() if target == name or i.startswith(target)]

    def objects(self, requests: Sequence[OwnershipEntry]) -> tuple[str, ...]:
        """Return the names of the objects that these requests addressed."""
        return tuple(sorted({self.name_of(request.name) for request in requests if request.name}))


def current_cells(history: Sequence[OwnershipEntry], saved: SavedNotebook) -> dict[str, str]:
    """Return the notebook's code by cell ID: the file's, and what has run since it was saved."""
    cells = dict(saved.cells)
    for entry in history:
        if entry.kind == "run" and entry.name == saved.name and entry.detail["at"] > saved.saved_at:
            for cell_id in entry.detail["deleted"]:
                cells.pop(cell_id, None)
            cells[entry.id or entry.step] = entry.detail["source"]
    return cells


def find_unsaved(
    history: Sequence[OwnershipEntry],
    saved: SavedNotebook,
    live: Collection[str],
    offered_files: Collection[str] = (),
) -> list[Unsaved]:
    """Return what the grader will miss, oldest first. `live` has the IDs of the lab's objects."""
    comparison = _Comparison(_periods(history), current_cells(history, saved), saved, live)
    missing = list(dict.fromkeys(comparison.missing()))
    # Two versions of a cell may share a command, which is offered once.
    in_whole_cells = set()
    for work in missing:
        if "\n" in work.code:
            in_whole_cells.update(work.code.splitlines())
    unsaved = [work for work in missing if work.code not in in_whole_cells]
    return [*unsaved, *comparison.overwritten_files(offered_files), *comparison.out_of_order()]


def overwritten_code(
    history: Sequence[OwnershipEntry], saved: SavedNotebook, live: Collection[str]
) -> dict[str, str]:
    """Return the code that is no longer in any cell and may have a lasting effect, by run ID."""
    comparison = _Comparison(_periods(history), current_cells(history, saved), saved, live)
    codes = {}
    for period, lost in comparison.overwritten():
        if lost:
            codes[period.step] = "\n".join(work.code for work in lost)
    return codes


def lasting_commands(
    history: Sequence[OwnershipEntry], saved: SavedNotebook, live: Collection[str]
) -> dict[str, tuple[str, ...]]:
    """Return the typed commands whose effect may still be in the lab.

    Each command's ID maps to the names of the objects that it changed.
    """
    periods = _periods(history)
    comparison = _Comparison(periods, current_cells(history, saved), saved, live)
    lasting = {}
    for period in periods:
        for command, requests in period.typed.items():
            # An installed client reports no requests, and `kubectl config` sends none.
            if not requests or any(comparison.lasts(period, request) for request in requests):
                lasting[command] = period.objects(requests)
    return lasting


def _periods(history: Sequence[OwnershipEntry]) -> list[_Period]:
    """Split a history into runs and the intervals between them. The last one has not ended."""
    periods: dict[str, _Period] = {}
    requests_of: dict[str, list[OwnershipEntry]] = {}
    pause = _Period()
    for entry in incident_restarts.without_voided_requests(history):
        if entry.kind == incident_restarts.KIND:
            periods.get(entry.detail["run"], pause).has_restart = True
        elif entry.kind == "run":
            periods[entry.step] = _Period(entry.detail["source"], entry.step)
            requests_of[entry.step] = periods[entry.step].requests
        elif entry.kind == "command":
            pause.typed[entry.step] = requests_of.setdefault(entry.step, [])
        elif entry.kind == "request":
            requests_of.get(entry.step, pause.requests).append(entry)
        elif entry.kind == "effect":
            if entry.step not in periods:
                periods[entry.step], pause = pause, _Period()
            period, effect = periods[entry.step], entry.detail
            period.names, period.files = effect.get("names", {}), effect.get("files", ())
            period.created, period.changed = effect.get("created", {}), effect.get("changed", {})
            period.answers = effect.get("answers", ())
    return [*periods.values(), pause]


def code_units(source: str) -> list[str]:
    """Return the parts of a cell that are compared: its lines, or a cell magic as a whole."""
    text = source.replace("\\\n", " ")
    parts = [text] if text.lstrip().startswith("%%") else text.splitlines()
    return [unit for unit in map(_normal, parts) if unit and not unit.startswith("#")]


def _normal(code: str) -> str:
    """Return code without extra spaces and prefixes, so that `%docker ps` equals `docker ps`."""
    return " ".join(code.split()).lstrip("%! ").removeprefix("labkit ")


class _Comparison:
    """The comparison of a history with a notebook."""

    def __init__(
        self,
        periods: list[_Period],
        cells: dict[str, str],
        saved: SavedNotebook,
        live: Collection[str],
    ) -> None:
        self._periods, self._live = periods, live
        self._text = "\n".join(cells.values())
        self._units = {unit for source in cells.values() for unit in code_units(source)}
        # `rows = %docker ps` holds the command too.
        self._units |= {_normal(rest) for rest in re.findall(r"= *([%!].*)", self._text)}
        self._ordered = [cells[cell_id] for cell_id in saved.cells if cell_id in cells]
        checks = [n for n, code in enumerate(self._ordered) if code.startswith("%check")]
        self._judged = self._ordered[: max(checks, default=None)]
        self._answered_by: dict[str, _Period] = {}
        self._targets: set[str] = set()
        created, last_created = set[str](), {}
        for period in periods:
            self._answered_by.update(dict.fromkeys(period.answers, period))
            self._targets.update(request.name for request in period.requests)
            # The replay has its own versions of the objects that a restart or a check created.
            if not period.has_restart and (period.source is None or is_work(period.source)):
                created.update(period.created)
            # Of two runs of one cell that both created objects, the replay repeats one.
            if period.created and self._is_held(period.source):
                last_created[period.source] = period.created
        self._never_replayed = created.difference(*last_created.values()).union(periods[0].names)

    def _is_held(self, code: str | None) -> bool:
        """Return whether the notebook still has every line of this code, in any of its cells."""
        return code is not None and self._units.issuperset(code_units(code))

    def missing(self) -> Iterator[Unsaved]:
        overwritten = {period.step: lost for period, lost in self.overwritten()}
        for period in self._periods:
            commands = self._lasting_commands(period)
            for command, requests in commands.items():
                if _is_interactive(requests):
                    reason = f"{_TYPED} ({command or requests[0].name})"
                    yield Unsaved(reason, "", period.objects(requests))
            if period.source is None:
                yield from self._missing_from_pause(period, commands)
            else:
                yield from overwritten.get(period.step, ())

    def overwritten(self) -> Iterator[tuple[_Period, list[Unsaved]]]:
        """Yield each run whose code is in no cell, with what a replay lacks because of that."""
        for index, period in enumerate(self._periods):
            if period.source and is_work(period.source) and not self._is_held(period.source):
                later = [s for s in self._periods[index + 1 :] if self._is_held(s.source)]
                commands = self._lasting_commands(period)
                yield period, list(self._missing_from_cell(period, commands, later))

    def _missing_from_pause(
        self, period: _Period, commands: Mapping[str, list[OwnershipEntry]]
    ) -> Iterator[Unsaved]:
        for command, requests in commands.items():
            if not command:
                sent = requests[0].detail["request"]
                reason = f"another notebook or program sent the request {sent}"
                yield Unsaved(reason, "", period.objects(requests))
            elif not self._is_held(command) and not _is_interactive(requests):
                yield Unsaved(TERMINAL, command, period.objects(requests))
        if period.requests or period.typed or period.has_restart:
            return  # these explain the changes
        for verb, objects in (("created", period.created), ("changed", period.changed)):
            for id_, title in objects.items():
                name = period.name_of(id_)
                is_late_effect = verb == "created" and name in self._targets
                if title and id_ in self._live and not is_late_effect:
                    yield Unsaved(f"{title} was {verb} between two cells, by no cell", "", (name,))

    def _missing_from_cell(
        self,
        period: _Period,
        commands: Mapping[str, list[OwnershipEntry]],
        later: Sequence[_Period],
    ) -> Iterator[Unsaved]:
        source = (period.source or "").strip()
        if any(_extends(other.source or "", source) for other in later):
            return
        lost = {}
        for command, requests in commands.items():
            is_held = bool(command) and self._is_held(command)
            objects = period.objects(requests)
            if not is_held and not any(_repeats(other, command, objects) for other in later):
                lost[command] = objects
        # An object that a Python client created, and a recorded answer, have no command line of
        # their own. Repeating them needs the whole cell.
        names = []
        for id_, title in period.created.items():
            if title and id_ in self._live and not (period.requests or period.has_restart):
                names.append(period.name_of(id_))
        for key in period.answers:
            is_latest = self._answered_by[key] is period
            if is_latest and _quotes(source, key) and not _quotes(self._text, key):
                names.append(key)
        if names or not set(code_units(source)).issuperset(map(_normal, lost)):
            yield Unsaved(_EDITED, source, (*names, *period.objects(period.requests)))
        else:
            yield from (Unsaved(_EDITED, command, objects) for command, objects in lost.items())

    def _lasting_commands(self, period: _Period) -> dict[str, list[OwnershipEntry]]:
        """Return the requests of each command whose effect may still be in the lab."""
        commands: dict[str, list[OwnershipEntry]] = {}
        for request in period.requests:
            commands.setdefault(request.detail["command"], []).append(request)
        for command, requests in list(commands.items()):
            if not any(self.lasts(period, request) for request in requests):
                del commands[command]
        return commands

    def lasts(self, period: _Period, request: OwnershipEntry) -> bool:
        """Return whether a request may have an effect on the lab that a replay would lack."""
        ids = period.ids_of(request.name)
        gone = [id_ for id_ in ids if id_ not in self._live]
        if is_removal(request):
            return not gone or not self._never_replayed.issuperset(gone)
        if not ids or gone != ids:
            return True
        # A container that is gone may have written to a volume.
        has_volume = any(len(period.names[id_]) > 1 for id_ in gone)
        return has_volume and "/exec" in request.detail["request"]

    def overwritten_files(self, offered: Collection[str]) -> Iterator[Unsaved]:
        """Yield the files that a cell of the notebook wrote, and that changed between cells."""
        writers: dict[str, str] = {}
        edited: set[str] = set()
        for period in self._periods:
            if period.source is None:
                edited.update(period.files)
            else:
                edited.difference_update(period.files)
                writers.update(dict.fromkeys(period.files, period.source))
        for path in sorted(edited & writers.keys()):
            # An incident's line keeps the student's version, or Hand in brings it back.
            is_incident = incident_restarts.INCIDENT_LINE.fullmatch(writers[path].strip())
            is_rewritten = self._is_held(writers[path]) and not is_incident
            if is_rewritten and path not in offered:
                yield Unsaved(
                    f"{path} was edited after the cell `{_title(writers[path])}` wrote it, and "
                    "the grader runs that cell again. To hand in your version, remove the code "
                    "that writes the file",
                    objects=(path,),
                )

    def out_of_order(self) -> Iterator[Unsaved]:
        """Yield the cells that changed an object after a cell below them had changed it."""
        positions = {unit: n for n, code in enumerate(self._ordered) for unit in code_units(code)}
        positions |= {code: n for n, code in enumerate(self._ordered)}
        changed: dict[int, tuple[str, ...]] = {}  # by position, in order of last run
        for period in self._periods:
            commands = self._lasting_commands(period)
            # A cell that removed a first attempt removes the corrected one in the replay.
            if period.source in self._judged:
                for request in filter(is_removal, period.requests):
                    commands.setdefault(request.detail["command"], []).append(request)
            # A cell that was edited after its run is where its first command still is.
            for code in (period.source, *map(_normal, commands)):
                if commands and code and code in positions:
                    changed.pop(positions[code], None)
                    changed[positions[code]] = period.objects([*chain(*commands.values())])
                    break
        for first, second in combinations(changed, 2):
            shared = tuple(name for name in changed[first] if name in changed[second])
            if first > second and shared:
                lower, upper = _title(self._ordered[first]), _title(self._ordered[second])
                yield Unsaved(
                    f"the cell `{lower}` ran before `{upper}` but stands below it, and both use "
                    f"{shared[0]}; the grader runs them from the top",
                    objects=shared,
                )


def _repeats(period: _Period, command: str, objects: Collection[str]) -> bool:
    """Return whether a run sent the same command to one of these objects.

    That happens when a student corrects a manifest and applies it again.
    """
    requests = [request for request in period.requests if request.detail["command"] == command]
    return bool(requests) and not set(objects).isdisjoint(period.objects(requests))


def _extends(later: str, source: str) -> bool:
    """Return whether `later` is the same cell magic as `source`, with more manifests added.

    `_repeats` misses that case, because applying an unchanged manifest sends no request.
    """
    magic, _, body = source.partition("\n")
    return magic.startswith("%%") and later.startswith(f"{magic}\n") and body in later


def _is_interactive(requests: Sequence[OwnershipEntry]) -> bool:
    return any(request.detail.get("is_interactive") for request in requests)


def is_removal(request: OwnershipEntry) -> bool:
    return str(request.detail["request"]).startswith("DELETE")


def _quotes(source: str, key: str) -> bool:
    return f'"{key}"' in source or f"'{key}'" in source


def _title(source: str) -> str:
    line = next((line for line in source.splitlines() if line.strip()[:1] not in ("", "#")), "")
    return line if len(line) <= 60 else f"{line[:59]}…"

"""The cells that Hand in offers to add to a notebook, and their positions.

The grader runs each cell once, from the top, but a student goes back and forth between cells and a
terminal. This module walks through the history (`exercise_history`), and inserts cells so that the
order from the top is the order in which things happened:

    the student                                the notebook after Hand in
    runs cell A: %docker build -t app .        A
    runs cell B: %docker run --name web app    B
    types docker rm -f web                     new: %docker rm -f web
    runs cell B again                          new: a copy of B

A command goes below the lowest cell that had run before it. Without the copy of B, the replay would
end with no container, although the student's lab has one.

The same walk places an incident's restart (`incident_restarts`). A file that was changed in the
editor gets a `%%writefile` cell, if an earlier cell would otherwise overwrite it.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path, PurePath
from shlex import quote

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import read_text
from labkit.client.ownership.files import stamp
from labkit.client.ownership.record import OwnershipEntry
from labkit.lessons.checks.report import TERMINAL, Unsaved
from labkit.lessons.recording.cell_source import HEADING, MAX_SHOWN_BYTES, CellSource, heading
from labkit.lessons.recording.folder import FileVersion, is_within, read_file, stamps
from labkit.lessons.recording.incident_restarts import (
    INCIDENT_LINE,
    Restart,
    last_restarts,
    restart_line,
    starts_again,
    voided_commands,
)
from labkit.lessons.recording.needless_commands import needless_commands
from labkit.lessons.recording.timeline import TimedCommand, timeline
from labkit.lessons.recording.typed_command import History, TypedCommand, magic_line
from labkit.lessons.recording.typed_history import effective_commands
from labkit.lessons.recording.unsaved_work import (
    SavedNotebook,
    code_units,
    current_cells,
    is_removal,
    lasting_commands,
    overwritten_code,
)
from labkit.records.course.course_panel import PANEL_CELL
from labkit.records.course.markup import is_work
from labkit.records.course.writefile_cell import parse_writefile

_OVERWRITTEN = "was edited, but a cell writes its earlier version; Hand in offers to add yours"
_RESTARTED = "# The incident was started again here"
_RESTORED = "# This ran in a cell that was changed or deleted later"
_SMALL_BYTES = 16 << 10
_COMPOSE_FILE = re.compile(r"(docker-)?compose(\.override)?\.ya?ml")


@dataclass
class _Cursor:
    """The state of the walk through the history.

    The notebook's cells down to the index `lowest`, together with the cells offered so far, repeat
    the history up to this point. The next new cell goes below them.
    """

    lowest: int = 0
    passed: set[str] = field(default_factory=set)
    """The IDs of the cells that stand above a typed command, and have not run since.

    If one of them changes the lab again, like B in the module's example, it needs a copy.
    """
    undone: set[str] = field(default_factory=set)
    """The IDs of the cells whose effect a restart has undone. If one runs again, it is copied."""
    copies: int = 0
    """The number of copies that were offered since the last command."""
    last_command: int | None = None
    """The index of the cell that contains the latest command, or that it was placed below."""
    endings: dict[str, list[str]] = field(default_factory=dict)
    """The cells to offer when the walk reaches a command's end, by the command's ID."""


class TerminalWork:
    """The work that the notebook in `directory` lacks, and the cells that would repeat it.

    `live` has the IDs of the objects in the lab. The results are:

    - `offered`: for each new cell, the ID of the cell to insert it below, and its source.
    - `omissions`: a sentence for each command that no cell can repeat.
    - `unsaved`: both of these for display, with their secrets masked.

    `with_overwritten` is for the second offer, after a hand-in has earned less than Check. It adds
    the code of cells that were edited or deleted after they ran, and the commands that
    `needless_commands` would leave out. `only_restarts` offers only the restarts of incidents,
    which hold no secret and are packed without asking the student.
    """

    def __init__(
        self,
        recorded: History,
        saved: SavedNotebook,
        live: Collection[str],
        directory: Path,
        *,
        with_overwritten: bool = False,
        only_restarts: bool = False,
    ) -> None:
        self.offered: list[tuple[str, str]] = []
        self.unsaved: list[Unsaved] = []
        self.omissions: list[str] = []
        history = recorded.entries
        self._history, self._directory = history, directory
        self._unstamped = recorded.unstamped_files
        self._lasting = lasting_commands(history, saved, live)
        self._cells = _work_cells(history, saved)
        self._ids, self._sources = list(self._cells), list(self._cells.values())
        self._writers = _file_writers(self._cells)
        self._runs = [entry for entry in history if _is_run_of_work(entry)]
        self._entries: dict[str, list[OwnershipEntry]] = defaultdict(list)
        for entry in history:
            self._entries[entry.step].append(entry)
        commands = effective_commands(recorded)
        needless = self._without_cell(needless_commands(history, commands))
        commands = self._replayable(commands, left_out=set() if with_overwritten else needless)
        self._timeline = timeline(commands, [run.detail["at"] for run in self._runs])
        self._by_cells = self._versions_written_by(run.step for run in self._runs)
        self._outputs = self._edited_outputs(commands)
        self._reproduced = self._reproduced_versions()
        self.edited_files = [] if only_restarts else self._offer_edited_files()
        self._missing = set() if only_restarts else self._missing_commands()
        self.overwritten = overwritten_code(history, saved, live) if with_overwritten else {}
        self.has_second_offer = bool(self.overwritten or self._missing & needless)
        """Whether `with_overwritten` has added anything."""
        # Hand in adds a restart to the file by itself, unless other cells must go around it.
        has_restarts = only_restarts or self._missing or self.overwritten
        self._restarts = last_restarts(history) if has_restarts else {}
        if self._ids:
            self._place()

    def _without_cell(self, command_ids: Iterable[str]) -> set[str]:
        """Return those of the commands for which no earlier Hand in has added a cell."""
        return {command_id for command_id in command_ids if self._position(command_id) is None}

    def _replayable(
        self, commands: Sequence[TypedCommand], left_out: set[str]
    ) -> list[TypedCommand]:
        """Return the commands, except `left_out` and those that a restart has voided."""
        waits = [command.id for command in commands if command.line.is_wait]
        skipped = left_out | self._without_cell(voided_commands(self._history, waits))
        return [command for command in commands if command.id not in skipped]

    def _reproduced_versions(self) -> set[tuple[str, str]]:
        """Return the name and the stamp of each file version that the replay will write again."""
        versions = self._versions_written_by(self._timeline)
        for run in filter(self._has, self._runs):
            # A file that a cell does not name may have been saved by a person while the cell ran.
            words = set(re.findall(r"[\w.-]+", run.detail["source"]))
            for name, version in self._versions_written_by([run.step]):
                if words.intersection(PurePath(name).parts) or " " in name:
                    versions.add((name, version))
        return versions

    def _has(self, run: OwnershipEntry) -> bool:
        """Return whether a cell of the notebook still has the source that this run had."""
        return run.detail["source"] in self._sources

    def _stamp(self, name: str) -> str:
        return stamp(str(self._directory / name))

    def _versions_written_by(self, steps: Iterable[str]) -> set[tuple[str, str]]:
        """Return the name and the stamp of each file that these steps wrote."""
        versions = set()
        for step in steps:
            for entry in self._entries[step]:
                versions.update(entry.detail.get("stamps", {}).items())
        return versions

    def _edited_outputs(self, commands: Sequence[TypedCommand]) -> dict[str, str]:
        """Return the files that a command wrote and the student then edited, with its ID."""
        written = self._by_cells | self._versions_written_by(command.id for command in commands)
        last_writers = {}
        for command in commands:
            for name, _ in self._versions_written_by([command.id]):
                if self._stamp(name) and (name, self._stamp(name)) not in written:
                    last_writers[name] = command.id
        return last_writers

    def _offer_edited_files(self) -> list[str]:
        """Offer the editor's version of each file below the cell that would overwrite it."""
        names = []
        for name, cell_id in self._writers.items():
            if name in self._unstamped or (name, self._stamp(name)) in self._by_cells:
                continue
            written = parse_writefile(self._cells[cell_id])
            with suppress(OSError, LabkitError):
                text = read_text(self._directory / name)
                names.append(name)
                if written and text.strip() not in ("", written.body.strip()):
                    self.offered.append((cell_id, f"%%writefile {quote(name)}\n{text}"))
                    self.unsaved.append(Unsaved(f"{name} {_OVERWRITTEN}", "", (name,)))
        return names

    def _position(self, step: str) -> int | None:
        """Return the index of the cell whose heading has this ID, from an earlier Hand in."""
        for index, source in enumerate(self._sources):
            if re.search(rf"(?m)^# .* \[{re.escape(step)}\]", source):
                return index
        return None

    def _missing_commands(self) -> set[str]:
        """Return the IDs of the commands that the notebook lacks, unless none of them matters.

        They are offered all together as soon as one has a lasting effect.
        """
        commands = [timed.command for timed in self._timeline.values()]
        missing = [command for command in commands if self._position(command.id) is None]
        while missing and self._was_moved_to_cell(missing[-1]):
            missing.pop()
        # A command whose objects are gone may still have prepared one that matters.
        if any(command.id in self._lasting and not command.line.is_wait for command in missing):
            return {command.id for command in missing}
        return set()

    def _was_moved_to_cell(self, command: TypedCommand) -> bool:
        """Return whether the student has copied a command into a cell after typing it."""
        line = code_units(magic_line(command.argv))[0]
        for run in self._runs:
            if run.detail["at"] < command.began_at and line in code_units(run.detail["source"]):
                return False
        own_cells = [source for source in self._sources if not source.startswith(HEADING)]
        return any(line in code_units(source) for source in own_cells)

    def _place(self) -> None:
        """Walk through the history, and offer each missing cell where its work happened."""
        cursor = _Cursor()
        for entry in self._history:
            if entry.kind == "command" and entry.step in self._timeline:
                self._place_command(self._timeline[entry.step], cursor)
            elif entry.kind == "end":
                cursor.lowest = max(cursor.lowest, self._position(f"{entry.step}-end") or 0)
                self._add(cursor, *cursor.endings.get(entry.step, ()))
            elif entry.step in self._restarts:
                self._place_restart(entry.step, cursor)
            elif entry.kind == "run":
                self._place_run(entry, cursor)

    def _add(self, cursor: _Cursor, *sources: str) -> None:
        for source in sources:
            self.offered.append((self._ids[cursor.lowest], source))
            cursor.copies = 0

    def _place_command(self, timed: TimedCommand, cursor: _Cursor) -> None:
        command = timed.command
        if (position := self._position(command.id)) is not None:
            cursor.lowest = max(cursor.lowest, position)
        elif command.id in self._missing:
            # The command goes below a `%%writefile` cell of a file that it names, because that cell
            # may also apply the file.
            for name in self._writers.keys() & command.named.values():
                cursor.lowest = max(cursor.lowest, self._ids.index(self._writers[name]))
            cursor.endings[command.id] = self._offer(timed, self._ids[cursor.lowest])
        else:
            return
        cursor.passed, cursor.copies = set(self._ids[: cursor.lowest + 1]), 0
        cursor.last_command = cursor.lowest

    def _place_run(self, run: OwnershipEntry, cursor: _Cursor) -> None:
        if run.step in self.overwritten:
            self._add(cursor, _with_heading(_RESTORED, run.step, self.overwritten[run.step]))
            cursor.last_command = cursor.lowest
        elif self._counts(run):
            source = self._cells[run.id]
            if source.startswith(HEADING):  # the student is repeating the whole notebook
                del self.offered[len(self.offered) - cursor.copies :]
                cursor.passed, cursor.copies = set(), 0
            elif self._acts_again(run, cursor):
                cursor.passed.discard(run.id)
                cursor.undone.discard(run.id)
                if source in self._sources[cursor.lowest + 1 :]:
                    cursor.lowest = self._sources.index(source, cursor.lowest + 1)
                else:
                    self.offered.append((self._ids[cursor.lowest], source))
                    cursor.copies += 1
                    # A cell in between that runs again must now follow this copy.
                    cursor.passed.update(self._ids[self._ids.index(run.id) + 1 : cursor.lowest + 1])
            cursor.lowest = max(cursor.lowest, self._ids.index(run.id))
        elif cursor.passed and (source := self._lost_removals(run)):
            self._add(cursor, source)

    def _acts_again(self, run: OwnershipEntry, cursor: _Cursor) -> bool:
        """Return whether a run must be repeated further down than its cell stands."""
        if starts_again(run.detail["source"]):  # `_place_restart` finds its place
            return False
        return run.id in cursor.undone or (run.id in cursor.passed and bool(self._requests(run)))

    def _place_restart(self, step: str, cursor: _Cursor) -> None:
        """Offer a restart below the work that preceded it, if the replay repeats any such work."""
        restart = self._restarts[step]
        start = next((n for n, s in enumerate(self._sources) if restart.is_started_by(s)), None)
        if start is None:
            return
        own_run = next((run for run in self._runs if run.step == restart.run), None)
        source = own_run.detail["source"] if own_run and self._has(own_run) else ""
        earlier = self._earlier_work(restart, start)
        needs_restart = any(map(self._may_have_acted, earlier.values()))
        cursor.lowest = max([start, *earlier])
        if cursor.last_command is not None and cursor.last_command >= start:
            cursor.lowest, needs_restart = max(cursor.lowest, cursor.last_command), True
        if (position := self._position(step)) is not None and position > cursor.lowest:
            cursor.lowest = position
        elif source in self._sources[cursor.lowest + 1 :]:
            cursor.lowest = self._sources.index(source, cursor.lowest + 1)
        elif needs_restart:
            source = source or restart_line(restart.incident)
            self._add(cursor, _with_heading(_RESTARTED, step, source))
        else:
            return
        self._add(cursor, *self._file_cells(restart, cursor.lowest))
        cursor.last_command = cursor.lowest
        cursor.undone |= self._cells_about(restart, range(start + 1, cursor.lowest + 1))

    def _earlier_work(self, restart: Restart, start: int) -> dict[int, OwnershipEntry]:
        """Return the last run of each cell below `start` that has not run since a restart."""
        last_runs = {run.id: run for run in self._runs}
        earlier = {}
        for position in range(start + 1, len(self._ids)):
            run = last_runs.get(self._ids[position])
            if run and run.detail["at"] < restart.at and run.step != restart.run:
                earlier[position] = run
        return earlier

    def _may_have_acted(self, run: OwnershipEntry) -> bool:
        """Return False for a run that has only read the lab, or recorded an answer."""
        source = self._cells[run.id]
        has_written = any(entry.detail.get("files") for entry in self._entries[run.step])
        # Python's clients and other programs report no requests.
        has_other_client = re.search(r"!|%%|import |%helm|drill ", source) is not None
        return bool(self._requests(run)) or has_written or has_other_client

    def _cells_about(self, restart: Restart, positions: Iterable[int]) -> set[str]:
        """Return the IDs of the cells at `positions` that belong to the restarted incident.

        Those are the cells above the next incident, and any later one that names the application.
        """
        ids, is_in_section = set(), True
        for position in positions:
            source = self._sources[position]
            if INCIDENT_LINE.search(source) and not restart.is_started_by(source):
                is_in_section = is_in_section and starts_again(source)
            elif is_in_section or restart.app in source:
                ids.add(self._ids[position])
        return ids

    def _file_cells(self, restart: Restart, position: int) -> list[str]:
        """Return the cells that bring back the student's files, which a replayed restart resets."""
        below, cells = self._sources[position + 1 :], []
        for name, data in restart.changed_files(self._directory).items():
            if data is None:
                cells.append(f"!rm -f {quote(name)}")
            elif _is_small_text(data) and self._writers.get(name) not in self._ids[position + 1 :]:
                with suppress(OSError, LabkitError):
                    cells.append(f"%%writefile {quote(name)}\n{read_text(self._directory / name)}")
        return [cell for cell in cells if cell not in below]

    def _requests(self, run: OwnershipEntry) -> list[OwnershipEntry]:
        return [entry for entry in self._entries[run.step] if entry.kind == "request"]

    def _lost_removals(self, run: OwnershipEntry) -> str:
        """Return a cell that repeats the removals in a run whose code is gone, or "".

        The student may have removed a mistyped command's container in a cell, and then deleted that
        cell. The replay repeats the mistake, so it needs the removal too.
        """
        removals = filter(is_removal, self._requests(run))
        lines = dict.fromkeys(request.detail["command"] for request in removals)
        if self._has(run) or not any(lines) or self._position(run.step) is not None:
            return ""
        return "\n".join([heading(run.step), *lines])

    def _has_failed(self, run: OwnershipEntry) -> bool:
        return any(entry.detail.get("has_failed") for entry in self._entries[run.step])

    def _counts(self, run: OwnershipEntry) -> bool:
        """Return whether a run stands for its cell in the walk.

        It does not if the cell is gone, or if a later run has corrected it.
        """
        if run.id not in self._cells or not is_work(run.detail["source"]):
            return False
        later = [r for r in self._runs if r.id == run.id and r.detail["at"] > run.detail["at"]]
        if not self._has(run):
            return not later
        return not self._has_failed(run) or all(map(self._has_failed, later))

    def _offer(self, timed: TimedCommand, above: str) -> list[str]:
        """Offer the cell that starts a command, and return the cells that belong at its end."""
        command = timed.command
        files = {n: file for n, file in command.files.items() if self._needs_copy(command, n, file)}
        cell = CellSource(timed, files, self._absent(command))
        line, objects = magic_line(command.line.masked()), self._lasting.get(command.id, ())
        for omission in cell.omissions:
            self.omissions.append(f"`{line[1:]}` cannot be repeated: {omission}")
            self.unsaved.append(Unsaved(self.omissions[-1], "", objects))
        if not cell.text:
            return []
        self.offered.append((above, cell.text))
        if command.id in self._lasting:
            self.unsaved.append(Unsaved(TERMINAL, line, objects))
        ending = [cell.end_text] if cell.end_text else []
        for name, writer in self._outputs.items():
            data = read_file(self._directory / name) if writer == command.id else None
            if data and _is_small_text(data):
                ending.append(f"%%writefile {quote(name)}\n{data.decode(errors='replace')}")
        return ending

    def _needs_copy(self, command: TypedCommand, name: str, file: FileVersion) -> bool:
        """Return whether a command's cell must carry a file, because the replay's may differ."""
        if name.startswith(".."):
            return True
        is_reproduced = (name, file.stamp) in self._reproduced and name not in self._outputs
        if is_reproduced or command.stdout == f"file:{name}":
            return False
        is_named = name in command.named.values() or command.stdin == f"file:{name}"
        is_unchanged = file.stamp == self._stamp(name)
        if file.data is not None and not is_unchanged:  # copying a directory changes its stamps
            is_unchanged = file.data == read_file(self._directory / name)
        if not is_unchanged:
            if not is_within(name, command.reads):  # most files of a mount are the container's
                return file.data is not None and _is_small_text(file.data)
            # Compose has all files within reach, even an archive that has nothing to do with it.
            return file.data is not None or is_named or not command.line.finds_files
        # A small file that the command names may be edited again before the next hand-in.
        is_named |= command.line.program == "compose" and bool(_COMPOSE_FILE.fullmatch(name))
        is_rewritten = name in self._writers or name in dict(self._reproduced)
        return 0 < len(file.data or b"") < _SMALL_BYTES and (is_named or is_rewritten)

    def _absent(self, command: TypedCommand) -> list[str]:
        """Return the paths to hide from a command, because they did not exist when it ran.

        Of a directory that did not exist, only the directory itself is listed.
        """
        scope = [path for path in (*command.reads, *command.mounts) if not path.startswith("..")]
        existed: set[str] = set()
        for name in (*command.files, *command.named.values(), *command.mounts, command.cwd):
            existed.update(map(str, (PurePath(name), *PurePath(name).parents)))
        absent = set()
        for name in {*stamps(self._directory, scope), *self._writers, *dict(self._reproduced)}:
            for path in map(str, (*reversed(PurePath(name).parents), name)):
                if path not in existed and is_within(path, scope):
                    absent.add(path)
                    break
        return sorted(absent)


def _work_cells(history: Sequence[OwnershipEntry], saved: SavedNotebook) -> dict[str, str]:
    """Return the source of each cell that does work, by its ID."""
    cells = current_cells(history, saved)
    return {key: source for key, source in cells.items() if is_work(source) and key != PANEL_CELL}


def _is_run_of_work(entry: OwnershipEntry) -> bool:
    return entry.kind == "run" and entry.id != PANEL_CELL and is_work(entry.detail["source"])


def _file_writers(cells: dict[str, str]) -> dict[str, str]:
    """Return the ID of the last `%%writefile` cell of each file."""
    writers = {}
    for cell_id, source in cells.items():
        if (written := parse_writefile(source)) and not written.appends:
            writers[written.name] = cell_id
    return writers


def _is_small_text(data: bytes) -> bool:
    return len(data) <= MAX_SHOWN_BYTES and b"\0" not in data


def _with_heading(comment: str, step: str, source: str) -> str:
    """Return a cell that begins with its origin, unless a cell magic must be its first line."""
    return source if source.startswith("%%") else f"{comment} [{step}]\n{source}"

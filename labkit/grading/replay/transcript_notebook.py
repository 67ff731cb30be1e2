"""The notebook that repeats a transcript: every step in its order, with the files as they were.

A student edits app.conf, types a command, and runs a cell. That gives three cells:

    # The kernel and the files as they were then
    from labkit import repeat
    repeat.write('app.conf', "port=8080")

    # Typed in a terminal [7c1f], after a pause of 8 s
    %docker cp app.conf web:/etc/

    %docker restart web

A step is left out only if the record shows that it changed nothing, and a typed one is then quoted
as text. The exercise's given cells run as their author wrote them, also those that the student has
edited or skipped.
"""

from __future__ import annotations

import os
import re
import shlex
import stat
from base64 import b64decode
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from textwrap import indent
from typing import Any

from labkit.grading.replay.setup_cells import SETUP_TAG
from labkit.grading.submissions.transcript import RESTORE_TAG
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.recording.cell_source import IMPORT, CellSource, inside_path, python_literal
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.exported_manifests import portable_data
from labkit.lessons.recording.folder import read_file
from labkit.lessons.recording.timeline import TimedCommand, timeline
from labkit.lessons.recording.transcript import Entry
from labkit.lessons.recording.typed_command import TypedCommand, read_commands
from labkit.records.course.course_panel import PANEL_CELL
from labkit.records.course.given_files import OWN_FILES
from labkit.records.course.markup import is_work
from labkit.records.course.notebook_file import Cell, notebook_cell

_SHOWING_BUTTON = re.compile(r"[^%]|%(explain|lab (again|open|status|view))\b")
_UNKNOWN_DURATION_S = 10.0
_DEFAULT_MODES = (stat.S_IFREG | 0o644, stat.S_IFDIR | 0o755)


class TranscriptNotebook:
    """The cells that repeat `entries`, in which each file has its content as `data`.

    `home` is the exercise's directory, relative to the entries' paths. `sandbox_paths` maps paths
    of the student's machine to those of the replay. Without `uses_magics`, each command runs as a
    process of its own. Without `has_original`, the exercise was recovered from the student's
    directory, so its files are not known to be given.

    `must_succeed` has the first line of each cell that succeeded for the student, by its number.
    `omissions` are the reasons why the replay may earn less than the student's lab held.
    """

    def __init__(
        self,
        exercise: Exercise,
        entries: Sequence[Entry],
        sandbox_paths: Mapping[str, str],
        *,
        home: str = ".",
        uses_magics: bool = True,
        has_original: bool = True,
    ) -> None:
        self.cells: list[dict[str, Any]] = []
        self.must_succeed: dict[int, str] = {}
        self.omissions: list[str] = []
        self.is_blank = True
        self._exercise, self._entries, self._code = exercise, entries, exercise.notebook.code
        self._paths, self._home, self._uses_magics = sandbox_paths, home, uses_magics
        self._ends = {entry["id"]: entry for entry in entries if entry["kind"] == "end"}
        self._commands = read_commands(entries)
        changes = [self._in_sandbox(c) for c in self._commands.values() if not c.line.is_idle]
        runs = [entry for entry in entries if entry["kind"] == "cell" and self._has_acted(entry)]
        self._positions = {run["id"]: self._position(run) for run in runs}
        self._timeline = timeline(changes, [run["at"] for run in runs])
        self._given = [n for n, cell in enumerate(self._code) if _is_given(cell)]
        """The given cells that are not in the notebook yet."""
        self._endings: dict[str, str] = {}
        self._calls: list[str] = []
        """The statements that prepare the next step."""
        self._cwd: str | None = home
        self._variables: Mapping[str, str] = {}
        self._seen_paths: set[str] = set()
        self._has_original = has_original
        self._add_beginning()
        checks = [entry for entry in entries if entry["kind"] == "check"]
        for entry in entries:
            if entry["kind"] != "check" or entry is checks[-1]:
                self._add_entry(entry)
        self._add_skipped_cells(len(self._code), even_run=True)
        self._flush()

    def _add_beginning(self) -> None:
        for cell in self._code:
            if "parameters" in cell.tags:
                self._add(cell.source, given=cell)
        root = "" if self._home == "." else repr(os.path.relpath(".", self._home))
        self._add(f"{IMPORT}\nrepeat.begin({root})", tags=[RESTORE_TAG, SETUP_TAG])
        # The grader reads pasted IDs and replies from a notebook's outputs.
        pasted = [record for entry in self._entries for record in entry.get("pasted", ())]
        replies = [entry for entry in self._entries if entry["kind"] == "reply"]
        records = [{"question": entry["question"], "reply": entry["reply"]} for entry in replies]
        for record in ({"pasted": pasted}, *records):
            self._add_output({"text/plain": ""}, {"labkit": record})
        if not self._has_original:  # the replay's directory has the files as they are in the end
            first = takewhile(lambda entry: "id" not in entry, self._entries)
            paths = dict.fromkeys(e["path"] for e in self._entries if e["kind"] == "file")
            later = paths.keys() - {entry.get("path") for entry in first}
            self._calls += [f"repeat.remove({inside_path(path)!r})" for path in sorted(later)]

    def _add_entry(self, entry: Entry) -> None:
        kind, step = entry["kind"], entry.get("id", "")
        if step:
            self._variables = entry.get("variables", self._variables)
        if kind == "start" and entry.get("answers"):
            lines = [f"answer({key!r}, {value!r})" for key, value in entry["answers"].items()]
            self._add("\n".join(["# Recorded earlier\nfrom labkit import answer", *lines]))
        elif kind == "cell" and step in self._positions:
            self._add_run(entry)
        elif kind == "command" and step in self._timeline:
            self._add_command(self._timeline[step])
        elif kind == "command" and self._commands[step].line.is_idle:
            self._add_text(
                f"    $ {indent(shlex.join(self._commands[step].line.masked()), '    ')[4:]}"
            )
        elif kind == "end" and self._endings.get(step):
            self._add_typed(self._commands[step], self._endings[step])
        elif kind == "edit" and step not in self._commands:  # a cell has opened the editor
            self._add_command(
                TimedCommand(TypedCommand(step, shlex.split(entry["line"]), status=0))
            )
        elif kind in ("file", "skipped"):
            self._add_file(entry)
        elif kind == "kernel" and not self.is_blank:
            arguments = f"names={entry['names']!r}, variables={entry['variables']!r}"
            if engine := entry.get("engine"):
                arguments += f", engine={engine!r}"
            self._calls.append(f"repeat.restart_kernel({arguments})")
        elif kind == "resume":
            self._add_text("The lab was stopped here, and started again.")
        elif kind == "check":
            self._add_check()
            # The grader waits longer for a lab that earns less than this.
            self._add_output(
                {MIME_TYPE: {"exercise": self._exercise.name, "score": entry["score"]}}
            )

    def _has_acted(self, run: Entry) -> bool:
        """Return False for a run of a cell if the record shows that it has changed nothing."""
        is_idle = self._ends.get(run["id"], {}).get("is_idle", not is_work(run["source"]))
        return not is_idle and not only_shows(run)

    def _position(self, run: Entry) -> int | None:
        """Return the index of the exercise's code cell that a step ran, if it ran one."""
        for index, cell in enumerate(self._code if is_work(run["source"]) else ()):
            if run["cell_id"] == cell.id != "" or run["source"].strip() == cell.normal:
                return index
        return None

    def _add_skipped_cells(self, before: int | None, *, even_run: bool = False) -> None:
        """Add the given cells above an index, or above the first answer, that have never run."""
        if before is None:
            before = next((index for index, cell in enumerate(self._code) if cell.solution), 0)
        for index in [index for index in self._given if index < before]:
            if even_run or index not in self._positions.values():
                self._given.remove(index)
                self._enter(self._home)
                self._add(self._code[index].source, self._code[index].source, self._code[index])
                self._cwd = None

    def _add_run(self, run: Entry) -> None:
        step, position, source = run["id"], self._positions[run["id"]], run["source"]
        original = None if position is None else self._code[position]
        if original and "parameters" in original.tags:
            return
        self._add_skipped_cells(position)
        if not is_work(source):
            self._add_check()
            return
        given = None
        if original and _is_given(original):
            if replace(original, source=source).normal != original.normal:
                self.omissions.append(
                    f"the given cell {original.grade_id!r} runs as it is handed out"
                )
            source = original.source
            if position in self._given:
                self._given.remove(position)
                given = original
        else:
            source = self._localized(source)
        self._prepare(step, run["cwd"])
        if interrupts := self._interrupts(run):
            self._calls.append(f"repeat.interrupt_next_cell(after_s={interrupts!r})")
        end = self._ends.get(step, {})
        if end.get("status") == 0 and not interrupts:
            self._add(source, source, given)
        else:
            self._add(source, given=given, tags=["raises-exception"])
        self._cwd, self.is_blank = end.get("cwd"), False

    def _interrupts(self, run: Entry) -> list[float]:
        """Return the seconds after which a cell was interrupted, or its kernel was killed."""
        times = [
            e["at"] for e in self._entries if e["kind"] == "interrupt" and e["id"] == run["id"]
        ]
        if not times and run["id"] not in self._ends:
            later = (
                e["at"] for e in self._entries if e["kind"] == "kernel" and e["at"] > run["at"]
            )
            times = [min(next(later, float("inf")), run["at"] + _UNKNOWN_DURATION_S)]
        return [round(at - run["at"], 1) for at in times]

    def _add_command(self, timed: TimedCommand) -> None:
        command = timed.command
        self._add_skipped_cells(None)
        cell = CellSource(timed, uses_magics=self._uses_magics)
        line = shlex.join(command.line.masked())[:100]
        self.omissions += [f"`{line}` cannot be repeated: {reason}" for reason in cell.omissions]
        if command.inputs and command.stdin == "terminal":
            self.omissions.append(f"the keys typed in `{line}` are repeated at speed")
        self._prepare(command.id, ".", timed.producer.id if timed.producer else "")
        self._add_typed(command, cell.text)
        self._endings[command.id], self.is_blank = cell.end_text, False

    def _add_typed(self, command: TypedCommand, source: str) -> None:
        if source:
            self._add(source, shlex.join(command.argv) if command.status == 0 else "")

    def _add_check(self) -> None:
        if self._calls or self.cells[-1]["source"] != "%check":
            self._add("%check")

    def _prepare(self, step: str, cwd: str, producer: str = "") -> None:
        self._enter(cwd)
        changed = [
            e for e in self._entries if e["kind"] == "file" and e.get("by") in (step, producer)
        ]
        if changed:
            self._calls.append(f"repeat.watch({', '.join(repr(e['path']) for e in changed)})")

    def _enter(self, cwd: str) -> None:
        if cwd != self._cwd:
            self._calls.append(f"repeat.enter({cwd!r})")
            self._cwd = cwd

    def _add_file(self, entry: Entry) -> None:
        path, mode, is_steps = entry["path"], entry.get("mode", 0), "by" in entry
        data, name = b64decode(entry.get("data", "")), os.path.relpath(path, self._home)
        is_first = path not in self._seen_paths
        self._seen_paths.add(path)
        is_given = name in OWN_FILES
        if self._has_original and not name.startswith(".."):
            is_given = self._exercise.provides(name)
        if is_given:
            is_edited = not mode or (stat.S_ISREG(mode) and self._exercise.is_edited(name, data))
            if entry["kind"] == "file" and is_edited and not is_steps:
                self.omissions.append(
                    f"the given file {name} was changed, and is graded as handed out"
                )
        elif entry["kind"] == "skipped" or (path.startswith("..") and stat.S_ISDIR(mode)):
            if not is_steps:
                self.omissions.append(f"the file {path} was not recorded")
        elif not (is_first and self._has_original and self._is_as_given(name, data, mode)):
            if not is_steps:
                self._add_skipped_cells(None)
            call = self._file_call(inside_path(path), data, mode)
            self._calls.append(f"with repeat.unless_changed(): {call}" if is_steps else call)
            self.is_blank = False

    def _is_as_given(self, name: str, data: bytes, mode: int) -> bool:
        given = self._exercise.folder / name
        if name.startswith("..") or read_file(given) != data:
            return False
        return (given.stat().st_mode ^ mode) & (stat.S_IFREG | stat.S_IXUSR) == 0

    def _file_call(self, path: str, data: bytes, mode: int) -> str:
        options = "" if mode in _DEFAULT_MODES else f", mode={mode & 0o777:#o}"
        if not mode:
            return f"repeat.remove({path!r})"
        if stat.S_ISDIR(mode):
            return f"repeat.mkdir({path!r}{options})"
        if stat.S_ISLNK(mode):
            return f"repeat.link({path!r}, {os.fsdecode(data)!r})"
        content = python_literal(portable_data(self._localized_data(data)), self._variables)
        return f"repeat.write({path!r}, {content}{options})"

    def _flush(self) -> None:
        calls, self._calls = self._calls, []
        if calls:
            source = "\n".join(["# The kernel and the files as they were then", IMPORT, *calls])
            is_setup = all(call.startswith("repeat.enter(") for call in calls)
            self._add(source, tags=[RESTORE_TAG, *[SETUP_TAG] * is_setup])

    def _add(
        self,
        source: str,
        succeeded_as: str = "",
        given: Cell | None = None,
        *,
        tags: Sequence[str] = (),
    ) -> None:
        self._flush()
        metadata = notebook_cell("code", given.grade_id, "")["metadata"] if given else {}
        metadata["tags"] = [*(given.tags if given else ()), *tags]
        if RESTORE_TAG in tags:
            metadata["jupyter"] = {"source_hidden": True}
        cell = {"cell_type": "code", "id": f"step-{len(self.cells)}", "metadata": metadata}
        self.cells.append({**cell, "source": source, "execution_count": None, "outputs": []})
        if succeeded_as:
            self.must_succeed[len(self.cells)] = succeeded_as.strip().partition("\n")[0][:100]

    def _add_output(self, data: Mapping[str, Any], metadata: Mapping[str, Any] = {}) -> None:
        output = {"output_type": "display_data", "data": dict(data), "metadata": dict(metadata)}
        self.cells[-1]["outputs"].append(output)

    def _add_text(self, line: str) -> None:
        if self.cells[-1]["cell_type"] != "markdown":
            cell = {"cell_type": "markdown", "id": f"step-{len(self.cells)}", "metadata": {}}
            self.cells.append({**cell, "source": line})
        elif not self.cells[-1]["source"].endswith(line):  # as from `watch docker ps`
            self.cells[-1]["source"] += f"\n{line}"

    def _in_sandbox(self, command: TypedCommand) -> TypedCommand:
        """Give a command the sandbox's paths."""
        inputs = command.inputs
        if inputs and command.stdin != "terminal":
            data = b"".join(piece for _, piece in inputs)
            inputs = [(command.began_at, self._localized_data(data))]
        return replace(
            command,
            argv=list(map(self._localized, command.argv)),
            root="",
            named={self._localized(word): path for word, path in command.named.items()},
            environment={name: self._localized(v) for name, v in command.environment.items()},
            inputs=inputs,
        )

    def _localized(self, text: str) -> str:
        """Replace the paths of the student's machine by the sandbox's."""
        longest_first = sorted(filter(None, self._paths), key=len, reverse=True)
        pattern = rf"({'|'.join(map(re.escape, longest_first))})(?![\w-])"
        return re.sub(pattern, lambda match: self._paths[match[0]], text)

    def _localized_data(self, data: bytes) -> bytes:
        if b"\0" in data:  # an archive or a program, in which no length may change
            return data
        text = self._localized(data.decode(errors="surrogateescape"))
        return text.encode(errors="surrogateescape")


def only_shows(run: Entry) -> bool:
    """Return whether a run is that of a button in the course panel which only shows something."""
    if run["cell_id"] != PANEL_CELL or not is_work(run["source"]):
        return False
    argv = run["source"].removeprefix("%").removeprefix("lab ").split()
    return bool(_SHOWING_BUTTON.match(run["source"])) or CommandLine(argv).only_prints


def _is_given(cell: Cell) -> bool:
    return bool(cell.grade_id) and not cell.solution and "parameters" not in cell.tags

"""`%lab chapter`; and `%lab leave` and `%lab separate`, for lessons that share a lab or engine."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Mapping
from dataclasses import replace
from html import escape
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, Unsupported
from labkit.base.lab.modes import describe_mode
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client import ownership
from labkit.client.actor import Actor
from labkit.client.selection import Selection
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.session import CHAPTER_LABEL
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.lessons.cells.kernel_selection import publish, return_to, switch_owner
from labkit.lessons.tutor.journal import ChapterJournal, journal_path
from labkit.records.labs.labs import lab_at
from labkit.views.common.output import show
from labkit.views.common.style import as_code, note_html

_IMAGES = {"stand-in": "stand-ins made on this machine", "registry": "from the registry"}
_BEFORE_SEPARATION = "_labkit_before_separation"
"""The shell's attribute with the selection that `%lab separate` has replaced."""


def _owner(number: str) -> str:
    return f"chapter:{number}"


def enter(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Start a chapter: record what it creates from now on, and say where it runs."""
    from labkit.client.module_wait import wait_for_modules
    from labkit.client.targets.selection import selected_engine

    if len(words) != 1 or not words[0].isdecimal():
        raise InvalidParameter("%lab chapter needs a number", hint="%lab chapter 01")
    number = words[0].zfill(2)
    actor, selection = notebook.selection.actor, replace(notebook.selection, chapter=number)
    selection = selection.acting_for(_owner(number), actor.step if actor else None)
    notebook.selection = switch_owner(selection)
    engine = selected_engine(selection)
    details = ""
    if engine.node:
        try:
            status = notebook.lab().json("GET", "/v1/status")
            # No request shows that a container will use the internet, so later chapters wait.
            if status.get("kernel") == "own" and status.get("obstacle") and int(number) > 1:
                wait_for_modules()
                status = notebook.lab().json("GET", "/v1/status")
        except LabkitError as error:
            surface.err(f"chapter {number}: the lab does not answer: {error.message}\n")
            surface.hint(error.hint or "%lab doctor")
            return 1
        obstacle = status.get("obstacle")
        if not obstacle and (missing := ", ".join(notebook.session.missing_images)):
            obstacle = (
                f"Chapter {number} starts without {missing}, so some of its cells will fail. "
                "Run this cell again to retry."
            )
        lines = [obstacle or f"The lab is ready for chapter {number}."]
        is_offline = (status.get("images") or {}).get("source") == "stand-in"
        if is_offline and status["mode"] != "hollow":
            subject = "The lab" if obstacle else "It"
            lines[0] += (
                f" {subject} is offline, so it builds substitutes (stand-ins) for the images."
            )
        summary = escape(" · ".join(describe(status)))
        details = f"<details><summary>Technical details</summary>{summary}</details>"
    else:
        lines = [f"Chapter {number} runs on {engine.description}. {_other_engines_note(number)}"]
    if (lab := lab_at(selection.paths)) is None:
        lines += _left_sentences(notebook, number)
    elif not lab.is_temporary and _has_objects(number, lab.own):
        lines.append(
            "What this chapter has created in your own lab stays there. To remove it, run "
            f"`%lab env own` and `%lab leave {number}` in one cell."
        )
    show("\n".join(lines), note_html("<br>".join(map(as_code, lines)) + details))
    return 0


def _has_objects(number: str, paths: LabPaths) -> bool:
    return any(not e.detail.get("is_cache") for e in ownership.entries(_owner(number), paths))


def _other_engines_note(number: str) -> str:
    from labkit.lessons.outline.lesson import read_lesson
    from labkit.records.course.files import chapter_document

    note = ""
    with contextlib.suppress(LabkitError):  # an author's own notebook may use any number
        parts = read_lesson(number, chapter_document(number)).parts
        note = " ".join(part.other_engines for part in parts if part.other_engines)
    return note or "It changes only what it creates there."


def describe(status: Mapping[str, Any]) -> list[str]:
    """Return short phrases for the mode, limits and images in a GET /v1/status response."""
    where = " in a kernel of its own" if status.get("kernel") == "own" else ""
    parts = [describe_mode(status["mode"]) + where]
    limits = status.get("limits", ())
    holding = [limit["name"] for limit in limits if limit["holds"] or limit.get("is_sampled")]
    parts.append(f"limits that hold: {', '.join(holding) or 'none'}")
    if missing := [limit["name"] for limit in limits if limit["name"] not in holding]:
        parts.append(f"not enforced here: {', '.join(missing)}")
    images = status.get("images")
    if isinstance(images, Mapping):
        source = str(images.get("source", ""))
        parts.append(f"images: {_IMAGES.get(source, 'the registry is asked at the first pull')}")
    return parts


def leftovers(notebook: NotebookKernel, number: str | None) -> dict[str, list[dict[str, Any]]]:
    """Return the objects labeled with chapter `number`, or with any chapter, by kind."""
    from labkit.client import is_daemon_running
    from labkit.client.targets.selection import selected_engine

    client = notebook.docker()
    label = CHAPTER_LABEL if number is None else f"{CHAPTER_LABEL}={number}"
    query = {"all": True, "filters": {"label": [label]}}
    by_kind = {"containers": client.request("GET", "/containers/json", query=query).json() or []}
    selection = notebook.selection
    has_lab = selected_engine(selection).node or is_daemon_running(selection.paths)
    boxes = notebook.lab().json("GET", "/v1/boxes") or [] if has_lab else []
    by_kind["boxes"] = [box for box in boxes if _has_label(box.get("labels"), number)]
    for kind, path, unwrap in (("volumes", "/volumes", True), ("networks", "/networks", False)):
        with contextlib.suppress(Unsupported, LabkitError):
            answer = client.request("GET", path, query={"filters": {"label": [label]}}).json()
            by_kind[kind] = (answer or {}).get("Volumes") or [] if unwrap else answer or []
    with contextlib.suppress(LabkitError):
        query = {"filters": {"label": [label]}}
        by_kind["images"] = client.request("GET", "/images/json", query=query).json() or []
    return by_kind


def _has_label(labels: Mapping[str, str] | None, number: str | None) -> bool:
    value = (labels or {}).get(CHAPTER_LABEL)
    return value is not None and number in (None, value)


def _name(obj: Mapping[str, Any]) -> str:
    names = (
        obj.get("Names")
        or obj.get("RepoTags")
        or [obj.get("Name") or obj.get("name") or obj.get("Id", "?")]
    )
    return str(names[0]).lstrip("/")


def _counted(kind: str, objects: list[dict[str, Any]]) -> str:
    word = kind if len(objects) > 1 else {"boxes": "box"}.get(kind, kind.removesuffix("s"))
    return for_terminal(f"{word} {', '.join(sorted(map(_name, objects)))}")


def _left_sentences(notebook: NotebookKernel, number: str) -> list[str]:
    """Describe the objects left from this chapter's earlier run and from other chapters."""
    from labkit.client.ownership import record, removal

    sentences, recorded, paths = [], set(), notebook.selection.paths
    for owner in sorted(record.owners(paths), key=lambda owner: owner != _owner(number)):
        recorded |= {entry.id for entry in record.entries(owner, paths)}
        if (chapter := Actor(owner).chapter) and (
            left := removal.existing(owner, notebook.selection)
        ):
            origin = "an earlier run" if chapter == number else f"chapter {chapter}"
            names = for_terminal(removal.describe(left))
            sentences.append(f"left from {origin}: {names} (`%lab leave {chapter}` removes it)")
    return sentences + _unrecorded(notebook, number, recorded)


def _unrecorded(notebook: NotebookKernel, number: str, recorded: set[str]) -> list[str]:
    """Describe what has the chapter's label without being recorded, as by inheritance."""
    from labkit.client.ownership.engine_objects import SERVICE_LABEL, identity, labels_of

    phrases = []
    for kind, objects in leftovers(notebook, number).items():
        unknown = [
            obj
            for obj in objects
            if (obj.get("id") or identity(kind.removesuffix("s"), obj)) not in recorded
            and SERVICE_LABEL not in labels_of(obj)
        ]
        phrases += [_counted(kind, unknown)] if unknown else []
    names = "; ".join(phrases)
    if not names:
        return []
    return [f"kept {names}: labeled with chapter {number}, but not recorded as its own"]


def require_names(
    number: str, names: Mapping[str, Any] | None, selection: Selection, kind: str = "chapter"
) -> None:
    """Free the names that a chapter or an exercise needs, by removing other chapters' objects.

    Raises Conflict, and changes nothing of the learner's, if their objects hold such a name. Those
    of another exercise count as theirs, because they hold its answers.
    """
    owner = f"{kind}:{number}"
    holders = ownership.conflicts(owner, names or {}, selection)
    if holders and all(holder and Actor(holder).chapter for holder in holders.values()):
        for other in sorted(set(filter(None, holders.values()))):
            ownership.remove(
                other,
                only=lambda entry: entry.kind not in ("file", "directory"),
                selection=selection,
            )
            with contextlib.suppress(OSError):
                ChapterJournal(is_building=True).write(journal_path(other, selection.paths))
            print(
                f"The objects of {Actor(other).title} were removed, because {kind} "
                f"{number} needs their names. To continue there, run its part's first cell again."
            )
        holders = dict.fromkeys(ownership.conflicts(owner, names or {}, selection))
    taken = {
        subject: f"{subject} (from {Actor(holder).title})" if holder else subject
        for subject, holder in holders.items()
        if not (holder and Actor(holder).chapter)
    }
    if taken:
        from labkit.client.ownership.names import removal_commands

        commands = "".join(f"\n       {command}" for command in removal_commands(taken, selection))
        raise Conflict(
            f"{kind} {number} cannot start, because it would have to replace or change what is "
            f"yours: {', '.join(taken.values())}. Nothing of yours was changed.",
            hint="do one of these in a new cell, then run this cell again.\n"
            "  1. Keep yours: `%lab separate` gives this notebook a lab of its own.\n"
            f"  2. Delete yours, with everything in it.{commands}",
        )


def separate(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Switch this kernel to a second lab, until `%lab leave` or `%lab separate off`."""
    if words not in ([], ["off"]):
        raise InvalidParameter(
            f"%lab separate: unknown argument {words[0]}", hint="%lab separate off"
        )
    if words:
        _end_separation(notebook, surface)
        return 0
    selection = notebook.selection
    if lab := lab_at(selection.paths):
        notebook.selection = publish(selection.confined())
        surface.out(f"This notebook uses its own lab, {lab.name}, and no other engine.\n")
        return 0
    if not hasattr(notebook.shell, _BEFORE_SEPARATION):
        second = _prepare_second_lab(selection.paths)
        setattr(notebook.shell, _BEFORE_SEPARATION, selection)
        selection = selection.in_lab(second).confined()
    notebook.selection = publish(replace(selection, chapter=""))
    notebook.ensure_lab()
    home = selection.paths.home
    surface.out(
        f"This notebook now uses a separate lab in {home}, until %lab leave or "
        "%lab separate off. Your progress is shared. If a cell was refused, run it again.\n"
    )
    return 0


def _prepare_second_lab(paths: LabPaths) -> LabPaths:
    second = paths.separate
    second.prepare()
    (paths.home / "answers").mkdir(parents=True, exist_ok=True)
    with contextlib.suppress(FileExistsError):  # progress belongs to the learner, not a lab
        (second.home / "answers").symlink_to(paths.home / "answers")
    return second


def _end_separation(notebook: NotebookKernel, surface: NotebookSurface) -> None:
    earlier: Selection | None = getattr(notebook.shell, _BEFORE_SEPARATION, None)
    if earlier is None:
        return
    from labkit.client.shutdown import take_down

    take_down(earlier.paths.separate)
    delattr(notebook.shell, _BEFORE_SEPARATION)
    notebook.selection = return_to(earlier, notebook.selection)
    surface.out("The separate lab has stopped, and this notebook uses your own lab again.\n")


def leave(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Remove what the chapter has recorded, and nothing else.

    Without a number the chapter ends with it. With one it only tidies up after an earlier run.
    """
    from labkit.client.ownership import record, removal

    if words[:1] == ["exercise"]:
        return _leave_exercise(notebook, words[1:], surface)
    selection, paths = notebook.selection, notebook.selection.paths
    number = words[0].zfill(2) if words else selection.chapter or notebook.session.left_chapter
    if not number:
        raise InvalidParameter("no chapter was begun here", hint="%lab leave 01")
    views = sys.modules.get("labkit.views.common.base")
    if views is not None and record.entries(_owner(number), paths):
        views.end_views(f"chapter {number} was left, this is how it stood at the end")
    result = ownership.remove(_owner(number), selection=selection)
    journal_path(_owner(number), paths).unlink(missing_ok=True)
    if not words:
        notebook.session.left_chapter = number
        selection = replace(selection, chapter="", owner=None)
    notebook.selection = publish(_without_removed_node(selection))
    removed = removal.describe(result.removed)
    surface.out(
        for_terminal(
            f"chapter {number}: {f'removed {removed}' if removed else 'nothing to remove'}"
        )
        + "\n"
    )
    recorded = {
        entry.id for owner in record.owners(paths) for entry in record.entries(owner, paths)
    }
    for sentence in (*result.kept, *_unrecorded(notebook, number, recorded)):
        surface.out(f"{for_terminal(sentence)}\n")
    for sentence in result.failed:
        surface.err(f"{for_terminal(sentence)}\n")
    if not result.kept and not result.failed:
        _end_separation(notebook, surface)
    return 1 if result.failed else 0


def _leave_exercise(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.client.ownership import removal

    if len(words) != 1:
        raise InvalidParameter("%lab leave exercise needs a number", hint="%lab leave exercise 07")
    number = words[0].zfill(2)
    result = ownership.remove(f"exercise:{number}", selection=notebook.selection)
    notebook.selection = publish(_without_removed_node(notebook.selection))
    removed = removal.describe(result.removed)
    summary = f"exercise {number}: " + (f"removed {removed}" if removed else "nothing to remove")
    for sentence in (summary, *result.kept, *result.failed):
        surface.out(f"{for_terminal(sentence)}\n")
    if not result.failed:  # the answers are always kept, and stay in that lab's directory
        _end_separation(notebook, surface)
    return 1 if result.failed else 0


def _without_removed_node(selection: Selection) -> Selection:
    """Return a selection whose DOCKER_HOST and DOCKER_CONTEXT name no node that is gone."""
    from labkit.client.node_contexts import node_contexts

    engine, paths = selection.engine, selection.paths
    if engine.context not in ("default", *node_contexts(paths), *engine.read_contexts()):
        selection = selection.without(["DOCKER_CONTEXT"])
    socket = engine.host.removeprefix("unix://")
    if socket.startswith(f"{paths.run}/nodes/") and not os.path.exists(socket):
        selection = selection.without(["DOCKER_HOST"])
    return selection

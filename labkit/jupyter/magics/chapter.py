"""`%lab chapter`; and `%lab leave` and `%lab separate`, for lessons that share a lab or engine."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Mapping
from html import escape
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, Unsupported
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client import ownership
from labkit.client.inherited import chosen_environment
from labkit.client.ownership.actor import CHAPTER_VARIABLE, OWNER_VARIABLE
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.session import CHAPTER_LABEL
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.lessons.tutor.journal import ChapterJournal, journal_path
from labkit.records.labs.labs import current_lab
from labkit.views.common.output import show
from labkit.views.common.style import as_code, note_html

_IMAGES = {"stand-in": "stand-ins made on this machine", "registry": "from the registry"}
_LEFT_VARIABLE = "LABKIT_CHAPTER_LEFT"
_TARGET_VARIABLES = ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_HOST", "DOCKER_CONTEXT", "KUBECONFIG")
_before_separation: dict[str, str | None] = {}
"""The settings that `%lab separate` has replaced."""


def _owner(number: str) -> str:
    return f"chapter:{number}"


def enter(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Start a chapter: record what it creates from now on, and say where it runs."""
    from labkit.client.module_wait import wait_for_modules
    from labkit.client.targets.selection import selected_engine

    if len(words) != 1 or not words[0].isdecimal():
        raise InvalidParameter("%lab chapter needs a number", hint="%lab chapter 01")
    number = words[0].zfill(2)
    os.environ[CHAPTER_VARIABLE] = number
    ownership.act_for(_owner(number), actor.step if (actor := ownership.current()) else None)
    engine = selected_engine()
    details = ""
    if engine.node:
        try:
            status = notebook.session.lab().json("GET", "/v1/status")
            # No request shows that a container will use the internet, so later chapters wait.
            if status.get("kernel") == "own" and status.get("obstacle") and int(number) > 1:
                wait_for_modules()
                status = notebook.session.lab().json("GET", "/v1/status")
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
    if (lab := current_lab()) is None:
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
    from labkit.lessons.outline.lesson import other_engines_note
    from labkit.records.course.files import chapter_document

    note = ""
    with contextlib.suppress(LabkitError):  # an author's own notebook may use any number
        note = other_engines_note(chapter_document(number))
    return note or "It changes only what it creates there."


def describe(status: Mapping[str, Any]) -> list[str]:
    """Return short phrases for the mode, limits and images in a GET /v1/status response."""
    where = " in a kernel of its own" if status.get("kernel") == "own" else ""
    parts = [f"{status['mode']}{where}"]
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

    client = notebook.session.docker()
    label = CHAPTER_LABEL if number is None else f"{CHAPTER_LABEL}={number}"
    query = {"all": True, "filters": {"label": [label]}}
    by_kind = {"containers": client.request("GET", "/containers/json", query=query).json() or []}
    has_lab = selected_engine().node or is_daemon_running(LabPaths.from_environment())
    boxes = notebook.session.lab().json("GET", "/v1/boxes") or [] if has_lab else []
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

    sentences, recorded = [], set()
    for owner in sorted(record.owners(), key=lambda owner: owner != _owner(number)):
        recorded |= {entry.id for entry in record.entries(owner)}
        if (chapter := ownership.Actor(owner).chapter) and (left := removal.existing(owner)):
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


def require_names(number: str, names: Mapping[str, Any] | None, kind: str = "chapter") -> None:
    """Free the names that a chapter or an exercise needs, by removing other chapters' objects.

    Raises Conflict, and changes nothing of the learner's, if their objects hold such a name. Those
    of another exercise count as theirs, because they hold its answers.
    """
    owner = f"{kind}:{number}"
    holders = ownership.conflicts(owner, names or {})
    if holders and all(holder and ownership.Actor(holder).chapter for holder in holders.values()):
        for other in sorted(set(filter(None, holders.values()))):
            ownership.remove(other, only=lambda entry: entry.kind not in ("file", "directory"))
            with contextlib.suppress(OSError):
                ChapterJournal(is_building=True).write(journal_path(other))
            print(
                f"The objects of {ownership.Actor(other).title} were removed, because {kind} "
                f"{number} needs their names. To continue there, run its part's first cell again."
            )
        holders = dict.fromkeys(ownership.conflicts(owner, names or {}))
    taken = {
        subject: f"{subject} (from {ownership.Actor(holder).title})" if holder else subject
        for subject, holder in holders.items()
        if not (holder and ownership.Actor(holder).chapter)
    }
    if taken:
        from labkit.client.ownership.names import removal_commands

        commands = "".join(f"\n       {command}" for command in removal_commands(taken))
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
        _end_separation(surface)
        return 0
    if lab := current_lab():
        for name in ("DOCKER_HOST", "KUBECONFIG"):
            os.environ.pop(name, None)
        os.environ["DOCKER_CONTEXT"] = "default"
        surface.out(f"This notebook uses its own lab, {lab.name}, and no other engine.\n")
        return 0
    if not _before_separation:
        paths = LabPaths.from_environment()
        second = paths.separate
        second.prepare()
        (paths.home / "answers").mkdir(parents=True, exist_ok=True)
        with contextlib.suppress(FileExistsError):  # progress belongs to the learner, not a lab
            (second.home / "answers").symlink_to(paths.home / "answers")
        chosen = chosen_environment()
        for name in _TARGET_VARIABLES:
            _before_separation[name] = chosen.get(name)
            os.environ.pop(name, None)
        os.environ.update(
            LABKIT_HOME=str(second.home), LABKIT_RUN=str(second.run), DOCKER_CONTEXT="default"
        )
    os.environ.pop(CHAPTER_VARIABLE, None)
    home = notebook.session.ensure().home
    surface.out(
        f"This notebook now uses a separate lab in {home}, until %lab leave or "
        "%lab separate off. Your progress is shared. If a cell was refused, run it again.\n"
    )
    return 0


def _end_separation(surface: NotebookSurface) -> None:
    if not _before_separation:
        return
    from labkit.client.shutdown import take_down

    take_down(LabPaths.from_environment())
    for name in _TARGET_VARIABLES:
        os.environ.pop(name, None)
        if (value := _before_separation.pop(name)) is not None:
            os.environ[name] = value
    surface.out("The separate lab has stopped, and this notebook uses your own lab again.\n")


def leave(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Remove what the chapter has recorded, and nothing else.

    Without a number the chapter ends with it. With one it only tidies up after an earlier run.
    """
    from labkit.client.ownership import record, removal

    if words[:1] == ["exercise"]:
        return _leave_exercise(words[1:], surface)
    number = words[0].zfill(2) if words else os.getenv(CHAPTER_VARIABLE)
    number = number or os.getenv(_LEFT_VARIABLE)  # the last cell, run twice
    if not number:
        raise InvalidParameter("no chapter was begun here", hint="%lab leave 01")
    views = sys.modules.get("labkit.views.common.base")
    if views is not None and record.entries(_owner(number)):
        views.end_views(f"chapter {number} was left, this is how it stood at the end")
    result = ownership.remove(_owner(number))
    journal_path(_owner(number)).unlink(missing_ok=True)
    _forget_removed_node()
    if not words:
        os.environ[_LEFT_VARIABLE] = number
        os.environ.pop(CHAPTER_VARIABLE, None)
        os.environ.pop(OWNER_VARIABLE, None)
    removed = removal.describe(result.removed)
    surface.out(
        for_terminal(
            f"chapter {number}: {f'removed {removed}' if removed else 'nothing to remove'}"
        )
        + "\n"
    )
    recorded = {entry.id for owner in record.owners() for entry in record.entries(owner)}
    for sentence in (*result.kept, *_unrecorded(notebook, number, recorded)):
        surface.out(f"{for_terminal(sentence)}\n")
    for sentence in result.failed:
        surface.err(f"{for_terminal(sentence)}\n")
    if not result.kept and not result.failed:
        _end_separation(surface)
    return 1 if result.failed else 0


def _leave_exercise(words: list[str], surface: NotebookSurface) -> int:
    from labkit.client.ownership import removal

    if len(words) != 1:
        raise InvalidParameter("%lab leave exercise needs a number", hint="%lab leave exercise 07")
    number = words[0].zfill(2)
    result = ownership.remove(f"exercise:{number}")
    _forget_removed_node()
    removed = removal.describe(result.removed)
    summary = f"exercise {number}: " + (f"removed {removed}" if removed else "nothing to remove")
    for sentence in (summary, *result.kept, *result.failed):
        surface.out(f"{for_terminal(sentence)}\n")
    if not result.failed:  # the answers are always kept, and stay in that lab's directory
        _end_separation(surface)
    return 1 if result.failed else 0


def _forget_removed_node() -> None:
    """Return to the lab host if DOCKER_HOST or DOCKER_CONTEXT names a node that is gone."""
    from labkit.client.endpoint import read_contexts
    from labkit.client.node_contexts import node_contexts

    if os.getenv("DOCKER_CONTEXT") not in ("default", *node_contexts(), *read_contexts()):
        os.environ.pop("DOCKER_CONTEXT", None)
    socket = os.getenv("DOCKER_HOST", "").removeprefix("unix://")
    if socket.startswith(f"{LabPaths.from_environment().run}/nodes/") and not os.path.exists(
        socket
    ):
        del os.environ["DOCKER_HOST"]

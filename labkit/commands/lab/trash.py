"""`labkit trash`: list, restore and delete what the course has moved aside."""

from __future__ import annotations

import time
from collections.abc import Sequence

from labkit.base.dockerapi.quantities import format_age, format_size
from labkit.base.errors import CommandError, InvalidParameter, LabkitError, NotFound, SystemFailure
from labkit.base.lab.lab_state import DISK
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client.lab_trash import LabTrash
from labkit.client.ownership.lab_objects import Lab
from labkit.client.selection import Selection
from labkit.client.spawn import ensure_daemon
from labkit.client.storage import expire_trash, run_action
from labkit.client.trash.files import FileTrash
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Surface, Table
from labkit.commands.terminal import TerminalSurface
from labkit.records.course.course_copy import current_copy
from labkit.records.labs.trash import (
    TrashItem,
    files_in,
    volume_trash_path,
)

_LIMITS = "Items stay while the disk has room. After that, images and the largest files go first."
TABLE = Command(
    "",
    "[list [ID...] | restore ID... | empty [ID...]]",
    f"""List, restore or delete the files, volumes and labs that the course has moved aside

`list ID` shows an item's files. `restore` never overwrites: a file whose name is taken gets
`.restored` in its name, and a volume, claim or node becomes the volume NAME-restored. A lesson's
lab changes places with the one that the lesson has now.
{_LIMITS}""",
    "",
    operands=(0, None),
    flags="-f, --force | Empty the whole trash without asking",
)

_Items = dict[TrashItem, FileTrash | LabTrash | None]
"""Items, each with the directory that holds it, or with None if labkitd does."""


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit trash`. Raises LabkitError."""
    return run(argv, TerminalSurface(), "labkit trash", selection.paths)


def run(argv: Sequence[str], surface: Surface, program: str, paths: LabPaths) -> int:
    """Run the command under the name `program`, in a terminal or a notebook."""
    line = parse_command_line(program, TABLE, argv, surface, {})
    if line is None:
        return 0
    flags, operands = line
    action, *identifiers = operands or ["list"]
    if action not in ("list", "ls", "restore", "empty"):
        raise InvalidParameter(f"unknown action: {action}", hint=f"{program} list|restore|empty")
    if flags["force"] and action != "empty":
        raise InvalidParameter("--force applies only to `empty`; `restore` never overwrites")
    if action == "restore" and not identifiers:
        raise InvalidParameter("restore needs the ID of an item", hint=f"{program} list")
    if action != "restore":
        expire_trash(paths)
    items, status = _file_items(paths), 0
    if not identifiers or not set(identifiers) <= {item.id for item in items}:
        try:
            items |= _lab_items(paths)
        except LabkitError as error:
            surface.err(f"The trashed volumes cannot be listed: {error.message}\n")
            status = 1
    if identifiers:
        items = _select(items, identifiers, program)
    try:
        if action == "restore":
            _restore(items, surface, paths)
        elif action == "empty":
            if identifiers or flags["force"] or not items or _confirm(surface, program):
                _delete(items, surface, paths)
        elif identifiers:
            _list_files(items, surface, paths)
        else:
            _list(items, surface, program, paths)
    except OSError as error:
        raise SystemFailure(
            f"cannot {action} {error.filename or 'the item'}: {error.strerror}",
            hint="the rest is still in the trash; check the free space and the permissions",
        ) from error
    return status


def _file_items(paths: LabPaths) -> _Items:
    items: _Items = {}
    for copy in {current_copy(), None}:
        trash = FileTrash(copy, paths)
        items |= dict.fromkeys(trash.items(), trash)
    labs = LabTrash(paths.own)
    return items | dict.fromkeys(labs.items(), labs)


def _lab_items(paths: LabPaths) -> _Items:
    if not any(volume_trash_path(paths).glob("*")) and not (paths.home / DISK).exists():
        return {}
    ensure_daemon(paths)
    return {TrashItem(**fields): None for fields in Lab(paths).send("GET", "/v1/trash")}


def _select(items: _Items, identifiers: list[str], program: str) -> _Items:
    selected: _Items = {}
    for identifier in identifiers:
        matches = [item for item in items if identifier and item.id.startswith(identifier)]
        if len(matches) != 1:
            count = "more than one item" if matches else "no item"
            raise NotFound(f"the trash has {count} with the ID {identifier!r}", hint=program)
        selected[matches[0]] = items[matches[0]]
    return selected


def _list(items: _Items, surface: Surface, program: str, paths: LabPaths) -> None:
    rows, records = [], []
    for item in sorted(items, key=lambda item: item.time, reverse=True):
        age = f"{format_age(time.time() - item.time)} ago"
        owner = item.owner.replace(":", " ")
        rows.append((item.id, item.title, owner, age, format_size(item.size, digits=3)))
        records.append(item._asdict())
    if rows:
        surface.table(Table.aligned(("ID", "ITEM", "FROM", "MOVED", "SIZE"), rows, records))
        surface.out(f"To get an item back: {program} restore ID\n{_LIMITS}\n")
    else:
        surface.out("The trash is empty.\n")
    if paths.home != paths.own.home and any(volume_trash_path(paths.own).glob("*")):
        surface.out("Your own lab has trashed volumes: run `%lab trash` in the playground.\n")
    if any(volume_trash_path(paths.separate).glob("*")):
        surface.out("The separate lab has trashed volumes: `%lab separate`, then `%lab trash`.\n")


def _list_files(items: _Items, surface: Surface, paths: LabPaths) -> None:
    for item, trash in items.items():
        if trash is None:
            names = Lab(paths).send("GET", f"/v1/trash/{item.id}")["files"]
        elif isinstance(trash, LabTrash):
            volumes = trash.data(item).glob("hosts/*/docker/volumes/*/")
            names = sorted(f"volume {path.name}" for path in volumes)
        else:
            names = sorted(files_in(trash.data(item)))
        surface.out(f"{for_terminal(item.title)}:\n")
        surface.out("".join(f"  {for_terminal(name)}\n" for name in names))


def _restore(items: _Items, surface: Surface, paths: LabPaths) -> None:
    for item, trash in items.items():
        if trash is None:
            volume = Lab(paths).send("POST", f"/v1/trash/{item.id}/restore")["volume"]
            lines = [
                f"Restored {item.title} as the volume {volume}. To see its files:",
                f"  docker run --rm -v {volume}:/data busybox find /data",
            ]
        elif isinstance(trash, LabTrash):
            successor = trash.restore(item)
            lines = [f"Restored {item.title}. The lab that it replaces is item {successor.id}."]
        else:
            lines = [f"Restored {item.title} to {trash.destination(item)}"]
            lines += [f"  its name was taken: {path}" for path in trash.restore(item)]
        surface.out("".join(f"{for_terminal(line)}\n" for line in lines))


def _confirm(surface: Surface, program: str) -> bool:
    warning = "This deletes everything in the trash permanently."
    if not surface.interactive:
        raise CommandError(warning, hint=f"{program} empty --force")
    return input(f"{warning} Continue? [y/N] ").strip().lower() in ("y", "yes")


def _delete(items: _Items, surface: Surface, paths: LabPaths) -> None:
    for item, trash in items.items():
        if trash is None:
            Lab(paths).send("DELETE", f"/v1/trash/{item.id}")
        else:
            trash.delete(item)
    if any(isinstance(trash, LabTrash) for trash in items.values()):
        run_action(paths, "collect")
    surface.out(f"Total reclaimed space: {format_size(sum(item.size for item in items))}\n")

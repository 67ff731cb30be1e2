"""`python -m labkit.daemon.uml.state_stream send|receive|remove DIR`: transfer a lab's state.

This is a separate process because it must be root of the lab: in a UML kernel it already is, and
for an ordinary user on the host it enters a user namespace. It streams on stdin or stdout.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import IO

from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure, Unsupported
from labkit.base.files.directories import open_directory
from labkit.base.lab import move_error
from labkit.base.lab.lab_state import is_state
from labkit.base.linux.syscalls import sync_file_system
from labkit.host.image.confined_fs import remove_tree
from labkit.host.image.layers.tree_stream import Owners, receive_tree, send_tree
from labkit.host.image.layers.walk import TreeEntry, walk
from labkit.host.image.store.restore import layers_with_blobs, restore_layers
from labkit.host.isolation import idmap
from labkit.host.isolation.spec import IdMapping

_BUFFER_BYTES = 1 << 20
_STORES = "hosts/*/docker/image.db"
_EXCLUDED = re.compile(
    r"hosts/[^/]+/(anchor\.json|outbound\.json|docker/overlay2/([^/]+-init|[^/]+/work/work))"
)
"""Files with stale PIDs, and directories that the engine and overlayfs recreate on demand."""
_NOBODY = 65534


def send(home: Path, out: IO[bytes], owners: Owners | None = None) -> None:
    """Write the lab's state in `home` to `out`. Raises SystemFailure if a file is unreadable."""
    unpacked = {
        f"{index.parent.relative_to(home)}/overlay2/{name}"
        for index in home.glob(_STORES)
        for name in layers_with_blobs(index.parent)
    }
    last_path = ""

    def is_left_out(path: str) -> bool:
        is_other = "/" not in path and not is_state(home, path)
        return is_other or path in unpacked or _EXCLUDED.fullmatch(path) is not None

    def names(root: int) -> Iterator[TreeEntry]:
        nonlocal last_path
        for entry in walk(root, left_out=is_left_out):
            last_path = entry[0]
            yield entry

    with _directory_fd(home) as root:
        try:
            for _, entry, dir_fd, name in names(root):  # fail now, not after gigabytes
                if stat.S_ISREG(entry.st_mode):
                    os.close(os.open(name, os.O_RDONLY | os.O_NOFOLLOW, dir_fd=dir_fd))
            send_tree(names(root), out, owners)
        except PermissionError as error:
            raise SystemFailure(
                f"cannot read {home / last_path}: it belongs to a user of a container, and this "
                "machine does not allow the user namespace needed to read it",
                hint="ask root to allow user namespaces temporarily, or to make you the "
                "file's owner",
            ) from error


def receive(source: IO[bytes], home: Path) -> None:
    """Unpack a lab's state into `home`, which must have none yet, and sync it to disk."""
    before = set(os.listdir(home))
    with _directory_fd(home) as root:
        try:
            receive_tree(source, root)
        except Unsupported as error:
            hint = "remove the container or volume that contains it"
            raise Unsupported(error.message, hint=hint) from error
    for name in set(os.listdir(home)) - before:
        if not is_state(home, name) or (home / name).is_symlink():
            raise InvalidParameter(f"{name} is nothing that a lab makes")
    for index in home.glob(_STORES):
        if index.resolve() != home.resolve() / index.relative_to(home):
            raise InvalidParameter(
                f"{index.relative_to(home)} is a link, which a lab's state never has there"
            )
        restore_layers(index.parent)
    sync_file_system(str(home))


@contextlib.contextmanager
def _directory_fd(directory: Path) -> Iterator[int]:
    fd = open_directory(directory.resolve())
    try:
        yield fd
    finally:
        os.close(fd)


def _become_root() -> Owners | None:
    """Become root in a user namespace; if that fails, return a map from host IDs to lab IDs."""
    if os.geteuid() == 0:
        return None
    users, groups = idmap.root_mapping("uid"), idmap.root_mapping("gid")
    with contextlib.suppress(SystemFailure):
        idmap.become_root(users, groups)
        return None
    return lambda uid, gid: (_to_lab_id(users, uid), _to_lab_id(groups, gid))


def _to_lab_id(maps: Sequence[IdMapping], host_id: int) -> int:
    matching = (mapping for mapping in maps if 0 <= host_id - mapping.outside < mapping.count)
    return next((mapping.inside + host_id - mapping.outside for mapping in matching), _NOBODY)


def _send(home: Path, owners: Owners | None) -> None:
    with open(1, "wb", _BUFFER_BYTES) as out:
        send(home, out, owners)


def _receive(home: Path, _: Owners | None) -> None:
    with open(0, "rb", _BUFFER_BYTES) as source:
        receive(source, home)


def _remove(directory: Path, _: Owners | None) -> None:
    with _directory_fd(directory.parent) as parent:
        remove_tree(directory.name, dir_fd=parent)


_SUBCOMMANDS: dict[str, Callable[[Path, Owners | None], None]] = {
    "send": _send,
    "receive": _receive,
    "remove": _remove,
}


def main(argv: Sequence[str]) -> int:
    """Run the subcommand and return its exit code. Errors are reported, except a
    disconnected peer.
    """
    subcommand, directory = argv
    try:
        _SUBCOMMANDS[subcommand](Path(directory), _become_root())
    except (ConnectionError, EOFError):
        return 1
    except (LabkitError, OSError) as error:
        move_error.write_move_error(error)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

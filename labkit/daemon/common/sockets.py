"""The daemon's Unix sockets, created without a moment of wrong permissions.

A socket is bound under a temporary name with a restrictive umask, given its final owner and mode,
set listening, and only then renamed. rename(2) is atomic, so a client finds either the old socket
or one that is already listening. A socket that another process serves is never replaced.
"""

from __future__ import annotations

import contextlib
import os
import socket
from pathlib import Path
from shlex import quote

from labkit.base.errors import InvalidParameter, SystemFailure

BACKLOG = 1024


def is_listening(path: Path) -> bool:
    """Return whether a process accepts connections at `path`; if not, the file is stale."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1.0)
        try:
            probe.connect(os.fspath(path))
        except BlockingIOError:
            return True  # a full backlog means that there is a listener
        except OSError:
            return False
    return True


def group_id(name: str) -> int:
    """Return the numeric id of a group, given by name or number.

    Raises InvalidParameter when the machine has no such group.
    """
    import grp

    if name.isdecimal():
        return int(name)
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError:
        raise InvalidParameter(
            f"cannot share the Docker socket: there is no group {name}",
            hint=f"create it with: groupadd {quote(name)}",
        ) from None


def bound_name(path: Path) -> Path:
    """Return the name under which a socket is bound, before it is renamed to `path`."""
    return path.with_name(f".{path.name}.new")


def listen_unix(path: Path, *, gid: int | None = None) -> socket.socket:
    """Create a listening socket at `path` with mode 0600, or 0660 for group `gid`.

    Raises SystemFailure when another process already serves `path` or the kernel refuses.
    """
    if is_listening(path):
        raise SystemFailure(
            f"cannot listen on {path}: another program is listening there",
            hint="stop it, or set LABKIT_RUN to another directory",
        )
    temp_path = bound_name(path)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    umask = os.umask(0o177)
    try:
        with contextlib.suppress(FileNotFoundError):
            temp_path.unlink()
        listener.bind(os.fspath(temp_path))
        if gid is not None:
            os.chown(temp_path, -1, gid)
            os.chmod(temp_path, 0o660)
        listener.listen(BACKLOG)
        os.rename(temp_path, path)
    except OSError as error:
        listener.close()
        with contextlib.suppress(OSError):
            temp_path.unlink()
        raise SystemFailure(f"cannot listen on {path}: {error.strerror or error}") from error
    finally:
        os.umask(umask)
    return listener

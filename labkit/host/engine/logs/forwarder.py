"""The `syslog` and `journald` log drivers: forwarding a container's output to a socket.

The shim writes the lines to files as usual. One task per container reads and sends them and saves
its position, so after a crash the next daemon resumes there and nothing is lost. Messages use RFC
3164 (as Docker sends them to a local socket), RFC 5424 or systemd-journald's native protocol. An
unreachable receiver is retried until the container is removed.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import socket
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from labkit.base.errors import InvalidParameter, StartFailure
from labkit.base.files.stored_file import replace_file
from labkit.host.engine.core.log_drivers import (
    ADDRESS_OPTION,
    FACILITIES,
    is_forwarded,
    log_attributes,
    log_file,
    log_tag,
)
from labkit.host.engine.logs.log_files import LogFiles
from labkit.host.engine.logs.logs import log_source
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.filters import parse_time_ns
from labkit.host.engine.model.host_config import LogConfig
from labkit.host.engine.model.timestamps import format_time

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.directory_watcher import DirectoryWatcher
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.tasks import Tasks


# Syslog severities (RFC 5424, 6.2.1), which journald uses too.
_INFO, _ERROR = 6, 3
_RETRY_S = 1.0
# Below UDP's limit of about 65,500 bytes: a longer line would fail and be retried forever.
_DATAGRAM_BYTES = 60_000


@dataclass(frozen=True, slots=True)
class LogEntry:
    """One line of a container's log."""

    text: str
    stream: str
    at_ns: int


# -- messages ------------------------------------------------------------------------------------


def encode_message(container: Container, record: LogEntry) -> bytes:
    """Encode a log entry in the protocol of the container's log driver."""
    log = container.host.log_config
    source = log_source(container)
    options = log.config or {}
    tag = log_tag(options.get("tag") or "{{.ID}}", source)
    text = record.text.removesuffix("\n")
    severity = _ERROR if record.stream == "stderr" else _INFO
    if log.type == "journald":
        fields = {
            "MESSAGE": text,
            "PRIORITY": str(severity),
            "CONTAINER_ID": container.id[:12],
            "CONTAINER_ID_FULL": container.id,
            "CONTAINER_NAME": container.name,
            "CONTAINER_TAG": tag,
            "IMAGE_NAME": source.image,
            "SYSLOG_IDENTIFIER": tag,
            "SYSLOG_TIMESTAMP": format_time(record.at_ns),
        }
        for name, value in log_attributes(log, source).items():
            if name != "tag":
                fields[_journal_name(name)] = value
        return b"".join(_journal_field(name, value) for name, value in fields.items() if name)
    facility_option = options.get("syslog-facility", "daemon")
    facility = (
        int(facility_option) if facility_option.isdecimal() else FACILITIES.index(facility_option)
    )
    priority = f"<{facility * 8 + severity}>"
    syslog_format = options.get("syslog-format", "")
    if syslog_format.startswith("rfc5424"):
        timestamp = _rfc3339(record.at_ns, micro=syslog_format.endswith("micro"))
        # As in Docker, the tag is both APP-NAME and MSGID; rsyslog takes its %syslogtag% from the
        # first.
        line = f"{priority}1 {timestamp} {os.uname().nodename} {tag} {os.getpid()} {tag} - {text}\n"
        return line.encode("utf-8", "replace")
    local = time.localtime(record.at_ns // 1_000_000_000)
    timestamp = (
        f"{time.strftime('%b', local)} {local.tm_mday:2d} {time.strftime('%H:%M:%S', local)}"
    )
    host = f" {os.uname().nodename}" if syslog_format == "rfc3164" else ""
    return f"{priority}{timestamp}{host} {tag}[{os.getpid()}]: {text}\n".encode("utf-8", "replace")


def _rfc3339(at_ns: int, *, micro: bool) -> str:
    seconds, rest = divmod(at_ns, 1_000_000_000)
    base = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))
    return f"{base}.{rest // 1000:06d}Z" if micro else f"{base}Z"


def _journal_name(name: str) -> str:
    """Return a valid journal field name, as systemd.journal-fields(7) defines it.

    It has only letters, digits and underscores, and does not start with an underscore.
    """
    return "".join(char if char.isalnum() else "_" for char in name.upper()).lstrip("_0123456789")


def _journal_field(name: str, value: str) -> bytes:
    data = value.encode("utf-8", "replace")
    if b"\n" not in data:
        return name.encode() + b"=" + data + b"\n"
    # journald's native protocol has a binary form, with a length, for values with a newline.
    return name.encode() + b"\n" + len(data).to_bytes(8, "little") + data + b"\n"


# -- the receiver --------------------------------------------------------------------------------


def _connect(paths: HostPaths, log: LogConfig) -> socket.socket:
    """Return a socket connected to the receiver. Raises OSError if none is listening."""
    url = urlsplit((log.config or {})[ADDRESS_OPTION[log.type]])
    if not url.scheme.startswith("unix"):
        kind = socket.SOCK_STREAM if url.scheme == "tcp" else socket.SOCK_DGRAM
        host_port = (url.hostname or "localhost", url.port or 514)
        family, _, _, _, address = socket.getaddrinfo(*host_port, type=kind)[0]
        return _connect_socket(socket.socket(family, kind), address)
    path = paths.from_lab_host(url.path)
    kinds = (socket.SOCK_DGRAM,) if url.scheme == "unixgram" else (
        socket.SOCK_DGRAM, socket.SOCK_STREAM,
    )  # fmt: skip
    # A Unix socket address is short, but the directory's path may be long.
    directory_fd = os.open(os.path.dirname(path), os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        for kind in kinds:
            with contextlib.suppress(OSError):
                name = f"/proc/self/fd/{directory_fd}/{os.path.basename(path)}"
                return _connect_socket(socket.socket(socket.AF_UNIX, kind), name)
        # Report a missing socket as such, and not as a refused connection.
        os.stat(path)
        raise ConnectionRefusedError(111, "Connection refused")
    finally:
        os.close(directory_fd)


def _connect_socket(sock: socket.socket, address: Any) -> socket.socket:
    try:
        sock.settimeout(10)
        sock.connect(address)
    except BaseException:
        sock.close()
        raise
    return sock


class LogForwarder:
    """The service that forwards the logs of running containers to syslog or journald."""

    def __init__(
        self,
        containers: ContainerTable,
        folders: DirectoryWatcher,
        paths: HostPaths,
        tasks: Tasks,
    ) -> None:
        self._containers = containers
        self._directory_watcher = folders
        self._paths = paths
        self._tasks = tasks

    async def check_receiver(self, container: Container) -> None:
        """Raise StartFailure with Docker's message if the log receiver is unreachable."""
        log = container.host.log_config
        if not is_forwarded(log):
            return
        try:
            (await asyncio.to_thread(_connect, self._paths, log)).close()
        except OSError as error:
            url = urlsplit((log.config or {})[ADDRESS_OPTION[log.type]])
            address = url.path if url.scheme.startswith("unix") else url.netloc
            raise StartFailure(
                "failed to create task for container: failed to initialize logging driver: "
                f"dial {url.scheme} {address}: connect: {(error.strerror or str(error)).lower()}"
            ) from error

    def start(self, container: Container) -> None:
        """Forward the container's log until it has exited and every line is sent."""
        log = container.host.log_config
        path = log_file(self._paths.container_dir(container.id), container.id, log)
        if is_forwarded(log) and path is not None:
            forward = partial(self._forward, container, path)
            self._tasks.supervise(f"log forwarding of {container.name}", forward)

    async def _forward(self, container: Container, path: Path) -> None:
        log_changed = asyncio.Event()
        unwatch = self._directory_watcher.watch(path.parent, log_changed.set)
        sender = _LogSender(self._paths, container, path)
        try:
            await asyncio.to_thread(sender.open)
            while container.id in self._containers.by_id:
                # Both come before the read, so that neither the last lines nor a change during it
                # are missed.
                has_exited = not container.state.is_live
                log_changed.clear()
                try:
                    if await asyncio.to_thread(sender.step):
                        continue
                except OSError:
                    await asyncio.sleep(_RETRY_S)
                    continue
                if has_exited:
                    return
                waits = [
                    asyncio.ensure_future(event.wait()) for event in (log_changed, container.exited)
                ]
                try:
                    await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
                finally:
                    for task in waits:
                        task.cancel()
        finally:
            unwatch()
            await asyncio.shield(asyncio.to_thread(sender.close))


class _LogSender:
    """The blocking sender of one container's log. It runs in threads, one call at a time."""

    def __init__(self, paths: HostPaths, container: Container, path: Path) -> None:
        self._paths = paths
        self._container = container
        self._cursor = path.with_name("forwarded.json")
        self._files = LogFiles(path)
        self._socket: socket.socket | None = None

    def open(self) -> None:
        try:
            cursor = json.loads(self._cursor.read_text())
            self._files.open_at(int(cursor["inode"]), int(cursor["offset"]))
        except (OSError, ValueError, KeyError, TypeError):
            self._files.open(None)

    def step(self) -> bool:
        """Send the next lines, or return False if there are none. Raises OSError if
        sending fails.
        """
        before = self._files.position()
        lines = self._files.read()
        if not lines:
            return False
        try:
            if self._socket is None:
                self._socket = _connect(self._paths, self._container.host.log_config)
            for line in lines.splitlines():
                record = _parse_entry(line)
                if record is not None:
                    data = encode_message(self._container, record)
                    if self._socket.type == socket.SOCK_DGRAM:
                        self._socket.send(data[:_DATAGRAM_BYTES])
                    else:
                        self._socket.sendall(data)
        except OSError:
            self._close_socket()
            self._files.close()
            # Rewind, so that the retry sends this block again: lines may repeat, but none is lost.
            self._files.open_at(*before)
            raise
        inode, offset = self._files.position()
        position = json.dumps({"inode": inode, "offset": offset})
        # A position that cannot be saved only makes the next daemon repeat lines.
        with contextlib.suppress(OSError):
            replace_file(self._cursor, position, mode=0o644, durable=False, follow_symlinks=False)
        return True

    def _close_socket(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def close(self) -> None:
        self._close_socket()
        self._files.close()


def _parse_entry(line: bytes) -> LogEntry | None:
    try:
        entry = json.loads(line)
        return LogEntry(entry["log"], entry["stream"], parse_time_ns(entry["time"], 0))
    except (ValueError, KeyError, TypeError, InvalidParameter):
        return None

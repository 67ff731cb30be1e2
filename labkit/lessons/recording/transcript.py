"""A transcript: an append-only file with one JSON object, an *entry*, per line.

A *step* is a run of a cell or a typed command. Its `pasted` IDs include those in the files that
were edited since the step before. Each entry has a `kind` and the time, `at`:

    start      the first entry, with the format's `version` and the `answers` that existed before
    cell       a step begins: its `id`, `source`, `cell_id`, `cwd` and `pasted` IDs
    command    a step begins: its `id`, `line`, `cwd`, `environment` and `pasted` IDs
    input, edit, password, reply, gap, interrupt    what happened during the step with that `id`
    end        that step ends, with its `status`
    file       a path's new `mode` and `content`. It changed during the step `by`, or between steps
    skipped    like `file`, for one that is too large
    content    the bytes of a file, stored once under their `digest`
    kernel     a kernel starts, with these `names`, `variables` and `engine`
    resume     the lab was stopped, and has started again
    check      Check has given a `score`
    agreed     the student has agreed to hand in the first `count` entries

The journal of a supervised exam is a transcript with further kinds (`practice.exam.attempt`).
"""

from __future__ import annotations

import hmac
import json
import math
import os
import stat
import time
from base64 import b64decode, b64encode
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from labkit.base.environment.real.cipher import AesGcm, stored_key
from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import lock_file, read_json_lines
from labkit.lessons.recording.folder import MAX_FILES, FileVersion, read_file, read_version

Entry = dict[str, Any]
"""One line of a transcript, such as `{"kind": "end", "at": 1.5, "id": "7c1f", "status": 0}`."""
_MAX_EDITED_BYTES = 64 << 10
_MAX_BYTES = 40 << 20


def new_entry(kind: str, /, **fields: Any) -> Entry:
    return {"kind": kind, "at": time.time(), **fields}


class Transcript:
    """The entries in the file `path`. Its methods raise OSError.

    With a `key_file`, every entry is encrypted, because any argument or file may hold a secret. An
    exam's journal has no key: it is handed in, and may move to another machine.
    """

    def __init__(self, path: Path, key_file: Path | None = None) -> None:
        self.path, self._key_file = path, key_file

    @cached_property
    def _key(self) -> bytes:
        return stored_key(self._key_file) if self._key_file else b""

    def _encode(self, data: bytes) -> str:
        return b64encode(AesGcm(self._key).seal(data) if self._key else data).decode()

    def _decode(self, text: str) -> bytes:
        return AesGcm(self._key).open(b64decode(text)) if self._key else b64decode(text)

    def add(self, kind: str, /, **fields: Any) -> Entry:
        """Add an entry, and return it once it is on the disk."""
        entry = new_entry(kind, **fields)
        self.extend([entry])
        return entry

    def extend(self, entries: Iterable[Entry]) -> None:
        """Add all of these entries, or on a full disk, none."""
        lines = b""
        for entry in entries:
            if self._key and entry["kind"] != "content":
                entry = {"kind": "sealed", "data": self._encode(json.dumps(entry).encode())}
            # The newline comes first, to end a line that a kill has cut off.
            lines += b"\n" + json.dumps(entry).encode()
        if not lines:
            return
        with open(self.path, "ab", buffering=0) as file:
            lock_file(file)
            size = os.fstat(file.fileno()).st_size
            try:
                while lines:
                    lines = lines[file.write(lines) :]
                os.fsync(file.fileno())
            except OSError:
                file.truncate(size)
                raise

    def entries(self) -> list[Entry]:
        """Return the entries, oldest first. Of an encrypted transcript, without its contents."""
        lines = read_json_lines(self.path)
        if self._key_file is None:
            return lines
        entries = []
        for line in lines:
            if line["kind"] == "sealed":
                with suppress(InvalidParameter):  # the key was lost
                    entries.append(json.loads(self._decode(line["data"])))
        return entries

    def _sealed_contents(self) -> dict[str, str]:
        lines = read_json_lines(self.path)
        return {line["digest"]: line["data"] for line in lines if line["kind"] == "content"}

    def contents(self) -> dict[str, bytes]:
        """Return the content of each file that can be read, by its digest."""
        contents = {}
        for digest, text in self._sealed_contents().items():
            with suppress(InvalidParameter):  # the key was lost
                contents[digest] = self._decode(text)
        return contents

    def record_files(
        self,
        root: Path,
        names: Iterable[str],
        known: Mapping[str, str],
        *,
        until: float = math.inf,
        **fields: Any,
    ) -> list[Entry]:
        """Record those of the paths `names` that have changed, and the `known` ones that are gone.

        `known` has the last digest of each path. A change after the time `until` is left out.
        Returns the new entries, which also have `fields`.
        """
        changed: dict[str, FileVersion] = {}
        if time.time() < until:
            for name in sorted(filter(known.get, known), reverse=True):
                if not os.path.lexists(root / name):
                    changed[name] = FileVersion(b"", mode=0)
        for count, name in enumerate(dict.fromkeys(names)):
            with suppress(OSError):  # an editor is replacing it
                version = read_version(root, name)
                if count == MAX_FILES:
                    version = version._replace(data=None)
                if version.digest != known.get(name) and (root / name).lstat().st_mtime <= until:
                    changed[name] = version
            if count == MAX_FILES:
                break
        return self.add_files(changed, **fields)

    def add_files(self, versions: Mapping[str, FileVersion], **fields: Any) -> list[Entry]:
        """Record versions of files by their paths, and return the new entries."""
        if not versions:
            return []
        stored, entries = set(self._sealed_contents()), []
        room = _MAX_BYTES - (self.path.stat().st_size if self.path.exists() else 0)
        for name, version in versions.items():
            common = {"path": name, "digest": version.digest, **fields}
            digest = hmac.digest(self._key, version.data or b"", "sha256").hex()
            if version.data and digest not in stored and room > 0:
                stored.add(digest)
                entries.append(new_entry("content", digest=digest, data=self._encode(version.data)))
                room -= len(entries[-1]["data"])
            if version.data == b"" or (version.data and digest in stored):
                # Every reader of an exam's journal expects `data` and `is_executable`.
                common |= {"data": "", "is_executable": bool(version.mode & stat.S_IXUSR)}
                entries.append(new_entry("file", content=digest, mode=version.mode, **common))
            else:
                entries.append(new_entry("skipped", **common))
        self.extend(entries)
        return entries


def edited_text(root: Path, entries: Iterable[Entry]) -> str:
    """Return the text of the small files among new entries, in which IDs may have been pasted."""
    contents = (read_file(root / e["path"]) or b"" for e in entries if e["kind"] == "file")
    small = (data for data in contents if 0 < len(data) <= _MAX_EDITED_BYTES)
    return b"\n".join(small).decode(errors="replace")


def known_files(entries: Iterable[Entry]) -> dict[str, str]:
    """Return the last digest of each path, which is "" if it was deleted."""
    return {e["path"]: e.get("digest", "") for e in entries if e["kind"] in ("file", "skipped")}

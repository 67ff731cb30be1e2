"""The store of typed commands: an append-only file with one JSON object, a *fact*, per line.

A command is a `command` fact, followed by facts with the same `id`, such as `input` and `end`.
`typed_command.read_commands` assembles them. The contents of files are `content` facts, stored once
under their digest however many commands have read them.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import time
from base64 import b64decode, b64encode
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from labkit.base.environment.real.cipher import AesGcm, stored_key
from labkit.base.errors import InvalidParameter
from labkit.base.files.stored_file import append_json_line, read_json_lines
from labkit.base.lab.paths import LabPaths

Fact = dict[str, Any]
"""One line of a store, such as `{"kind": "end", "at": 1.5, "id": "7c1f", "status": 0}`."""
_MAX_BYTES = 40 << 20


class Store:
    """The facts in the file `path`. Its methods raise OSError.

    With a `key_file`, every fact is encrypted, because any argument or file may hold a secret. An
    exam's journal is a store without a key: it is handed in, and may move to another machine.
    """

    def __init__(self, path: Path, key_file: Path | None = None) -> None:
        self._path, self._key_file = path, key_file

    @classmethod
    def of_lesson(cls, owner: str, paths: LabPaths) -> Store:
        """Return a lesson's store. Its key is in the lab's home, and so survives a restart."""
        directory = paths.home / "typed-commands"
        name = hashlib.sha256(owner.encode()).hexdigest()[:16]
        return cls(directory / f"{name}.jsonl", directory / "store.key")

    @cached_property
    def _key(self) -> bytes:
        if self._key_file is None:
            return b""
        self._key_file.parent.mkdir(mode=0o700, exist_ok=True)
        return stored_key(self._key_file)

    @cached_property
    def _lines(self) -> list[Any]:
        return read_json_lines(self._path)

    @cached_property
    def _contents(self) -> dict[str, str]:
        return {line["digest"]: line["data"] for line in self._lines if line["kind"] == "content"}

    def _encode(self, data: bytes) -> str:
        return b64encode(AesGcm(self._key).seal(data) if self._key else data).decode()

    def _decode(self, text: str) -> bytes:
        return AesGcm(self._key).open(b64decode(text)) if self._key else b64decode(text)

    def add(self, kind: str, /, **fields: Any) -> Fact:
        """Add a fact, and return it once it is on the disk."""
        fact = line = {"kind": kind, "at": time.time(), **fields}
        if self._key and kind != "content":
            line = {"kind": "sealed", "data": self._encode(json.dumps(fact).encode())}
        append_json_line(self._path, line)
        return fact

    def facts(self) -> list[Fact]:
        """Return the readable facts, oldest first. The file is read only once per instance."""
        if self._key_file is None:
            return list(self._lines)
        facts = []
        for line in self._lines:
            if line["kind"] == "sealed":
                with suppress(InvalidParameter):  # the key was lost
                    facts.append(json.loads(self._decode(line["data"])))
        return facts

    def keep(self, data: bytes) -> str:
        """Store a file's content once, and return its digest, or "" if the store is full."""
        digest = hmac.digest(self._key, data, "sha256").hex()
        if digest not in self._contents:
            if self._path.exists() and self._path.stat().st_size > _MAX_BYTES:
                return ""
            fact = self.add("content", digest=digest, data=self._encode(data))
            self._contents[digest] = fact["data"]
        return digest

    def content(self, digest: str) -> bytes | None:
        """Return what `keep` has stored, or None."""
        with suppress(KeyError, InvalidParameter):
            return self._decode(self._contents[digest])
        return None

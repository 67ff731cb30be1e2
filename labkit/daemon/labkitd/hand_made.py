"""The boxes and network links that a learner has made by hand, which no stop of the lab keeps."""

from __future__ import annotations

import json
import os
import re
import socket
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file

_ENGINES_LINK = re.compile(r"veth[0-9a-f]{7}|br-[0-9a-f]{12}|docker(0|_gwbridge)")


class HandMade:
    """A lab's record of them, each as "box NAME" or "link NAME on NODE".

    It is written at each change, because a lab may be killed.
    """

    def __init__(self, path: Path, boot: str) -> None:
        self._path, self._boot = path, boot
        self._made_in: dict[str, str] = {}
        with suppress(OSError, ValueError, TypeError):
            self._made_in = dict(json.loads(path.read_bytes()))

    def report(self) -> dict[str, list[str]]:
        """Return those that a stop has taken and nobody has made again, and the others."""
        lost = sorted(name for name, boot in self._made_in.items() if boot != self._boot)
        return {"lost": lost, "hand_made": sorted(self._made_in.keys() - lost)}

    def update(self, added: Iterable[str] = (), removed: Iterable[str] = ()) -> None:
        """Record what the learner has made and removed."""
        earlier = dict(self._made_in)
        for name in removed:
            self._made_in.pop(name, None)
        self._made_in.update(dict.fromkeys(added, self._boot))
        if self._made_in != earlier:
            with suppress(OSError):  # the command must work on a full disk too
                replace_file(self._path, json.dumps(self._made_in))

    @contextmanager
    def watching_links(self, node: str, namespace: int) -> Iterator[None]:
        """Record the links that the block adds to a node's network namespace, or removes."""
        from labkit.host.network.namespaces import NamespaceWorker

        def links() -> set[str]:
            names = [name for _, name in NamespaceWorker.run_nowait(held, socket.if_nameindex)]
            return {f"link {name} on {node}" for name in names if not _ENGINES_LINK.fullmatch(name)}

        with open(os.dup(namespace), "rb", buffering=0) as file:  # the node may stop meanwhile
            held = file.fileno()
            before = links()
            try:
                yield
            finally:
                after = links()
                self.update(after - before, before - after)

"""labkit's registry on the testbed's loopback interface."""

from __future__ import annotations

import asyncio
import base64
import threading
from pathlib import Path

from aiohttp import web

from labkit.daemon.api.registry.app import build_registry_app
from labkit.daemon.api.registry.storage import Storage
from labkit.daemon.http.routing import make_runner

_ROOT = Path("/var/lib/registry")


class LocalRegistry:
    """A registry at registry:5000, which a thread serves until the process exits."""

    def __init__(self) -> None:
        self._storage = Storage(_ROOT)
        with open("/etc/hosts", "a", encoding="ascii") as hosts:  # the testbed's own
            hosts.write("127.0.0.1\tregistry\n")
        loop = asyncio.new_event_loop()
        loop.run_until_complete(self._listen())
        threading.Thread(target=loop.run_forever, daemon=True).start()

    async def _listen(self) -> None:
        runner = make_runner(build_registry_app(self._storage), farewell_s=0)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 5000).start()

    def push(self, reference: str, manifest: str, blobs: dict[str, str]) -> None:
        """Store an image. Its blobs, in Base64 by digest, are not verified: one may be damaged."""
        name, _, tag = reference.partition(":")
        upload = _ROOT / "upload"
        for digest, content in blobs.items():
            upload.write_bytes(base64.b64decode(content))
            self._storage.commit_blob(name, upload, digest)
        self._storage.put_manifest(name, tag, manifest.encode(), "")

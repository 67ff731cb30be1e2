"""A real host for one test: the engine over the real core, its images from one shared store."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labkit.base.lab.paths import LabPaths
from labkit.host.engine.engine import Engine
from labkit.host.engine.model.ports import Ports
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.snapshots import Snapshotter
from labkit.host.isolation.probe import probe
from labkit.host.isolation.runtime import Runtime

__all__ = ["Lab", "open_lab", "unframed"]


def unframed(data: bytes) -> tuple[bytes, bytes]:
    """Docker's frames as (stdout, stderr)."""
    parts = {1: bytearray(), 2: bytearray()}
    while data:
        size = int.from_bytes(data[4:8], "big")
        parts[data[0]] += data[8 : 8 + size]
        data = data[8 + size :]
    return bytes(parts[1]), bytes(parts[2])


@dataclass
class Lab:
    paths: LabPaths
    engine: Engine
    runtime: Runtime
    images: ImageStore

    def need(self, controller: str) -> None:
        """Skip where nothing enforces these limits, as for an ordinary user without delegation."""
        import pytest  # only here: what test_engine_killed kills imports this module too

        if controller not in self.runtime.cgroups.controllers:
            pytest.skip(f"needs the {controller} controller")

    async def run(self, *argv: str, name: str | None = None, **body: Any) -> tuple[int, str, str]:
        """`docker run`: exit code, stdout, stderr."""
        body = {"Image": "busybox", "Cmd": list(argv), **body}
        created = await self.engine.containers.create(body, name=name)
        session = await self.engine.containers.attach(created["Id"], stdout=True, stderr=True)
        waiter = await self.engine.containers.wait(created["Id"], condition="next-exit")
        try:
            await self.engine.containers.start(created["Id"])
            out, err = unframed(await _all(session.reader))
        finally:
            await session.close()
        return (await waiter)["StatusCode"], out.decode(), err.decode()

    async def start(self, *argv: str, name: str, **body: Any) -> str:
        """`docker run -d`."""
        body = {"Image": "busybox", "Cmd": list(argv), **body}
        created = await self.engine.containers.create(body, name=name)
        await self.engine.containers.start(created["Id"])
        return str(created["Id"])

    async def exec(self, name: str, *argv: str, **body: Any) -> tuple[int, str, str]:
        """`docker exec`."""
        body = {"Cmd": list(argv), "AttachStdout": True, "AttachStderr": True, **body}
        created = await self.engine.execs.create(name, body)
        session = await self.engine.execs.start(created["Id"], {})
        assert session is not None
        out, err = unframed(await _all(session.reader))
        await session.close()
        async with asyncio.timeout(60):
            while (details := await self.engine.execs.inspect(created["Id"]))["Running"]:  # noqa: ASYNC110
                await asyncio.sleep(0.005)
        return details["ExitCode"], out.decode(), err.decode()

    async def logs(self, name: str, **options: Any) -> str:
        stream = await self.engine.logs.open(name, stdout=True, stderr=True, **options)
        return unframed(b"".join([piece async for piece in stream]))[0].decode()

    async def remove_all(self) -> None:
        for container in tuple(self.engine.table.by_id.values()):
            await self.engine.containers.remove(container.id, force=True, volumes=True)

    async def close(self) -> None:
        await self.engine.close()
        self.engine.profiles.teardown()
        self.runtime.close()
        self.images.close()


async def _all(reader: Any) -> bytes:
    output = bytearray()
    while piece := await reader.read(65536):
        output += piece
    return bytes(output)


async def open_lab(paths: LabPaths, shared: Path) -> Lab:
    """Open the host in `paths`, as the daemon would; images come from the store in `shared`."""
    capabilities = probe()
    images = ImageStore(paths.host_data(), shared=[shared])
    runtime = Runtime(host=None, instance=paths.instance, probe=capabilities)
    snapshots = Snapshotter(images, overlay=capabilities.overlay)
    engine = await Engine.open(paths, Ports(runtime, images, snapshots, None, capabilities))
    return Lab(paths, engine, runtime, images)

"""The undoing of what a killed `load --disturb` has left changed, such as a cordoned node.

A client made those changes through the public APIs, so a client's process takes them back.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys

from labkit.base.lab.paths import LabPaths
from labkit.base.tasks import supervise

_LOG = logging.getLogger("labkit.daemon")
_MODULE = "labkit.client.targets.disturbances.leftovers"
_WAIT_S = 20.0


class Leftovers:
    """The starter of that process. At most one runs at a time."""

    def __init__(self, paths: LabPaths) -> None:
        self._paths = paths
        self._lock = asyncio.Lock()
        self._tasks: list[asyncio.Task[None]] = []

    def start_undoing(self) -> None:
        """Undo the changes in each cluster and engine that runs now, if there are any."""
        self._tasks = [task for task in self._tasks if not task.done()]
        if any(self._paths.home.glob("disturbances/*.json")):
            self._tasks.append(supervise("undo disturbances", self._run, restart=False))

    async def undo(self) -> None:
        """Do the same, and wait for it. A long rollout goes on in the background."""
        self.start_undoing()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=_WAIT_S)

    async def close(self) -> None:
        """Stop undoing. What is left stays recorded for the next start."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _run(self) -> None:
        async with self._lock:
            process = await asyncio.create_subprocess_exec(
                sys.executable, "-P", "-m", _MODULE, stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
            )  # fmt: skip
            try:
                output, _ = await process.communicate()
            finally:
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
                await process.wait()
            for line in output.decode(errors="replace").splitlines():
                _LOG.info("%s", line)

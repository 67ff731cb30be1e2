"""The processes that send a run's requests, from a node's network namespace.

Each gets its options as the first line of stdin, because other users can read its arguments.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import sys
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any, NamedTuple

from labkit.base.linux.syscalls import CLONE_NEWNET, setns
from labkit.base.types import JsonDict

_LINE_MAX = 1 << 28


class Child(NamedTuple):
    """A process that exchanges lines of JSON with its parent."""

    process: asyncio.subprocess.Process
    stdin: asyncio.StreamWriter
    stdout: asyncio.StreamReader
    stderr: asyncio.StreamReader

    def send(self, message: object) -> None:
        """Write one line, unless the process was told to end."""
        if not self.stdin.is_closing():
            self.stdin.write(f"{json.dumps(message)}\n".encode())

    async def failure(self) -> str:
        """Wait for the process to exit. Return its last words if it has failed, and else ""."""
        stderr = (await self.stderr.read()).decode(errors="replace").strip()
        code = await self.process.wait()
        return (stderr.rpartition("\n")[2] or f"exit status {code}") if code else ""


@contextlib.asynccontextmanager
async def child(module: str, options: JsonDict, namespace: int | None) -> AsyncIterator[Child]:
    """Run a module that calls `run_as_child`, at most until the block ends."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-P", "-m", module, stdin=pipe, stdout=pipe, stderr=pipe, limit=_LINE_MAX,
        pass_fds=() if namespace is None else (namespace,),
    )  # fmt: skip
    assert process.stdin is not None
    assert process.stdout is not None
    assert process.stderr is not None
    try:
        started = Child(process, process.stdin, process.stdout, process.stderr)
        started.send({**options, "namespace": namespace})
        yield started
    finally:
        process.stdin.close()
        if process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.wait()


def run_as_child(
    main: Callable[[JsonDict, asyncio.StreamReader], Coroutine[Any, Any, None]],
) -> None:
    """Enter the namespace, and call `main` with the options and the rest of stdin."""

    async def start() -> None:
        stdin = asyncio.StreamReader(_LINE_MAX)
        protocol = asyncio.StreamReaderProtocol(stdin)
        await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
        options = json.loads(await stdin.readline())
        if (namespace := options.pop("namespace")) is not None:
            setns(namespace, CLONE_NEWNET)
        await main(options, stdin)

    with contextlib.suppress(KeyboardInterrupt, BrokenPipeError):
        asyncio.run(start())

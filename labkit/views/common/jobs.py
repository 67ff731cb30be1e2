"""Background jobs: shell command lines with bounded output buffers."""

from __future__ import annotations

import atexit
import codecs
import contextlib
import os
import select
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from labkit.base.errors import NotFound
from labkit.client.selection import Selection
from labkit.commands.lab.shell import popen, send_signal

_KEPT_CHARACTERS = 64_000
_CHUNK = 1 << 16
_GRACE_S = 2.0


class Job:
    """One command. `text` is the end of its output, `state` running, stopping, stopped or ended."""

    def __init__(
        self, number: int, title: str, script: str, stdin: bytes | None, selection: Selection
    ) -> None:
        self.number = number
        self.title = title
        self.started_at = time.time()
        self.ended_at: float | None = None
        self.code: int | None = None
        self.text = ""
        self.characters = 0
        self._asked_to_stop = False
        self._changed = threading.Condition()
        self._listeners: list[Callable[[Job], None]] = []
        self._pid = os.getpid()
        self._process = popen(
            script,
            stdin=subprocess.DEVNULL if stdin is None else subprocess.PIPE,
            stderr=subprocess.STDOUT,
            selection=selection,
        )
        if stdin is not None and self._process.stdin is not None:
            with contextlib.suppress(BrokenPipeError):
                self._process.stdin.write(stdin)
                self._process.stdin.close()
        self._reader = threading.Thread(target=self._read, name=f"labkit-job-{number}", daemon=True)
        self._reader.start()

    @property
    def state(self) -> str:
        if self.code is None:
            return "stopping" if self._asked_to_stop else "running"
        return "stopped" if self._asked_to_stop else "ended"

    def on_change(self, listener: Callable[[Job], None]) -> None:
        """Call `listener` from the reader thread on new output (rate-limited) and when the job
        ends.
        """
        self._listeners.append(listener)

    def _read(self) -> None:
        assert self._process.stdout is not None
        descriptor = self._process.stdout.fileno()
        notified_at, output = 0.0, select.poll()
        output.register(descriptor, select.POLLIN)
        decoder = codecs.getincrementaldecoder("utf-8")("replace")
        while data := os.read(descriptor, _CHUNK):
            piece = decoder.decode(data)
            with self._changed:
                self.characters += len(piece)
                self.text = (self.text + piece)[-_KEPT_CHARACTERS:]
                self._changed.notify_all()
            # Batch the reads, so that a verbose command does not update the browser for every line.
            # The last lines before a pause must not wait for the next ones.
            due_in_s = notified_at + 0.2 - time.monotonic()
            if due_in_s <= 0 or not output.poll(due_in_s * 1000):
                notified_at = time.monotonic()
                self._notify_listeners()
            time.sleep(0.05)
        code = self._process.wait()
        self._process.stdout.close()
        with self._changed:
            self.code = code if code >= 0 else 128 - code
            self.ended_at = time.time()
            self._changed.notify_all()
        self._notify_listeners()

    def _notify_listeners(self) -> None:
        for listener in list(self._listeners):
            listener(self)

    def wait(self, timeout_s: float | None = None) -> int | None:
        """Wait for the job and return its exit code, or None if it still runs after `timeout_s`."""
        with self._changed:
            self._changed.wait_for(lambda: self.code is not None, timeout_s)
        return self.code

    def wait_for(self, word: str, timeout_s: float = 10.0) -> bool:
        """Wait until the output contains `word`, and return whether it does."""
        with self._changed:
            self._changed.wait_for(lambda: word in self.text or self.code is not None, timeout_s)
        return word in self.text

    def stop(self, *, wait_s: float = _GRACE_S + 3.0) -> None:
        """Interrupt the job like Ctrl-C and kill it if necessary. Wait up to `wait_s` seconds."""
        if self.code is None and self._pid == os.getpid():
            if not self._asked_to_stop:
                self._asked_to_stop = True
                self._notify_listeners()
                threading.Thread(target=self._end, daemon=True).start()
            self.wait(wait_s)

    def kill(self) -> None:
        """Kill the job immediately."""
        if self._pid == os.getpid():
            send_signal(self._process, signal.SIGKILL)

    def _end(self) -> None:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGKILL):
            send_signal(self._process, number)
            if self.wait(_GRACE_S) is not None:
                return

    def __repr__(self) -> str:
        ending = "" if self.code is None else f", exit code {self.code}"
        return f"[{self.number}] {self.state}{ending}: {self.title}"


class Jobs:
    """All jobs of one kernel. They end with it."""

    def __init__(self) -> None:
        self._jobs: dict[int, Job] = {}
        # A client that is killed leaves its container running, as a closed terminal would.
        atexit.register(self.stop_all, wait_s=1.0, kill=True)

    def start(
        self, title: str, script: str, selection: Selection, *, stdin: bytes | None = None
    ) -> Job:
        """Start a shell command line as a background job."""
        number = len(self._jobs) + 1
        job = self._jobs[number] = Job(number, title, script, stdin, selection)
        return job

    def __iter__(self) -> Iterator[Job]:
        return iter(self._jobs.values())

    def get(self, number: str) -> Job:
        """Return the job with this number. Raises NotFound."""
        job = self._jobs.get(int(number)) if number.isdecimal() else None
        if job is None:
            raise NotFound(f"no job {number}", hint="%lab jobs lists them")
        return job

    def stop_all(self, *, wait_s: float = 5.0, kill: bool = False) -> None:
        """Stop all running jobs. With `kill`, kill those still running after `wait_s` seconds."""
        running = [job for job in self if job.code is None]
        for job in running:
            job.stop(wait_s=0.0)
        deadline = time.monotonic() + wait_s
        for job in running:
            if job.wait(max(0.0, deadline - time.monotonic())) is None and kill:
                job.kill()

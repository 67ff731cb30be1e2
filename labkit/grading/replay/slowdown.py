"""How much a busy machine slows a replay down, from the scheduler's statistics."""

from __future__ import annotations

from pathlib import Path

_PROC = Path("/proc")
_MIN_SAMPLE_NS = 50_000_000


class SlowdownMeter:
    """A meter of one process, which should be the daemon of the replay's lab.

    The grader's own process would not do. The scheduler gives a whole cgroup or session the share
    of one process, so a lab can starve while the grader, outside it, gets all that it asks for.
    """

    def __init__(self, pid: int) -> None:
        self._path = _PROC / str(pid) / "schedstat"
        self._running_ns, self._waiting_ns = self._read()

    def factor(self) -> float:
        """Return how many times longer its work has taken than with a free processor."""
        running_ns, waiting_ns = self._read()
        sample_ns = max(running_ns - self._running_ns, _MIN_SAMPLE_NS)
        return 1 + max(waiting_ns - self._waiting_ns, 0) / sample_ns

    def _read(self) -> tuple[int, int]:
        """Return the main thread's time on a processor, and in the run queue."""
        try:
            running_ns, waiting_ns, _ = map(int, self._path.read_text().split())
        except (OSError, ValueError):  # it has exited, or the kernel lacks CONFIG_SCHED_INFO
            return 0, 0
        return running_ns, waiting_ns

"""Restart policies: whether an exited container is restarted, and after what back-off.

As in Docker's restart manager, the first delay is 100 ms and doubles each time, up to a minute. A
run of ten seconds or more counts as a success and resets the delay.
"""

from __future__ import annotations

from dataclasses import dataclass

from labkit.host.engine.model.container import State
from labkit.host.engine.model.host_config import RestartPolicy

_BACKOFF_INITIAL_MS = 100
_BACKOFF_MAX_MS = 60_000
_BACKOFF_RESET_NS = 10_000_000_000


@dataclass(frozen=True, slots=True)
class RestartDecision:
    """The decision whether to restart a container, and after how many milliseconds."""

    restart: bool
    wait_ms: int = 0


def after_exit(policy: RestartPolicy, state: State, *, code: int, ran_ns: int) -> RestartDecision:
    """Decide whether to restart a process that exited with `code` after running for `ran_ns`."""
    if state.manually_stopped:
        return RestartDecision(False)
    if policy.name in ("always", "unless-stopped"):
        restart = True
    elif policy.name == "on-failure":
        limit = policy.maximum_retry_count
        restart = code != 0 and (limit == 0 or state.restart_count < limit)
    else:
        restart = False
    if not restart:
        return RestartDecision(False)
    previous = 0 if ran_ns >= _BACKOFF_RESET_NS else state.backoff_ms
    return RestartDecision(True, min(2 * previous or _BACKOFF_INITIAL_MS, _BACKOFF_MAX_MS))


def should_start_with_engine(policy: RestartPolicy, state: State) -> bool:
    """Return whether a stopped container should be started when the engine starts.

    `always` starts even a manually stopped container; `unless-stopped` does not. A container that
    has never run is not started.
    """
    if not state.started_at_ns:
        return False
    if policy.name == "always":
        return True
    if policy.name == "unless-stopped":
        return not state.manually_stopped
    if policy.name == "on-failure":
        limit = policy.maximum_retry_count
        return (
            not state.manually_stopped
            and state.exit_code != 0
            and (limit == 0 or state.restart_count < limit)
        )
    return False

"""Why a container ended, from the engine's events: a stop's timeout, a signal or its memory."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from labkit.base.dockerapi.container_states import SHARED_OOM
from labkit.base.types import Json
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Subject

KILLED = 137
_JUST_NOW_S = 5.0
_SIGKILL = 9
# Linux's numbers, which the client's own system may not share.
_SIGNALS = {1: "SIGHUP", 2: "SIGINT", 3: "SIGQUIT", 9: "SIGKILL", 13: "SIGPIPE", 15: "SIGTERM"}
_FAULTS = {
    4: "SIGILL, an instruction that this CPU lacks",
    6: "SIGABRT, with which a program aborts itself",
    7: "SIGBUS, an invalid memory access",
    8: "SIGFPE, an arithmetic error",
    11: "SIGSEGV, an invalid memory access",
}


def describe_code(code: int) -> str:
    """Return an exit code, with the signal that it stands for."""
    signal = (_SIGNALS | _FAULTS).get(code - 128)
    return f"code {code} ({signal})" if signal else f"code {code}"


def is_kill_or_crash(code: int) -> bool:
    """Return whether an exit code stands for a signal that leaves no message."""
    return code == KILLED or code - 128 in _FAULTS


@dataclass
class Ending:
    """What the engine recorded about one run of a container."""

    name: str
    code: int = 0
    at_s: float = 0.0
    signals: list[tuple[int, float]] = field(default_factory=list)
    """The signals that the engine was asked to send, with their times."""
    was_stopped: bool = False
    was_out_of_memory: bool = False
    is_shared_oom: bool = False
    """True if the memory that ran out was not that of its own limit."""

    @property
    def subject(self) -> Subject:
        return Subject("container", self.name)

    def stop_timeout(self) -> str | None:
        """Explain a stop that had to kill the container."""
        if not self.was_stopped or self.code != KILLED or len(self.signals) < 2:
            return None
        (first, asked_s), (last, killed_s) = self.signals[-2:]
        waited_s = round(killed_s - asked_s)
        if last != _SIGKILL or not waited_s:
            return None
        return (
            f"{self.name} did not exit on {_SIGNALS.get(first, f'signal {first}')}, so the stop’s "
            f"timeout killed it after {waited_s} s (code 137). PID 1 gets only the signals that it "
            "handles: handle it, with no shell in between, or use `--init` (`init: true`)"
        )

    def requested_signal(self) -> str | None:
        """Explain an exit by a signal that a client asked for."""
        if self.code - 128 not in dict(self.signals):
            return None
        verb, request = ("stopped", "a stop") if self.was_stopped else ("killed", "a kill")
        return (
            f"{self.name} was {verb} with {describe_code(self.code)}, because the engine was asked "
            f"for {request}"
        )

    def out_of_memory(self) -> str | None:
        if not self.was_out_of_memory or not self.code or self.requested_signal():
            return None
        if self.is_shared_oom:
            return (
                f"the lab or the machine ran out of memory, and the kernel killed {self.name} "
                "(OOMKilled), which had reached no limit of its own: `%docker stats --no-stream` "
                "shows what else takes memory"
            )
        return f"{self.name} exceeded its memory limit, and was killed (OOMKilled): raise the limit"


def endings(events: Sequence[Json]) -> list[Ending]:
    """Return the last finished run of each container that the events concern."""
    runs: dict[str, Ending] = {}
    finished = {}
    for event in events:
        identifier, attributes = event["Actor"]["ID"], event["Actor"]["Attributes"]
        action, at_s = event["Action"], event["timeNano"] / 1e9
        if action == "start" or identifier not in runs:
            runs[identifier] = Ending(attributes["name"])
        run = runs[identifier]
        run.was_stopped |= action == "stop"
        run.was_out_of_memory |= action == "oom"
        run.is_shared_oom |= action == "oom" and SHARED_OOM in attributes
        if action == "kill":
            run.signals.append((int(attributes["signal"]), at_s))
        elif action == "die":
            run.code, run.at_s = int(attributes["exitCode"]), at_s
            finished[identifier] = run
    return list(finished.values())


def ending_of(container: Json, engine: EngineEvidence) -> Ending:
    """Return the ending of an exited container. Its state outlasts the engine's events."""
    name, state = container["Name"].lstrip("/"), container["State"]
    recorded = endings(engine.lifecycle_events(container=[container["Id"]]))
    ending = recorded[0] if recorded else Ending(name)
    ending.name, ending.code = name, state["ExitCode"]
    ending.was_out_of_memory = bool(state.get("OOMKilled"))
    ending.is_shared_oom |= container.get("HostConfig", {}).get("Memory") == 0
    return ending


def just_ended(engine: EngineEvidence, code: int, filters: dict[str, list[str]]) -> list[Ending]:
    """Return the matching containers' runs that have just ended with a code, the latest first."""
    recorded = sorted(endings(engine.lifecycle_events(**filters)), key=lambda run: -run.at_s)
    return [run for run in recorded if run.code == code and time.time() - run.at_s < _JUST_NOW_S]

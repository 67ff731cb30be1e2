"""Which parts of two answers must be equal, and the differences that are deliberate."""

from __future__ import annotations

import json
import re
from itertools import groupby
from pathlib import Path
from typing import Any

from tests.support.differential import recording
from tests.support.differential.recording import Answers

RECORDED = Path(__file__).with_name("recorded.json")
_INTENDED = {
    r"^liveness-wrong-port: (Warning BackOff|rows .*'0/1 CrashLoopBackOff 1', '1/1 Running 2')": (
        "a kill by a probe backs off like a crash, so that a drill shows its loop within seconds"
    ),
    r"^claim-without-fs-group: 2 |fs-group: 2 .*'/v 0:2000 2777\\n/v/new 1000:2000 644'": (
        "any user may write to a new provisioned volume, and stored manifests rely on that"
    ),
    r"^(config-files|secret-mode-\S+): .*'/v 0:0 1?777(.*)', '/v 0:0 755\2'"
    r"|^secret-mode-with-group: 2 .*'/v 0:0 755.*token 0:2000 440'": (
        "the directories of a read-only volume stay root's, because the kubelet writes in them"
    ),
    r"^default-privileges: 3 ": "Pods share the user's kernel, so they get a seccomp filter",
    r"^pre-stop-fails: Warning FailedPreStopHook|^liveness-unknown-port-name: .*probe errored": (
        "the lab's event names the cause"
    ),
    r"^service-lacks-port: 3 .*refused": "a Service's address is local to each node, which refuses",
    r"^public-tiny-memory-limit: ": "the engine names its minimum; runc is killed in the sandbox",
    r"^public-empty-dir-limit: (5|rows) .*Evicted": (
        "an evicted Pod is Failed, also if its container exits with 0"
    ),
}
"""Why a case may differ, by a pattern for `CASE: ASPECT (REAL, LAB)`."""

_REWRITES = (
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "UID"),
    (r"\b10(\.\d+){3}", "IP"),
    (r"kube-\d", "NODE"),
    (r" from NS namespace", ""),  # only in a newer kubectl
    # Kubernetes has reworded these since 1.34.
    (r"^(Normal (Created|Started)) .*", r"\1"),
    (r"^(Warning FailedScheduling .*?\.) .*", r"\1"),
    # Each runtime and registry wraps a cause in its own words.
    (r"(Error|unknown state): .*(exec: \".*?\": ).*(not found|denied|no such file).*", r"\1: \2\3"),
    (r"Error: .*error mounting .*( to rootfs at \S+).*( not a directory).*", r"Error:\1\2"),
    (r"Internal error occurred: (unable to upgrade)", r"\1"),
    (r"^(# Written by labkit[^\n]*|Terminated)\n", ""),
    (r"(Failed to pull image \S+) .*", r"\1"),
)
_STARTING = re.compile(r"\d/\d (Pending|ContainerCreating|PodInitializing|Init:0/1) 0")


def _text(text: str) -> str:
    for pattern, replacement in _REWRITES:
        text = re.sub(pattern, replacement, text, flags=re.DOTALL)
    return text.strip()


def _rows(rows: list[str]) -> list[str]:
    """Return the distinct rows in order. A first start's steps count only if it gets no further."""
    lasting = [row for row in rows[:-1] if not _STARTING.fullmatch(row)]
    if any(
        "ImagePull" in row for row in rows
    ):  # its two statuses alternate for as long as it fails
        return list(dict.fromkeys(lasting + rows[-1:]))
    return [row for row, _ in groupby(lasting + rows[-1:])]


def aspects(answer: dict[str, Any]) -> dict[str, Any]:
    """Return an answer without what chance decides. Each distinct event is an aspect."""
    result = {
        key: _text(value) if isinstance(value, str) else value for key, value in answer.items()
    }
    result["rows"] = _rows(answer["rows"])
    events = result.pop("events")
    is_scheduled = any(event.startswith("Normal Scheduled") for event in events)
    for event in events:
        type_, reason, message = event.split(" ", 2)
        # A Pod can be quicker than its claim, and a mount quicker than the kubelet's cache.
        is_race = (is_scheduled and reason == "FailedScheduling") or "failed to sync" in message
        if not is_race:
            result[_text(f"{type_} {reason} {json.loads(message)}")] = True
    return result


def differences(expected: Answers, actual: Answers) -> Answers:
    """Return the aspects that differ in each case that ran, as (real, lab)."""
    return recording.differences(
        {name: aspects(expected[name]) for name in actual},
        {name: aspects(answer) for name, answer in actual.items()},
    )


def unexplained(different: Answers) -> list[str]:
    """Return a line for each difference that is not deliberate."""
    lines = []
    for name, pairs in different.items():
        lines += [f"{name}: {aspect} {pair}" for aspect, pair in pairs.items()]
    return [line for line in lines if not any(re.search(pattern, line) for pattern in _INTENDED)]

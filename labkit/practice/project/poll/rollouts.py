"""The poll's own requirements on a rollout."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Any

from labkit.base.polling import wait_until
from labkit.lessons.checks.availability import REQUESTS
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.expectations import expect_output
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import values_of
from labkit.practice.project.requirement import requirement
from labkit.practice.project.rollout_checks import expect_held_back
from labkit.practice.project.trial import START_S, Trial

_DRAIN_S = 3
_DELETIONS_WITHOUT_HOOK = 3
_TRAFFIC = """rm -f /tmp/stop /tmp/done
(sent=0; until [ -e /tmp/stop ] && [ $sent -ge {minimum} ]; do
    sent=$((sent + 1)); second=$(date +%s)
    if timeout 10 wget -qO /dev/null {url}; then echo $second answered
    else echo $second failed; sent={minimum}; fi; sleep 0.05
done > /tmp/requests; touch /tmp/done) < /dev/null > /dev/null 2>&1 &"""


@requirement("A Pod of web keeps answering for a few seconds after its deletion")
def drains(trial: KubeTrial) -> Verdict | bool:
    # Without a hook, either the application waits or a busy machine was late with SIGTERM.
    # Only the first happens every time.
    has_hook = any(values_of(trial.workloads["web"], "preStop"))
    for _ in range(1 if has_hook else _DELETIONS_WITHOUT_HOOK):
        verdict = expect_drained(_requests_during_deletion(trial))
        if not verdict:
            return verdict
    return True


def _requests_during_deletion(trial: KubeTrial) -> list[tuple[int, str]]:
    """Delete a Pod of web, and return each request's second of the shutdown and its result."""
    trial.wait_for_rollout("web")
    pod = trial.pods("web")[0]

    def answers() -> Verdict:
        return expect_output(trial.visit(f"timeout 3 wget -qO- {_url(trial, pod)}/"))

    eventually(answers, START_S)
    with record_requests(trial, f"{_url(trial, pod)}/") as requests:
        trial.kubectl(f"delete pod {pod['metadata']['name']} --wait=false")
        if not wait_until(lambda: bool(_stop_times(trial, pod)), START_S, every_s=0.3):
            raise CannotJudge("the kubelet did not begin to stop the Pod", hint="check again")
        stopped_at = min(_stop_times(trial, pod))
        time.sleep(_DRAIN_S + 1.5)
    return [(second - stopped_at, result) for second, result in requests]


def _stop_times(trial: KubeTrial, pod: dict[str, Any]) -> list[int]:
    """Return when the kubelet began to stop a Pod's containers, which a busy machine delays."""
    return [
        int(datetime.fromisoformat(event["lastTimestamp"]).timestamp())
        for event in trial.world.objects("events", trial.namespace)
        if event.get("message", "").startswith("Stopping container")
        and event["involvedObject"].get("uid") == pod["metadata"]["uid"]
    ]


def expect_drained(requests: list[tuple[int, str]]) -> Verdict:
    """Judge requests by the second of the Pod's shutdown in which each was sent.

    Only a late request that is answered proves a hook. The time until one fails does not: it
    may have waited for its timeout.
    """
    early = [result for second, result in requests if second < _DRAIN_S]
    late = [result for second, result in requests if second >= _DRAIN_S]
    has_hook = "answered" in late
    if not has_hook and "failed" not in early and (_DRAIN_S, "failed") not in requests:
        raise CannotJudge("the machine was too busy to send requests in time", hint="check again")
    failed = [second for second, result in requests if result == "failed"]
    return expect(
        has_hook and "failed" not in early,
        expected=f"answers for more than {_DRAIN_S} s",
        found=f"{len(failed)} of {len(requests)} requests failed, the first after "
        f"{max(0, min(failed, default=0))} s",
        hint="Nodes learn late that a Pod is going. A preStop hook that sleeps for 5 seconds, "
        "within the grace period, covers that.",
    )


@contextmanager
def record_requests(trial: Trial, url: str) -> Iterator[list[tuple[int, str]]]:
    """Request `url` during the block, and until enough were sent or one has failed.

    Unlike `measure`, it can address one Pod, also after that has left its Service.
    The list then has the Unix time at which each was sent, and `answered` or `failed`.
    """
    requests: list[tuple[int, str]] = []
    trial.visit(_TRAFFIC.format(url=url, minimum=REQUESTS))
    try:
        yield requests
    finally:
        # The dots keep the connection from timing out while a slow page gets its requests.
        script = "touch /tmp/stop; until [ -e /tmp/done ]; do echo . >&2; sleep 0.1; done"
        for line in trial.visit(f"{script}; cat /tmp/requests").stdout.splitlines():
            second, result = line.split()
            requests.append((int(second), result))


@requirement("A release that cannot reach Redis gets no requests")
def holds_back_release_without_redis(trial: KubeTrial) -> Verdict:
    hint = "A readiness probe must request /healthz: an open port proves too little."
    if "/healthz" in str(list(values_of(trial.workloads["web"], "readinessProbe"))):
        hint = "The application's /healthz must fail unless it reaches the Redis in REDIS_HOST."

    def is_started(pod: dict[str, Any]) -> bool:
        health = trial.fetch(f"{_url(trial, pod)}/healthz")
        has_crashed = any(values_of(pod["status"], "restartCount"))
        return not health.exit_code or "server returned" in health.stderr or has_crashed

    return expect_held_back(trial, "set env deployment/web REDIS_HOST=127.0.0.1", is_started, hint)


def _url(trial: KubeTrial, pod: dict[str, Any]) -> str:
    return f"http://{pod['status'].get('podIP')}:{trial.app.port}"

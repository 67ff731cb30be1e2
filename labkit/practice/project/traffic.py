"""Steady requests to a trial's application while it is changed, and the verdict on them."""

from __future__ import annotations

import json
import shlex
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace

from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client.diagnosis.load_results import title_of
from labkit.client.diagnosis.lost_writes import explanation_of, heading_of, write_losses
from labkit.client.targets.running_load import RunningLoad
from labkit.lessons.checks.availability import REQUESTS, expect_no_failures
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load.options import LoadBody
from labkit.load.results import LoadSummary
from labkit.practice.project.runner import TIMED_OUT, Unmet, tail
from labkit.practice.project.trial import REQUEST_S, Trial
from labkit.practice.project.writes import require_no_rate_limit, scenario_of

_PAUSE_S, _LOAD_S, _DISTURB_S = 0.05, 600.0, 780.0


@contextmanager
def measure(trial: Trial, service: str, namespace: str = "default") -> Iterator[JsonDict]:
    """Run `labkit load` on a service during the block, and until enough requests were sent.

    The dictionary then has its result. About one request is in flight at a time, so that a
    server with one thread does not fail for the load itself.
    """
    with recording():
        trial.page()
        started = time.monotonic()
        trial.request()
    rate = 1 / (time.monotonic() - started + _PAUSE_S)
    body = LoadBody(service=service, namespace=namespace, rate=rate, timeout=REQUEST_S)
    body |= trial.app.load_options()
    body["rate"] = min(rate, trial.app.requests.get("rate", rate))
    if scenario := scenario_of(trial):
        body["scenario"] = body["scenario"].copy()
        del body["scenario"]["read"]
        body["environment"] = dict(scenario.environment)
    result: JsonDict = {}
    with closing(trial.lab_client()) as lab:
        identifier = lab.json("POST", "/v1/loads", {**body, "seconds": _LOAD_S})["id"]
        load = RunningLoad(lab, identifier, print)

        def has_enough() -> bool:
            so_far = lab.json("GET", load.path)
            is_decided = so_far["failed"] or so_far["answered"] >= REQUESTS
            return bool(is_decided or not so_far["running"])

        try:
            load.wait_for_requests()
            yield result
            wait_until(has_enough, _LOAD_S, every_s=0.2)
        finally:
            trial.loads.append(lab.json("POST", f"{load.path}/stop"))
            result.update(trial.loads[-1])


def expect_no_loss(load: JsonDict, hint: str) -> Verdict:
    """Judge the result of `measure`. A failure names its cause, if the record shows one."""
    causes = [cause["cause"] for cause in load["causes"]]
    for reason in load.get("failures", ()):
        require_no_rate_limit(reason)
    if load["problem"] or set(causes) == {"machine"}:
        reason = load["problem"] or "requests timed out while the machine was overloaded"
        raise CannotJudge(reason, hint="check again")
    verdict = expect_no_failures(load["answered"], load["failed"], hint=hint)
    sentences = [cause["sentence"] for cause in load["causes"] if cause["cause"] != "unknown"]
    return replace(verdict, found="\n".join([verdict.found, *sentences]))


def disturb(trial: Trial, arguments: Sequence[str]) -> LoadSummary:
    """Return the result of `labkit load ARGUMENTS`."""
    line = shlex.join(["load", *arguments])
    with recording():
        result = trial.attempt(f"{line} --json", timeout_s=_DISTURB_S)
    record_command(f"labkit {line}", result.exit_code, "")
    if result.exit_code == TIMED_OUT:
        raise CannotJudge("the disturbances took too long", hint="check again on a quieter machine")
    if not result.stdout:
        require_no_rate_limit(" ".join(tail(result.stderr, 3).split()))
        raise Unmet(tail(result.stderr, 3), "an application that works before it is disturbed")
    trial.loads.append(json.loads(result.stdout))
    return trial.loads[-1]


def _why_inconclusive(load: LoadSummary) -> tuple[str, str]:
    """Return the reason, and what to try. Checking again helps only if the machine was at fault."""
    if "writes" in load and load["writes"]["unread"] and load["writes"]["problem"]:
        return load["writes"]["problem"], load["writes"]["hint"] or "check again"
    if untested := load.get("untested"):
        return untested["reason"], untested["hint"]
    for reason in load.get("failures", ()):
        require_no_rate_limit(reason)
    problems = [result["problem"] for result in load["disturbances"] if result["problem"]]
    return next(iter(problems), "the machine was overloaded"), "check again"


def expect_passed(load: LoadSummary) -> Verdict:
    """Judge the result of `disturb`. A failure has the causes, and their remedies as its hint."""
    # An overloaded machine also delays probes and endpoints, so it can cause any other failure of
    # a request. It cannot lose a write.
    causes = {cause["cause"] for result in load["disturbances"] for cause in result["causes"]}
    has_lost_writes = "writes" in load and load["writes"]["verdict"] == "failed"
    if load["verdict"] == "inconclusive" or ("machine" in causes and not has_lost_writes):
        reason, hint = _why_inconclusive(load)
        raise CannotJudge(f"the run was inconclusive: {reason}", hint=hint)
    lines, remedies = [], []
    for loss in write_losses(load):
        lines.append(heading_of(loss, load))
        remedies.append(explanation_of(loss))
    for result in (item for item in load["disturbances"] if item["verdict"] == "failed"):
        title = title_of(result, load)
        lines += [f"{title}: {result['problem']}"] if result["problem"] else []
        for cause in (cause for cause in result["causes"] if not cause["unavoidable"]):
            lines.append(f"{title}: {cause['failed']} requests failed. {cause['sentence']}")
            remedies.append(cause["remedy"])
    return expect(
        load["verdict"] == "passed",
        expected="no lost write, and no request that fails avoidably",
        found="\n".join(lines),
        hint=next(iter(remedies), ""),
    )

"""Which steps a failure keeps from running, and what a plan covers."""

from dataclasses import replace
from itertools import count
from unittest.mock import Mock

import pytest

from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load import pressure
from labkit.load.application import parse_application, read_application
from labkit.practice.project import service_checks
from labkit.practice.project.assessment import examination
from labkit.practice.project.assessment.examination import examine
from labkit.practice.project.assessment.plan import Step, plan_of, steps_of
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.files import catch_up
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.milestones import MILESTONES
from labkit.practice.project.requirement import NotApplicable
from labkit.practice.project.runner import Unmet


@pytest.fixture
def outcomes(tmp_path, monkeypatch):
    """Judge the poll's manifests, with these errors in place of what a lab would show."""
    catch_up(tmp_path, 7)
    (tmp_path / "compose.yaml").unlink()
    in_form = Step.requirement

    def judge(*, answers=True, **errors):
        def requirement(step, application):
            run = Mock(side_effect=errors.get(step.general.name), return_value=True)
            real = in_form(step, application)
            return replace(real, in_lab=real.in_lab and run)

        monkeypatch.setattr(Step, "requirement", requirement)
        monkeypatch.setattr(KubeTrial, "page", Mock(side_effect=None if answers else Unmet()))
        lab = plan_of(tmp_path, read_application(tmp_path), "no Git").labs[1]
        return {result.name: result for result in examine(lab)}

    return judge


def test_without_a_build_the_files_can_refute_a_requirement_but_not_pass_it(outcomes):
    results = outcomes(builds=Unmet("no base image"))
    passed = [name for name, result in results.items() if result.outcome == "passed"]
    assert passed == ["has_manifests"]
    assert "The Dockerfile builds" in results["is_replicated"].reason
    assert results["keeps_data"].outcome == "failed"
    assert [place.file for place in results["keeps_data"].places] == ["k8s/redis.yaml"]


@pytest.mark.parametrize("error", [Unmet("nothing is stored"), CannotJudge("a rate limit")])
def test_without_writes_only_what_needs_them_is_left_out(outcomes, error):
    results = outcomes(reads_back=error)
    assert results["is_unprivileged"].outcome == "passed"
    assert {results[name].outcome for name in ("survives", "outlasts_hang")} == {"untested"}


def test_what_does_not_apply_is_untested_and_hinders_nothing(outcomes):
    results = outcomes(reads_back=NotApplicable("it takes no writes"))
    assert (results["reads_back"].outcome, results["survives"].outcome) == ("untested", "passed")


@pytest.mark.parametrize(("waited_s", "outcome"), [(0, "failed"), (1000, "undecided")])
def test_a_late_start_fails_only_on_a_quiet_machine(outcomes, monkeypatch, waited_s, outcome):
    counter = count(0, waited_s)
    monkeypatch.setattr(pressure, "_waited_s", lambda *_: next(counter))
    monkeypatch.setattr(examination, "START_S", 0)
    assert outcomes(service_answers=Unmet("no answer"))["service_answers"].outcome == outcome


def test_no_later_test_is_blamed_for_an_application_that_stays_down(outcomes):
    results = outcomes(all_run=Unmet("password=hunter22"), answers=False)
    assert results["all_run"].observations[0].observed == "password=***"
    assert "has not recovered" in results["rolls_out"].reason


@pytest.mark.parametrize(
    ("health", "status", "answers"), [("", 401, True), ("", 503, False), ("/up", 401, False)]
)
def test_a_refusal_is_an_answer_only_without_a_health_path(tmp_path, health, status, answers):
    table = {"image": "shop", "service": "api", "port": 80, "health": "/"}
    trial = ComposeTrial(tmp_path, replace(parse_application(table, tmp_path), health=health))
    response = ExecResult(1, "", f"wget: server returned error: HTTP/1.1 {status} No")
    assert trial.is_answer(response) == answers


def test_the_plan_has_every_goal_of_the_milestones(tmp_path, monkeypatch):
    catch_up(tmp_path, 14)
    monkeypatch.setattr(ComposeTrial, "runs_service", True)
    monkeypatch.setattr(KubeTrial, "stated_objects", lambda _: [{"kind": "HTTPRoute"}])
    plan = plan_of(tmp_path, read_application(tmp_path), "")
    planned = {step.general.name for lab in plan.labs for step in steps_of(lab)}
    goals = {goal.name for item in MILESTONES if item.number != 13 for goal in item.goals}
    # A Compose file need not build the image, and a chart is deployed in place of manifests.
    assert goals - planned == {service_checks.has_compose_file.name, "has_manifests"}
    assert {result.name for result in plan.omissions} == {"manifests", "hook", "nodes"}

"""The report, and what the command gives a pipeline."""

import json
import re
from dataclasses import asdict

import pytest

from labkit import cli
from labkit.practice.project.assessment.plan import BUILD, steps_of
from labkit.practice.project.assessment.report import html_of
from labkit.practice.project.assessment.results import Result
from labkit.practice.project.files import catch_up

from .samples import BROKEN, assessment, result


def test_the_worst_comes_first_with_its_place_and_chapter():
    html = html_of(BROKEN)
    assert "Not ready: it loses data" in html
    assert (
        html.index("The writes survive") < html.index("Chapter 09") < html.index("It is not root")
    )
    assert 'data-line="12"' in html


def test_a_browser_gets_no_link_to_a_notebook_which_it_would_show_as_json():
    assert re.findall(r'([\w-]+)="[^"]*/09-compose.ipynb"', html_of(BROKEN)) == ["data-href"]


def test_only_what_has_passed_is_ticked():
    ticked = re.findall(r"✔</span><span>([^<]*)", html_of(BROKEN))
    assert ticked == ["It builds"]


def test_an_applications_markup_stays_text_and_nothing_is_fetched():
    html = html_of(BROKEN)
    assert not re.search(r"<script|<b>bold|<img src=x", html)
    assert set(re.findall(r'src="(\w+):', html)) == {"data"}


def test_a_result_leaves_the_sandbox_whole():
    for item in BROKEN.results:
        assert Result.from_json(json.loads(json.dumps(asdict(item)))) == item


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    catch_up(tmp_path / "project", 1)
    return ["project", "check", "--dir", str(tmp_path / "project")]


@pytest.mark.parametrize(
    ("outcomes", "status", "verdict"),
    [
        (["passed", "untested"], 0, "passed"),
        (["passed", "undecided", "failed"], 1, "failed"),
        (["passed", "undecided"], 3, "undecided"),
        (["untested"], 3, "undecided"),
    ],
)
def test_a_pipeline_gets_a_status_json_and_the_report(
    project, tmp_path, monkeypatch, capsys, outcomes, status, verdict
):
    results = [result(outcome, f"It is {outcome}") for outcome in outcomes]

    def assess(_learner, _directory, on_result, _notify, _over):
        for item in results:
            on_result(item)
        return assessment(*results)

    monkeypatch.setattr("labkit.practice.project.assessment.labs.assess", assess)
    assert cli.main([*project, "--json", "--report", str(tmp_path / "r.html")]) == status
    output = capsys.readouterr()
    printed = json.loads(output.out)
    assert (printed["verdict"], printed["results"][0]["outcome"]) == (
        verdict,
        outcomes[-1],
    )
    assert f"It is {outcomes[0]}" in output.err
    assert f"It is {outcomes[0]}" in (tmp_path / "r.html").read_text()


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--report", "/no/such/r.html"], "invalid output path"),
        (["--over", "v1"], "has no commit v1"),
        (["1", "--json"], "leave out the number"),
    ],
)
def test_a_wrong_flag_is_refused_before_anything_runs(project, capsys, words, message):
    assert cli.main([*project, *words]) not in (0, 3)
    assert message in capsys.readouterr().err


def test_a_lab_that_did_not_get_to_the_build_takes_no_pass_away(project, monkeypatch, capsys):
    def results(_learner, _folder, plan, *_):
        yield from (step.result(plan.application, "passed") for step in steps_of(plan.labs[0]))
        yield BUILD.result(plan.application, "untested", "the manifests are invalid")

    monkeypatch.setattr("labkit.practice.project.assessment.labs._results", results)
    cli.main([*project, "--json"])
    printed = json.loads(capsys.readouterr().out)["results"]
    assert [item["outcome"] for item in printed if item["name"] == "builds"] == ["passed"]


def test_without_a_disposable_lab_nothing_passes(project, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("LABKIT_KERNEL", "own")
    monkeypatch.setenv("LABKIT_LINUX", str(tmp_path / "missing"))
    assert cli.main([*project, "--json"]) == 3
    counts = json.loads(capsys.readouterr().out)["counts"]
    assert (counts["passed"], counts["failed"]) == (0, 0)

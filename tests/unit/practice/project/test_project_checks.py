"""What the checks of milestones decide without a lab."""

from __future__ import annotations

import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit import cli
from labkit.base.errors import InvalidParameter
from labkit.client.selection import Selection
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.progress.projects import milestones_done, milestones_exempt
from labkit.practice.project import service_checks
from labkit.practice.project.builds import base_images, build_steps, download_failure
from labkit.practice.project.check import check_files, check_project
from labkit.practice.project.files import catch_up
from labkit.practice.project.milestones import MILESTONES
from labkit.practice.project.poll import rollouts
from labkit.practice.project.poll.rollouts import expect_drained
from labkit.practice.project.requirement import NotApplicable
from labkit.practice.project.traffic import expect_passed
from labkit.practice.project.writes import expect_survival
from tests.lab.practice.project.own_projects import SOUND, WEAK
from tests.lab.practice.project.project_answers import RIGHT, WRONG
from tests.lab.practice.project.test_project import write_answer


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("HOME", "LABKIT_HOME", "LABKIT_RUN"):
        monkeypatch.setenv(name, str(tmp_path / name))
    catch_up(tmp_path / "project", 7)
    return tmp_path / "project"


@pytest.mark.parametrize(
    ("text", "images"),
    [
        ("\ufefffrom python:3.12-slim\r\n", {"python:3.12-slim"}),
        ("ARG V=22\nFROM node:$V AS a\nFROM scratch\nCOPY --from=a / /", {"node:22"}),
        ("FROM unused AS a\nFROM alpine\nCOPY --from=nginx /a /", {"alpine", "nginx"}),
        ("FROM Python:slim", set()),
        ("%%docker build\nFROM python", set()),
    ],
)
def test_the_base_images_are_those_of_the_build(project: Path, text: str, images: set[str]) -> None:
    (project / "Dockerfile").write_bytes(text.encode())
    assert base_images(project / "Dockerfile") == images


def step(instruction: str, *lines: str) -> str:
    return "".join(f"#5 {line}\n" for line in (f"[build 2/3] {instruction}", *lines))


@pytest.mark.parametrize(
    ("output", "installs"),
    [
        (step('RUN ["npm", "ci"]', "CACHED"), True),
        (step("RUN ./setup.sh", "1.0 added 3 packages"), True),
        (step("RUN npm run build", "DONE"), False),
        (step("RUN pip install .", "Processing /a", "Successfully installed a-1", "DONE"), False),
        (
            step("RUN pip install .", "Processing /a", "Successfully installed a-1 b-2", "DONE"),
            True,
        ),
    ],
)
def test_a_step_that_installs_dependencies_is_recognised(output: str, installs: bool) -> None:
    assert [step.installs_dependencies for step in build_steps(output)] == [installs]


def test_only_a_failed_download_excuses_a_build() -> None:
    assert "E404" in download_failure(step("RUN npm ci", "0.9 npm error code E404"))
    assert download_failure(step("RUN npm ci"), is_stopped=True)
    assert not download_failure(step("RUN python app.py"), is_stopped=True)
    assert not download_failure(step("RUN pip install -r r", "Could not open requirements file"))


@pytest.mark.parametrize(("after", "is_met"), [(1, True), (0, False)])
def test_the_votes_are_compared_after_redis_was_replaced(after: int, is_met: bool) -> None:
    trial = Mock(**{"page.side_effect": [f'{{"tea": {count}}}' for count in (0, 1, after)]})
    trial.app.scenario, trial.app.requirements = None, "poll"
    assert bool(expect_survival(trial, trial.replace, "")) == is_met
    assert [call[0] for call in trial.method_calls] == [
        "page",
        "request",
        "page",
        "replace",
        "page",
    ]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("metadata:\n  name: web", "metadata: web"),
        ("containers:", "containers: 3\n      other:"),
        ("image: poll:1", "image: [poll]"),
        ("kind: Service", "kind: [Service]"),
        ("kind: Service", "kind: List\nitems: [1]"),
    ],
)
def test_a_malformed_manifest_is_unmet(project: Path, old: str, new: str) -> None:
    path = project / "k8s/web.yaml"
    path.write_text(path.read_text().replace(old, new))
    assert check_files(MILESTONES[6], project).unmet == ["The manifests describe web and redis"]


def needs_no_program(case) -> bool:
    """Return whether the files of a case are read without Compose, Helm and Kustomize."""
    return case.milestone in (1, 2, 3, 7, 8, 9, 10, 11) and case.name != "kustomization"


@pytest.mark.parametrize("answer", list(filter(needs_no_program, (*RIGHT, *WRONG))))
def test_the_files_alone_refute_only_what_a_run_refutes(tmp_path: Path, answer) -> None:
    write_answer(answer, tmp_path)
    for title in check_files(MILESTONES[answer.milestone - 1], tmp_path).unmet:
        assert any(part in title for part in answer.unmet)


@pytest.mark.parametrize(
    "work", [work for work in (*SOUND, *WEAK) if work.milestone == 10 and work.name != "guestbook"]
)
def test_a_store_without_storage_is_refused_before_anything_runs(tmp_path: Path, work) -> None:
    work.write(tmp_path)
    findings = check_files(MILESTONES[9], tmp_path)
    assert len(findings.unmet) == work.shows.endswith("has none")


@pytest.mark.parametrize(
    ("number", "lines", "reason"),
    [
        (3, 'store = "db"', "api keeps its data in db"),
        (8, 'store = "/data"', "only one replica"),
        (12, 'store = "db"', "Kustomize"),
    ],
)
def test_a_milestone_that_does_not_apply_says_so(project, capsys, number, lines, reason) -> None:
    (project / "k8s/kustomization.yaml").touch()
    (project / "labkit.toml").write_text(
        f'image = "shop"\nservice = "api"\nport = 80\nhealth = "/"\n{lines}\n'
        'write = "PUT /{{id}}"\nread = "/{{id}}"'
    )
    assert cli.main(["project", "check", str(number), "--dir", str(project)]) == 0
    output = " ".join(capsys.readouterr().out.split())
    assert "does not apply" in output
    assert reason in output
    assert (milestones_done(project), milestones_exempt(project)) == (set(), {number})


def test_a_wrong_description_is_unmet_with_an_example(project: Path) -> None:
    (project / "labkit.toml").write_text('image = "shop"')
    [problem] = check_files(MILESTONES[0], project).problems.values()
    assert "`service` is missing" in problem
    assert 'service = "api"' in problem


def test_a_project_that_is_too_large_is_refused(project: Path) -> None:
    os.truncate(project / "app.py", 1 << 30)
    with pytest.raises(InvalidParameter, match="more than 500 MiB"):
        check_project(Selection.from_environment(), MILESTONES[0], project, print)


def test_a_machine_without_a_disposable_lab_blames_nobody(
    project: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("LABKIT_KERNEL", "own")
    monkeypatch.setenv("LABKIT_LINUX", str(project / "missing"))
    assert cli.main(["project", "check", "1", "--dir", str(project)]) == 3
    assert "labkit doctor" in " ".join(capsys.readouterr().out.split())
    assert not milestones_done(project)


def test_an_overloaded_machine_is_not_held_against_the_application():
    causes = [{"cause": "machine"}, {"cause": "unready"}]
    load = {"verdict": "failed", "disturbances": [{"causes": causes, "problem": ""}]}
    with pytest.raises(CannotJudge, match="overloaded"):
        expect_passed(load)


def test_only_a_late_answer_proves_that_a_pod_drains():
    assert expect_drained([(0, "answered"), (4, "answered"), (5, "failed")])
    assert not expect_drained([(-9, "answered"), (0, "answered"), (0, "failed"), (10, "failed")])
    assert not expect_drained([(1, "failed"), (4, "answered")])
    with pytest.raises(CannotJudge, match="too busy"):
        expect_drained([(0, "answered"), (8, "failed")])


@pytest.mark.parametrize(
    ("lifecycle", "seconds_answered", "is_met"),
    [
        ({"preStop": {"sleep": {"seconds": 5}}}, [5], True),
        ({}, [5, 5, 5], True),
        ({}, [4, 1], False),
    ],
    ids=["hook", "the application waits", "one late signal"],
)
def test_without_a_hook_several_pods_must_drain(monkeypatch, lifecycle, seconds_answered, is_met):
    deletions = Mock(side_effect=[[(s - 1, "answered"), (s, "failed")] for s in seconds_answered])
    monkeypatch.setattr(rollouts, "_requests_during_deletion", deletions)
    trial = Mock(workloads={"web": {"containers": [{"lifecycle": lifecycle}]}})
    assert bool(rollouts.drains.in_lab(trial)) == is_met
    assert deletions.call_count == len(seconds_answered)


@pytest.mark.parametrize("config", [{}, {"Healthcheck": {"Test": ["NONE"]}}])
def test_a_missing_or_disabled_health_check_has_a_remedy(config):
    trial = Mock(words={"health": "/ready"})
    trial.running.return_value = [Mock(details={"Config": config})]
    verdict = service_checks.tests_service.in_lab(trial)
    assert (verdict.passed, verdict.found) == (False, "it has none")
    assert verdict.hint.startswith("Add one. Request /ready, and exit with an error")


def test_the_reason_for_not_testing_a_store_does_not_begin_with_a_name():
    """The report capitalizes a reason, which would turn the service `web` into `Web`."""
    with pytest.raises(NotApplicable, match=r"^no other service stores the data of web$"):
        service_checks.stores_of(Mock(app=Mock(service="web", stores=())))

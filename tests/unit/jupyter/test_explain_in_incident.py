"""During an exercise's incident, Explain first says where to look, and counts as a hint."""

from dataclasses import replace

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import Report, Section, Subject
from labkit.client.ownership.history import open_exercise
from labkit.client.selection import Selection
from labkit.commands.surface import BufferSurface
from labkit.grading.handin.hint_counts import EXPLAIN, hint_counts
from labkit.jupyter import explain_command
from labkit.records.labs.incident_records import IncidentRecord, save_incident

INCIDENT = IncidentRecord("volumes", 1, "07-volumes", "/", ["bakery123"], "Read the logs.")


@pytest.fixture
def ask(tmp_path, short_tmp, monkeypatch):
    """A function that explains a lab with these broken containers, and returns text and titles."""
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(explain_command, "current_namespace", lambda _: "default")
    save_incident(INCIDENT, LabPaths.from_environment())

    def explain(*names):
        sections = [
            Section(
                name,
                [
                    Subject("container", name).fault(
                        DockerKind.FAILED, "it has crashed", "docker ps"
                    )
                ],
            )
            for name in names
        ]
        monkeypatch.setattr(explain_command, "_answer", lambda *_: Report("the lab", sections))
        surface = BufferSurface()
        report = explain_command.explain([], surface, "%explain", Selection.from_environment())
        return surface.stdout, report and [section.title for section in report.sections]

    return explain


def test_the_diagnosis_comes_only_when_asked_for_again(ask):
    text, titles = ask("bakery123-api", "mine")
    assert "Read the logs." in text
    assert titles == ["mine"]
    assert ask("bakery123-api", "mine")[1] == ["bakery123-api", "mine"]
    assert hint_counts(LabPaths.from_environment(), "07-volumes") == {EXPLAIN: 2}


def test_a_fault_that_no_container_shows_gets_no_bare_all_clear(ask):
    text, titles = ask()
    assert ("Read the logs." in text, titles) == (True, None)
    assert "Check judges the incident" in ask()[0]


def test_a_repaired_incident_is_explained_like_anything_else(ask):
    assert Selection.from_environment().help.is_practised("bakery123-api")
    save_incident(replace(INCIDENT, is_solved=True), LabPaths.from_environment())
    assert not Selection.from_environment().help.is_practised("bakery123-api")
    assert ask("bakery123-api") == ("", ["bakery123-api"])
    assert hint_counts(LabPaths.from_environment(), "07-volumes") == {}


def test_a_diagnosis_of_any_other_object_counts_too(ask, tmp_path, monkeypatch):
    save_incident(
        replace(INCIDENT, is_built=True, parent=str(tmp_path)), LabPaths.from_environment()
    )
    finding = Subject("node", "kube-1").fault(DockerKind.NODE_UNAVAILABLE, "it is cordoned", "")
    report = Report("a node", [Section("kube-1", [finding])])
    monkeypatch.setattr(explain_command, "_answer", lambda *_: report)
    selection = Selection.from_environment()
    assert (
        explain_command.explain(["node/kube-1"], BufferSurface(), "%explain", selection) is report
    )
    assert hint_counts(selection.paths, "07-volumes") == {EXPLAIN: 1}


def test_the_count_goes_to_the_exercises_copy_from_any_directory(ask, tmp_path):
    exercise = tmp_path / "copy/exercises/07-volumes"
    exercise.mkdir(parents=True)
    (tmp_path / "copy/.labkit-course.json").write_text("{}")
    LabPaths.from_environment().prepare()
    open_exercise("07-volumes", exercise, paths=LabPaths.from_environment())
    ask("bakery123-api")
    assert hint_counts(LabPaths.from_environment(), "07-volumes", exercise) == {EXPLAIN: 1}

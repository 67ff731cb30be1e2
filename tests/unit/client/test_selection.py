"""A selection is read from variables once, changed as a value, and turned back into variables."""

import json
import os
from dataclasses import replace

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client import Client, LabClient, inherited
from labkit.client.actor import Actor
from labkit.client.selection import Selection

FOREIGN = {
    "DOCKER_HOST": "tcp://engine.test:2376",
    "DOCKER_TLS_VERIFY": "1",
    "KUBECONFIG": "/home/ann/work.yaml",
    "HELM_KUBETOKEN": "hunter2",
}


@pytest.fixture
def shell(lab_paths, tmp_path):
    """Return the variables of a shell whose user works with another engine and cluster."""
    lab = {"LABKIT_HOME": str(lab_paths.home), "LABKIT_RUN": str(lab_paths.run)}
    return {**lab, **FOREIGN, "DOCKER_CONFIG": str(tmp_path), "EDITOR": "vi"}


@pytest.fixture
def lesson(shell):
    return inherited.for_lesson(Selection.from_environment(shell), needs_lab=True)[0]


def add_node(paths, name):
    (paths.run / "nodes" / name).mkdir(parents=True)
    return f"unix://{paths.run}/nodes/{name}/docker.sock"


def test_an_unchanged_selection_changes_no_variable(shell):
    assert Selection.from_environment(shell).environment(shell) == shell


def test_a_lesson_names_its_lab_to_other_programs(shell, lesson, lab_paths):
    variables = lesson.environment(shell)
    assert variables["DOCKER_HOST"] == f"unix://{lab_paths.docker_socket}"
    assert variables["KUBECONFIG"] == str(lab_paths.kubeconfig)
    assert not variables.keys() & {"DOCKER_TLS_VERIFY", "HELM_KUBETOKEN"}
    assert (lesson.endpoint(), lesson.kubeconfig) == (None, "")


def test_a_child_reads_the_selection_of_its_parent(shell, lesson):
    acting = replace(lesson.acting_for("chapter:05", "s1"), chapter="05", cell_run="history:x/1")
    moved = acting.in_lab(lesson.paths.lesson("chapter-05"))
    chosen = moved.with_variables({"DOCKER_HOST": "ssh://other.test", "KUBECONFIG": "/other"})
    for selection in (lesson, acting, moved, chosen, chosen.outside_lesson()):
        for base in (shell, chosen.environment(shell)):
            assert Selection.from_environment(selection.environment(base)) == selection


def test_leaving_a_lesson_restores_the_shell_but_keeps_a_later_choice(shell, lesson):
    assert lesson.outside_lesson().environment(lesson.environment(shell)) == shell
    variables = lesson.environment(shell) | {"KUBECONFIG": "/later"}
    left = Selection.from_environment(variables).outside_lesson()
    assert left.environment(variables) == shell | {"KUBECONFIG": "/later"}


def test_other_programs_follow_a_lessons_context(shell, lesson, lab_paths):
    address = add_node(lab_paths, "node-1")
    on_node = lesson.with_variables({"DOCKER_CONTEXT": "node-1"})
    assert on_node.environment(shell)["DOCKER_HOST"] == address


def test_another_lab_keeps_only_the_targets_outside_the_first(shell, lab_paths):
    selection, other = Selection.from_environment(shell), lab_paths.lesson("chapter-05")
    assert selection.in_lab(other) == replace(selection, paths=other)
    inside = {
        "DOCKER_HOST": add_node(lab_paths, "node-1"),
        "DOCKER_CONTEXT": "node-1",
        "KUBECONFIG": str(lab_paths.kubeconfig),
    }
    moved = selection.with_variables(inside).in_lab(other)
    assert (moved.engine.host, moved.engine.context, moved.kubeconfig) == ("", "", "")


def test_an_isolated_selection_inherits_nothing(shell, lesson, short_tmp, monkeypatch):
    (short_tmp / ".docker").mkdir()
    (short_tmp / ".docker" / "config.json").write_text(json.dumps({"currentContext": "work"}))
    monkeypatch.setenv("HOME", str(short_tmp))
    paths = LabPaths(short_tmp / "home-2", short_tmp / "run-2")
    for base in (shell, lesson.acting_for("chapter:05").environment(shell)):
        variables = Selection.isolated(paths).environment(base)
        assert not any(word in str(variables) for word in ("engine.test", "work.yaml", "hunter2"))
        child = Selection.from_environment(variables)
        assert child.outside_lesson() == Selection.isolated(paths)
        assert (child.endpoint(), variables["EDITOR"]) == (None, "vi")


@pytest.mark.parametrize(
    ("variables", "actor"),
    [
        ({}, None),
        ({"LABKIT_CHAPTER": "05"}, Actor("chapter:05")),
        ({"LABKIT_CHAPTER": "05", "LABKIT_OWNER": ""}, None),
        ({"LABKIT_CHAPTER": "05", "LABKIT_OWNER": "exercise:07/a"}, Actor("exercise:07", "a")),
    ],
)
def test_the_owner_takes_precedence_over_the_open_chapter(variables, actor):
    assert Selection.from_environment(variables).actor == actor


def test_a_client_stays_in_its_lab_when_the_process_moves(lab_paths, monkeypatch):
    selection = Selection(lab_paths)
    for name, value in (FOREIGN | {"LABKIT_RUN": "/elsewhere", "LABKIT_CHAPTER": "05"}).items():
        monkeypatch.setenv(name, value)
    engine = Client.selected(selection)
    assert (engine.is_local_lab, engine.lab_node, engine.selection.actor) == (True, "default", None)
    assert LabClient(selection).address == f"unix://{lab_paths.lab_socket}"


def test_no_transition_changes_the_process_or_shows_a_token(shell):
    before, selection = dict(os.environ), Selection.from_environment(shell)
    lesson, settings = inherited.for_lesson(selection, needs_lab=True)
    lesson.in_lab(lesson.paths.separate).outside_lesson().environment()
    assert settings == "DOCKER_HOST, DOCKER_TLS_VERIFY, KUBECONFIG, HELM_KUBETOKEN"
    assert os.environ == before
    assert "hunter2" not in f"{selection}{lesson}"

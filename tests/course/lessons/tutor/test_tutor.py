"""The tutor in a real kernel, on a small chapter that uses each of its mechanisms."""

import json

import pytest

from labkit.lessons.outline.lesson import learners_form
from labkit.records.course.markup import BLANK, source_of
from tests.course.conftest import clients
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.clean_home]


def code(cell_id, source, *tags, **labkit):
    metadata = {"tags": list(tags), "labkit": labkit}
    return {"cell_type": "code", "id": cell_id, "source": source, "metadata": metadata}


def explanation(text):
    metadata = {"tags": ["explanation"]}
    return {"cell_type": "markdown", "id": text[:8], "source": text, "metadata": metadata}


CHECKS = """
from labkit.checks import Chapter, Wait, expect_equal, expect_in, expect_output

chapter = Chapter()
chapter.step("list").outcome(lambda world: "yes" if "<data>\\ndone" in world.output else None)
chapter.step("ghost", waits=[Wait("a page", "false", until="x", container="ghost").after_cell()])
step = chapter.step(
    "task",
    hint="See `docker volume --help`.",
    mistakes={"volumes": "The command is `volume`."},
    undo=["touch undone"],
)

@step.check(title="the volume `notes` exists")
def exists(world):
    return expect_in("notes", world.run("docker volume ls -q").stdout.split(), hint="Name it.")

@step.check(title="it is the only new one", hint="Count them.")
def is_alone(world):
    if "bug" in world.typed:
        misspelt()
    return expect_equal(len(world.volumes()), 2)

for name in ("sum", "sum2", "decide"):
    @chapter.step(name, hint="Add.").check(title="the answer has the intended effect", hint="Add.")
    def is_four(world):
        return world.variables.get("total") == 4

late = Wait("the file", "cat flag", until="^{word}$", timeout_s=0.5).before_line("print")
chapter.step("late", waits=[late])
chapter.step("early", waits=[Wait("the file", "cat flag", until="x", timeout_s=0.5)])
"""
SUM = {"text": "2 + 2"}
CHAPTER = {
    "cells": [
        code("p1", 'import labkit\nlabkit.part("99.1")'),
        code("data", "%docker volume create data\n%env DOCKER_CONFIG=config", "keep"),
        code("ask", "%%ask\nIs there a volume?\n- yes\n- no", expected="yes"),
        code("list", "%docker volume inspect --format '<{{.Name}}>' data\n!echo done >&2"),
        explanation("A volume outlives its containers."),
        code("why", "%%why\nWhy is it there?\n- [x] We made it\n  See above.\n- Docker did\n  No."),
        code("sum", "total = 2 + 2", gap=SUM),
        code("task", "# Task 99.1\n%docker volume create notes"),
        explanation("Volumes have names."),
        code("p2", 'import labkit\nlabkit.part("99.2")'),
        code("ask2", "%%ask\nDoes it run?\n- yes\n- no"),
        code("needy", "print('it ran')", needs=["program:no-such-program"]),
        code("outcome2", "%%outcome\n'yes'", expected="yes"),
        explanation("It always runs."),
        code("late", "word = 'x'\nprint('waited')"),
        code("early", "print('waited')  # for a file"),
        code("ask3", "%%ask\nWhich colour?\n- red\n- blue"),
        code("colour", "!cat colour"),
        code("outcome3", "%%outcome\noutput.strip()", expected="red"),
        explanation("It is red."),
        code("sum2", "total = 2 + 2  # again", gap=SUM),
        code("show", "print(f'<{total}>')"),
        code("ghost", "%docker run -d --name ghost busybox sh -c 'echo no $((6 * 7)); exit 3'"),
        code("advised", "#| exit 1: volum\n%docker volum ls"),
        {"cell_type": "markdown", "id": "head", "metadata": {}, "source": "### Diagnose: no list"},
        code("symptom", "#| exit 1: volum\n%docker volum ls"),
        code("guess", "%%ask\nWhat is wrong?\n- the name\n- the engine"),
        code("decide", "total = 2 + 2  # decides", gap=SUM),
        code("repair", "%docker volume ls"),
    ]
}
LEARNERS = {cell["id"]: source_of(cell) for cell in learners_form(CHAPTER)["cells"]}


class Notebook(Kernel):
    def cell(self, cell_id, answer=BLANK):
        return self.insist(LEARNERS[cell_id].replace(BLANK, answer), cell_id)

    def insist(self, source, cell_id, **options):
        """Run a cell, and run it again if it is held back because cells above were skipped."""
        shown = self.run(source, cell_id, **options)
        return self.run(source, cell_id, **options) if "as it is, run" in shown.text else shown

    def cells(self, *cell_ids):
        return [self.cell(cell_id) for cell_id in cell_ids][-1]


@pytest.fixture
def notebook(lab, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_LABS", "off")  # one lab for all tests
    notebook = Notebook(tmp_path)
    notebook.run("from labkit.lessons.tutor import chapter_checks, verdicts")
    (tmp_path / "notebooks").mkdir()
    (tmp_path / "notebooks/99-test.ipynb").write_text(json.dumps(CHAPTER))
    (tmp_path / "notebooks/99-test.checks.py").write_text(CHECKS)
    notebook.run(f"%env LABKIT_COURSE={tmp_path}")
    yield notebook
    notebook.run("%lab leave 99")
    notebook.close()


def volumes(lab):
    with clients(lab) as (docker, _):
        return {volume["Name"] for volume in docker.json("GET", "/volumes")["Volumes"] or ()}


def test_a_task_is_judged_by_status_and_requirements(notebook, lab):
    notebook.cells("p1", "data")
    shown = notebook.cell("task", "%docker volume create typo\n%docker volumes")
    assert "Not yet: `docker volumes` exited with status" in shown.text
    assert "The command is <code>volume</code>." in shown.html
    assert "try next" not in shown.text
    assert volumes(lab) == {"data", "typo"}

    shown = notebook.cell("task", "%docker volume create other")
    assert [line.strip() for line in shown.text.partition("Not yet.\n")[2].splitlines()[:8]] == [
        "Hint: Name it.",
        "✗ the volume `notes` exists: not met",
        "expected: notes",
        "observed: data, other",
        "$ docker volume ls -q",
        "data",
        "other",
        "· it is the only new one",
    ]
    assert "Hint for task 99.1: See `docker volume --help`" in notebook.run("%hint", "own").text
    assert "Show a solution" in notebook.run("%hint", "own").text

    shown = notebook.cell("task", "pass")
    assert "Show a solution:\n# Task 99.1\n%docker volume create notes" in shown.text
    assert (shown.payloads, volumes(lab)) == ([], {"data"})
    assert "Volumes have names." not in shown.text

    for answer in ("%%host\ntrue\n", "docker volume create notes", "!docker volume create notes"):
        shown = notebook.cell("task", answer)
        assert not shown.errors
        assert ("✓ Correct." in shown.text) == ("notes" in answer)
    assert "Not yet" in notebook.cell("task", "pass").text  # the earlier volume does not count


def test_the_hints_of_the_unmet_check_come_before_the_solution(notebook):
    notebook.cells("p1", "data")
    notebook.cell("task", "%docker volume create notes\n%docker volume create other")
    texts = [notebook.run("%hint", "own").text for _ in range(3)]
    assert ["Count them." in text for text in texts] == [False, True, True]
    assert ["Show a solution" in text for text in texts] == [False, False, True]


def test_a_wrong_attempt_is_undone_only_when_its_cell_runs_again(notebook, lab, tmp_path):
    notebook.cells("p1", "data")
    notebook.cell("task", "%docker volume create other")
    assert (volumes(lab), (tmp_path / "undone").exists()) == ({"data", "other"}, False)
    assert "Correct." in notebook.cell("task", "%docker volume create notes").text
    assert (volumes(lab), (tmp_path / "undone").exists()) == ({"data", "notes"}, True)


def test_attempts_are_counted_until_the_task_is_solved(notebook, tmp_path):
    notebook.run(f"%env LABKIT_ANSWERS={tmp_path}/answers.json")
    notebook.cells("p1", "data")
    for name in ("other", "notes", "other"):
        notebook.cell("task", f"%docker volume create {name}")
    counts = json.loads((tmp_path / "answers.json").read_text())["attempts:99"]["task"]
    assert (counts["the volume `notes` exists"], counts["it is the only new one"]) == (1, 0)


def test_a_bug_in_a_check_is_not_the_learners_mistake(notebook):
    notebook.cells("p1", "data")
    for _ in range(3):
        shown = notebook.cell("task", "%docker volume create --label bug notes")
    assert "name 'misspelt' is not defined (99-test.checks.py, line" in shown.text
    assert "could not be judged" in shown.text
    for verdict in ("Not yet", "Correct.", "Show a solution", "Volumes have names."):
        assert verdict not in shown.text


def test_a_wait_for_a_container_that_has_exited_ends_with_its_log(notebook):
    shown = notebook.cells("p2", "ghost")
    assert "The log of ghost:\n  no 42\n" in shown.text
    assert "the container `ghost` exited with status 3" in shown.text


def test_an_outcome_cell_of_an_earlier_release_adds_nothing(notebook):
    for cell in CHAPTER["cells"][:4]:
        notebook.run(cell["source"], frontend=False)
    assert notebook.run("%%outcome\n'yes' if output else None", frontend=False).text == ""


def test_a_cell_below_a_wrong_answer_runs(notebook):
    notebook.cell("p2")
    notebook.cell("sum2", "2 + 3")
    shown = notebook.cell("show")
    assert "<5>" in shown.text
    notebook.cell("sum2", "1 + 3")
    assert "<4>" in notebook.cell("show").text


def test_a_task_without_d_is_explained_and_can_be_corrected(notebook):
    notebook.cells("p1", "data")
    notebook.run("%docker pull -q busybox", "own")
    line = "%docker run --name held busybox sleep 1d"
    shown = notebook.insist(LEARNERS["task"].replace(BLANK, line), "task", interrupt_after_s=8)
    assert "holds the cell until it exits: add `-d`" in shown.text
    assert "Run it again" not in shown.text
    answer = line.replace("run", "run -d") + "\n%docker volume create notes"
    assert "Correct." in notebook.cell("task", answer).text


def test_a_cell_that_was_interrupted_shows_no_verdict(notebook):
    notebook.cells("p1", "data")
    notebook.run(
        "def interrupted(*_):\n    raise KeyboardInterrupt\nverdicts.complete_step = interrupted",
        "own",
    )
    shown = notebook.cell("list")
    assert "was not checked: it was interrupted" in shown.text
    assert "Result" not in shown.text


def test_a_changed_cell_offers_the_explanation_as_that_of_the_original(notebook):
    notebook.cells("p1", "data")
    shown = notebook.run("%docker volume ls", "list")
    label, _, offered = shown.text.partition("</summary>")
    assert label.endswith("the explanation of the original cell")
    assert "A volume outlives its containers." in offered
    assert "Result:" not in shown.text


def test_a_symptom_to_diagnose_gets_no_advice(notebook):
    shown = notebook.cells("p2", "symptom")
    assert "unknown command" in shown.text
    assert "try next" not in shown.text
    assert "try next" in notebook.cell("advised").text


def test_a_diagnosis_after_its_repair_says_that_the_fault_may_be_gone(notebook):
    notebook.cells("p2", "symptom")
    assert "may have repaired" not in notebook.cell("decide", "5").text
    notebook.cell("repair")
    assert "may have repaired" in notebook.cell("decide", "5").text


def test_a_why_question_gets_its_choices_from_the_chapter(notebook):
    notebook.run("%load_ext labkit")
    assert "run the part's first cell" in notebook.cell("why").text
    shown = notebook.cells("p1", "data", "list", "why")
    assert "( ) We made it" in shown.text
    assert "See above" not in shown.text
    assert "<summary>We made it</summary><p>✓ Right. See above.</p>" in shown.html


def test_a_cell_that_the_learner_added_gets_no_verdict(notebook, lab):
    notebook.cells("p1", "data")
    assert notebook.run("total = 2 + 3", "own").text == ""
    assert "is your own" in notebook.run("# Task 99.1\n%docker volume create mine", "copy").text
    assert "Result" not in notebook.run(LEARNERS["list"], "pasted").text
    shown = notebook.run("print('<data>\\ndone')", "list")
    assert "differs from the chapter's" in shown.text
    assert "Result" not in shown.text
    notebook.run("%lab again", "own")
    assert volumes(lab) == {"mine"}
    notebook.run("%docker volume rm mine", "own")


def test_without_cell_ids_a_cell_is_recognized_by_its_exact_text(notebook):
    def run(source, number):
        return notebook.run(source, f"vscode-notebook-cell:/99.ipynb#W{number}sZmlsZQ%3D%3D").text

    run(LEARNERS["p1"], 0)
    run(LEARNERS["data"], 1)
    assert "Result: yes" in run(LEARNERS["list"], 3)
    assert "Not yet" in run("total = 5", 4)
    assert run("total = 6", 20) == ""
    assert "Correct." in run("total = 3\ntotal += 1", 4)


def test_in_vs_code_a_cell_is_recognized_by_its_metadata(notebook):
    metadata = {cell["id"]: cell["metadata"] for cell in learners_form(CHAPTER)["cells"]}

    def run(source, number, cell_id=None):
        uri = f"vscode-notebook-cell:/99.ipynb#W{number}sZmlsZQ%3D%3D"
        return notebook.insist(source, uri, metadata=metadata.get(cell_id)).text

    run(LEARNERS["p1"], 0, "p1")
    assert run("total = 4", 20) == ""  # the learner's own cell
    assert "Not yet" in run("# a note\ntotal = 5", 4, "sum")
    assert run("other = 1", 21, "sum") == ""  # a copy, rewritten
    assert "Correct." in run("total = 4", 22, "sum")  # cut and pasted
    run(LEARNERS["p1"], 0, "p1")
    assert "Correct." in run("# a note\ntotal = 4", 22, "sum")
    assert notebook.run("total = 4", "copy-in-jupyterlab", metadata=metadata["sum"]).text == ""


def test_a_broken_experiment_has_no_verdict_and_the_part_repairs_it(notebook):
    shown = notebook.cells("p1", "ask", "list")
    assert "exited with status 1. Your prediction was not judged." in shown.text
    assert "Result" not in shown.text
    assert "outlives" not in shown.text
    shown = notebook.cells("p1", "data", "ask", "list")
    assert "Result: yes" in shown.text
    assert "A volume outlives its containers." in shown.text


@pytest.mark.parametrize("accident", ["", "%docker volume rm data"])
def test_a_part_is_restored_only_if_the_lab_has_changed(notebook, lab, accident):
    notebook.cells("p1", "data", "list")
    notebook.cell("sum", "4")
    notebook.cell("task", "%docker volume create notes")
    notebook.run(accident, "own")
    assert ("was restored" in notebook.cell("p2").text) == bool(accident)
    assert "data" in volumes(lab)
    assert "was restored" in notebook.run("%lab again", "own").text
    assert volumes(lab) == {"data"}
    notebook.cell("p1")
    notebook.run("%lab again", "own")
    assert notebook.run("import os; print('DOCKER_CONFIG' in os.environ)", "own").text == "False\n"


def test_a_reference_answer_that_fails_is_blamed_on_the_lab_state(notebook):
    notebook.cell("p1")
    shown = notebook.cell("task", "%docker volume create notes")
    assert "your answer is right, but the lab is not as the cell assumes." in shown.text
    assert "You skipped `%docker volume create data" in shown.text
    assert "✗ it is the only new one" in shown.text
    assert "Not yet" not in shown.text


def test_a_restore_that_fails_says_so(notebook):
    notebook.run("get_ipython().register_magic_function(lambda line: 1 / 0, 'line', 'env')")
    shown = notebook.cell("p2")
    [(_, lines)] = shown.errors
    assert lines.startswith("cannot restore the state of part 1")
    assert "was restored" not in shown.text


def test_unmet_needs_timeouts_and_unexpected_results_are_reported(notebook, tmp_path):
    notebook.cell("p2")
    need = "needs the program `no-such-program`, which is not on PATH.\n"
    assert notebook.cell("ask2").text == f"→ Skipped: this question {need}"
    assert notebook.cell("needy").text == f"→ Skipped: this cell {need}"
    for cell_id in ("late", "early"):
        shown = notebook.cell(cell_id)
        assert "did not go as planned: it waited 0.5 s for the file" in shown.text
        assert "waited\n" not in shown.text
        if cell_id == "late":  # once it has succeeded, the next cell is not held back
            (tmp_path / "flag").write_text("x\n")
            notebook.cell("late")
            (tmp_path / "flag").unlink()
    (tmp_path / "colour").write_text("blue")
    assert "was not judged" in notebook.cell("colour").text

    (tmp_path / "flag").write_text("x\n")
    notebook.run("%lab again", "own")
    assert notebook.cells("needy", "late").text == "waited\n"
    shown = notebook.cells("early", "colour")
    assert "Result: blue" in shown.text
    assert "It is red." not in shown.text


@pytest.mark.parametrize("setting", ["on", "off"])
def test_the_complete_chapter_runs_without_a_front_end(notebook, setting):
    notebook.run(f"%env LABKIT_LESSON_LABS={setting}")
    shown = {
        cell["id"]: notebook.run(cell["source"], frontend=False)
        for cell in CHAPTER["cells"][:13]
        if cell["cell_type"] == "code"
    }
    assert not any(cell.errors for cell in shown.values())
    assert "Result: yes" in shown["list"].text
    assert "was restored" not in shown["p2"].text
    assert shown["outcome2"].text == ""


def test_the_probe_of_kernel_features_leaves_no_link(lab):
    dump = {"method": "link", "words": ["dump"]}
    with clients(lab) as (_, client):
        before = [link["ifname"] for link in client.json("POST", "/v1/netlink", dump)["answer"]]
        features = client.json("GET", "/v1/netlink/features")
        after = [link["ifname"] for link in client.json("POST", "/v1/netlink", dump)["answer"]]
    assert set(features) <= {"ipsec", "ipvlan", "macvlan", "netem", "wireguard"}
    assert after == before

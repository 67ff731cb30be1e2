"""After a false start and a new start, Check and Hand in both give an incident's points.

Each case is the real exercise cut down to one incident, so that no other level is waited for.
"""

import itertools
import re
import tomllib
from contextlib import closing
from pathlib import Path

import nbformat
import pytest

from labkit.base.kubeapi.programs import installed_programs
from labkit.base.polling import wait_until
from labkit.instructor.authoring.exercise.new_edition import variants_table
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills import session
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.incident import drill_of, evidence_key, evidence_of
from labkit.practice.drills.incident_solution import repair_cells, script_cells
from labkit.records.course.incident_files import VARIANTS_TABLE
from tests.course.conftest import need_images
from tests.course.grading.handin.test_terminal_work import lesson_labs, own_lab  # noqa: F401  # fixtures
from tests.support.kustomize import need_kustomize_for
from tests.support.learners.terminal_student import TerminalStudent
from tests.tools import incidents

FALSE_STARTS = {}
for path in sorted(Path(__file__).with_name("false_starts").glob("*.toml")):
    FALSE_STARTS |= tomllib.loads(path.read_text())
ORIGINS = dict(zip(INCIDENTS, itertools.cycle(("panel", "cell", "terminal"))))
CHECKS = """
from labkit.checks import check
from labkit.practice.drills import incident

@check(title="repaired", points=3, cell="repair", wait_s=3)
def repaired(world):
    return incident.judge_repair(world, {name!r})

@check(title="evidence", points=1, cell="evidence")
def evidence(world):
    return incident.judge_evidence(world, {name!r})
"""


def cell(cell_id, source, *, is_answer=False):
    marks = {"grade_id": cell_id, "solution": is_answer, "locked": not is_answer, "grade": False}
    metadata = {"nbgrader": {**marks, "schema_version": 3}}
    if cell_id == "parameters":
        metadata["tags"] = [cell_id]
    return nbformat.v4.new_code_cell(source, id=cell_id, metadata=metadata)


def write_exercise(name, seed, parent):
    """Write an exercise with only this incident, and with its real exercise's images and limits."""
    [real] = [folder for folder in incidents.EXERCISES if name in incidents.incidents_of(folder)]
    folder = parent / f"only-{name}"
    folder.mkdir()
    settings = (real / "exercise.toml").read_text()
    settings = re.sub(r"(?ms)^(setup|files|editable|names) = \[.*?\]$", "", settings)
    table = variants_table({name: list(incidents.offer_of(name).names)})
    (folder / "exercise.toml").write_text(VARIANTS_TABLE.sub("", settings) + table)
    (folder / "checks.py").write_text(CHECKS.format(name=name))
    cells = [
        cell("parameters", f"seed = {seed}"),
        cell("setup", f"%load_ext labkit\n%lab begin {folder.name}\nfrom labkit import answer"),
        cell("incident", f"%lab drill incident {name} --seed {{seed}}"),
        cell("evidence", "# YOUR CODE HERE", is_answer=True),
        cell("repair", "# YOUR CODE HERE", is_answer=True),
        cell("check", "%check"),
    ]
    nbformat.write(nbformat.v4.new_notebook(cells=cells), folder / f"{folder.name}.ipynb")
    cells[3].source = (
        "from labkit.practice.drills.incident_solution import find_evidence, repair\n"
        f"answer({evidence_key(drill_of(name, seed))!r}, find_evidence({name!r}, seed))"
    )
    cells[4].source = f"repair({name!r}, seed)"
    nbformat.write(nbformat.v4.new_notebook(cells=cells), folder / "solution.ipynb")
    return folder


def run_below(student, above, sources):
    """Run code in new cells below the cell `above`, and return the ID of the last."""
    for source in sources:
        new = nbformat.v4.new_code_cell(source)
        index = [existing.id for existing in student.notebook.cells].index(above)
        student.notebook.cells.insert(index + 1, new)
        print(source, student.run(new.id).text[-600:], sep="\n")
        above = new.id
    return above


def test_every_incident_has_a_false_start():
    assert FALSE_STARTS.keys() == INCIDENTS.keys()
    for name, false_start in FALSE_STARTS.items():
        assert false_start["variant"] in INCIDENTS[name].variants


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", FALSE_STARTS)
def test_a_false_start_costs_nothing(name, own_lab, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    variant, script = FALSE_STARTS[name]["variant"], FALSE_STARTS[name]["script"]
    seed = next(n for n in itertools.count(1) if drill_of(name, n).names == (variant,))
    drill, origin = drill_of(name, seed), ORIGINS[name]
    need_kustomize_for(drill)
    if "upstream-kubernetes" in drill.needs and not installed_programs():
        pytest.skip("needs the upstream Kubernetes programs")
    source = write_exercise(name, seed, tmp_path)
    need_images(own_lab, source)
    folder = release_exercise(Exercise.load(source), tmp_path / "ada")
    again = f"drill incident {name} --again"
    with closing(TerminalStudent(folder / f"{folder.name}.ipynb", is_real=False)) as student:
        for cell_id in ("parameters", "setup", "incident"):
            student.run(cell_id)
        student.run("evidence", f"answer({evidence_key(drill)!r}, {evidence_of(drill).answer!r})")
        # A script that waits, or that names the files of this lab, can run only in cells.
        if origin == "terminal" and not re.search(r"labkit until|<files>|<kubeconfig>", script):
            student.type(drill.fill(session.from_outside(script)))
            last = "repair"
        else:
            last = run_below(student, "repair", script_cells(drill, script))
        # A deleted namespace or service takes a while to release what it held.
        wait_s = 30 * FALSE_STARTS[name]["is_lost"]
        is_offered = wait_until(lambda: again in student.run("check").text, wait_s, every_s=2)

        if origin == "terminal":
            shown = student.type(f"labkit {again}")
        elif origin == "panel":
            shown = student.kernel.run(f"%lab {again}", "labkit-panel").text
        else:
            run_below(student, last, [f"%lab {again}"])
            shown = str(student.notebook.cells[-2].outputs)
        assert "The incident has started again" in shown, shown
        # From a cell, the repair stands above both the false start and the restart.
        run_below(student, "evidence" if origin == "cell" else last, repair_cells(drill))
        assert wait_until(lambda: student.check()["score"] == 4, 90, every_s=2), student.check()
    receipt = student.hand_in()
    assert receipt["score"] == 4, receipt
    assert is_offered == FALSE_STARTS[name]["is_lost"]

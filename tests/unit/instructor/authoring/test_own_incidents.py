"""An instructor's incident without a lab: its mistakes, its release, and its editions."""

import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from labkit import cli
from labkit.instructor.authoring.exercise.incident_mistakes import incident_mistakes
from labkit.instructor.authoring.exercise.template import create_exercise
from labkit.instructor.authoring.exercise.validation import structural_mistakes
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.variants import find_offer
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.incident_files import read_variant_lists
from labkit.records.course.notebook_file import read_notebook

pytestmark = pytest.mark.long

SEEDS = range(10**9, 10**9 + 50)
THIRD = """\
VARIANTS = [
    Variant("third", report="Down.", breaks=gets_price, edit=("/price\\n", "/<ticket>\\n"),
        diagnose="docker compose config", evidence=Evidence("Which?", "<ticket>"),
        hint="Look.", cause="A wrong path."),
"""


@pytest.fixture(autouse=True)
def till(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    create_exercise(tmp_path / "till", incident="till")
    return tmp_path / "till"


@pytest.fixture
def labkit(capsys):
    def run(line, status=0):
        code = cli.main(line.split())
        shown = "".join(capsys.readouterr())
        assert bool(code) == bool(status), shown
        assert "Traceback" not in shown
        return " ".join(shown.split())

    return run


def edit(path, old, new):
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new, 1))


def selections(folder, notebook, name="till"):
    edition = Exercise.load(folder).for_notebook(notebook)
    offer = find_offer(name, edition.folder)
    return [(offer.selected(seed), offer.drill(seed).values["app"]) for seed in SEEDS]


@pytest.mark.parametrize(
    ("file", "old", "new", "message"),
    [
        ("incidents.py", "VARIANTS = [", "VARIANTS = [[", "incidents.py, line "),
        ("incidents.py", "hint=", "hnit=", "unexpected keyword argument 'hnit'"),
        ("incidents.py", "INCIDENTS =", "INCIDENT =", "declares no list of incidents"),
        ("incidents.py", 'Incident("till"', 'Incident("tills"', "there is no incident 'till'"),
        ("incidents.py", '"renamed-file"', '"renamed"', "lists the variant 'renamed-file'"),
        ("incidents.py", "random.randrange", "random.randrang", "line 34: AttributeError"),
        ("incidents.py", '"compose",', '"Compose",', "platform cannot be 'Compose'"),
        ("incidents.py", "draw=draw", 'draw=draw, needs="memory"', "needs cannot be 'memory'"),
        ("incidents.py", '@goal("That price', '# ("', "asks_stock is no goal"),
        ("incidents.py", '("stock:<port>",', '("<port>",', "does not occur exactly once"),
        ("incidents.py", ', "stock:<wrong_port>")', ",)", "edit must be pairs"),
        ("incidents.py", 'after="docker', 'after="sleep 5\\ndocker', "cannot run `sleep 5`"),
        ("incidents.py", 'repair="docker', '# "', "it needs a repair"),
        ("incidents.py", 'redeploy="docker', '# "', "students get no files"),
        ("incidents.py", "The night shift has", "<shift> has", "<shift> has no value"),
        ("incidents.py", 'Which?", "<ticket>"', 'Which?", "price"', "the same evidence"),
        ("incidents.py", "its tickets", "<ticket>", "gives the evidence away"),
        ("incidents.py", "cause=", 'shows="(", cause=', "no regular expression"),
        ("exercise.toml", "till = [", "tills = [", 'add till = ["wrong-port", "renamed-file"]'),
        ("exercise.toml", '"renamed-file"', '"wrong-port"', "listed twice"),
        ("exercise.toml", '"renamed-file"', "5", "the variants of till cannot be"),
    ],
)
def test_a_mistake_is_named_and_is_not_released(till, labkit, file, old, new, message):
    edit(till / file, old, new)
    assert message in "\n".join(incident_mistakes(Exercise.load(till)))
    assert "cannot release till" in labkit("exercise release till", status=1)
    assert "cannot show the variants" in labkit("exercise variants till", status=1)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_the_file_may_be_saved_on_windows(till, labkit, encoding):
    before = labkit("exercise variants till")
    path = till / "incidents.py"
    path.write_bytes(path.read_text().replace("\n", "\r\n").encode(encoding))
    assert labkit("exercise variants till") == before
    labkit("exercise release till")
    assert find_offer("till", Path("release/till")).drill(1).variant.name == "wrong-port"


def test_showing_the_variants_changes_nothing_and_students_cannot(till, labkit):
    def files():
        return {p: p.read_bytes() for p in till.parent.rglob("*.*") if "pyc" not in str(p)}

    before, shown = files(), labkit("exercise variants till")
    assert files() == before
    for name in ("wrong-port", "renamed-file"):
        offer = find_offer("till", till)
        drill = offer.drill(offer.seed_of(name))
        assert f"== {name} (with seed {offer.seed_of(name)})" in shown
        assert drill.variant.report in shown
        assert drill.variant.cause in shown
    assert "+ STOCK_URL: http://stock:" in shown
    assert "one of: wrong-port" in labkit("exercise variants till --start x", status=1)
    labkit("exercise release till")
    assert "in a student's copy" in labkit("exercise variants release/till", status=1)


def test_a_release_has_the_file_without_its_comments(till, labkit):
    assert "students also get" not in labkit("exercise release till")
    released = Path("release/till/incidents.py").read_text()
    assert "The night shift had renamed" in released
    assert "#" not in released
    notebook = Exercise.load(till).notebook
    assert selections(Path("release/till"), notebook) == selections(till, notebook)


@pytest.mark.parametrize(
    "new", ['"renamed-file", "wrong-port"', '"wrong-port"', '"wrong-port", "renamed-file", "third"']
)
def test_any_change_of_a_released_list_is_refused(till, labkit, new):
    labkit("exercise release till")
    edit(till / "incidents.py", "VARIANTS = [\n", THIRD)
    assert not list(incident_mistakes(Exercise.load(till)))
    edit(till / "exercise.toml", '"wrong-port",\n    "renamed-file"', new)
    assert "would change their faults" in labkit("exercise release till --out again", status=1)
    assert "would change their faults" in labkit("exercise edition till spring", status=1)


def test_each_edition_keeps_what_its_seeds_select(till, labkit):
    edit(till / "exercise.toml", "[limits]", "# mine\n[limits]")
    edit(till / "exercise.toml", '"wrong-port",', '"wrong-port",  # the easy one')
    edit(till / "incidents.py", "VARIANTS = [\n", THIRD)
    released = []
    for name, options in (
        ("spring", "--add third"),
        ("autumn", "--retire wrong-port,third"),
        ("winter", "--add wrong-port"),
    ):
        labkit(f"exercise release till --out {name}")
        notebook = read_notebook(Path(name, "till/till.ipynb"))
        released.append((name, notebook, selections(till, notebook)))
        labkit(f"exercise edition till {name} {options}")
    edit(till / "incidents.py", '"third"', '"renamed-later"')
    exercise = Exercise.load(till)
    assert read_variant_lists(till) == {"till": ("renamed-file", "wrong-port")}
    assert "# mine\n[limits]" in (till / "exercise.toml").read_text()
    assert (till / "exercise.toml").read_text().count("# the easy one") == 1
    assert not list(structural_mistakes(exercise))
    assert exercise.for_notebook(exercise.notebook) is exercise
    for name, notebook, before in released:
        assert exercise.for_notebook(notebook).edition == name
        assert selections(till, notebook) == before
    handouts = json.loads(Path("earlier-editions.json").read_text())["till"]
    assert [handout["edition"] for handout in handouts] == ["spring", "autumn", "winter"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("../up", "cannot be named"),
        ("spring --add fourth", "cannot add fourth"),
        ("spring --add wrong-port", "cannot add wrong-port"),
        ("spring --retire fourth", "cannot retire fourth"),
        ("spring --retire wrong-port --retire renamed-file", "cannot retire every variant"),
    ],
)
def test_a_refused_edition_changes_nothing(till, labkit, arguments, message):
    before = Exercise.load(till).digest
    assert message in labkit(f"exercise edition till {arguments}", status=1)
    assert Exercise.load(till).digest == before
    assert not Path("earlier-editions").exists()


def test_an_edition_is_never_overwritten(labkit):
    labkit("exercise edition till spring")
    assert "has an edition spring already" in labkit("exercise edition till spring", status=1)


def test_a_fifth_variant_of_ours_moves_no_earlier_seed_and_is_worked_through(labkit, monkeypatch):
    folder = shutil.copytree(builtin_course() / "exercises/07-volumes", Path("07-volumes"))
    notebook, incident = Exercise.load(folder).notebook, INCIDENTS["volumes"]
    before = selections(folder, notebook, "volumes")
    scene, first = incident.variants["volumes-owner"]
    monkeypatch.setitem(incident.variants, "fifth", (scene, replace(first, name="fifth")))
    labkit("exercise edition 07-volumes 2026 --add fifth")
    assert selections(folder, notebook, "volumes") == before
    now = selections(folder, Exercise.load(folder).notebook, "volumes")
    assert {record.name for record, _ in now} == set(incident.variants)
    assert "### fifth (seed " in (folder / "solution.ipynb").read_text()


def test_listing_the_variants_regrades_no_class():
    folder = shutil.copytree(builtin_course() / "exercises/07-volumes", Path("07-volumes"))
    with_list, settings = Exercise.load(folder).digest, folder / "exercise.toml"
    settings.write_text(settings.read_text().partition("\n[variants]")[0])
    assert Exercise.load(folder).digest == with_list


@pytest.mark.parametrize("name", INCIDENTS)
def test_each_of_ours_can_be_borrowed(labkit, name):
    labkit(f"exercise new mine --borrow {name}")
    exercise = Exercise.load(Path("mine"))
    solution = read_notebook(exercise.solution_path)
    assert not list(structural_mistakes(exercise))
    key = f"evidence {INCIDENTS[name].suffix}".strip()
    assert f'answer("{key}", ' in solution.by_grade_id("incident-evidence").source


def test_a_course_with_an_unknown_incident_is_refused(labkit, monkeypatch):
    Path("course").mkdir()
    monkeypatch.chdir("course")
    Path("course.toml").write_text('id = "c"\ntitle = "C"\n[[weeks]]\ntitle = "One"\n')
    labkit("course add exercise mine --borrow volumes")
    labkit("course check")
    edit(Path("exercises/mine/solution.ipynb"), "incident volumes", "incident volume")
    assert "there is no incident 'volume'" in labkit("course check", status=1)
    assert "no incident" in labkit("course add chapter 30-x --incident x", status=1)

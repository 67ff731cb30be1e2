"""When an update merges a learner's notebook, and when it keeps both versions."""

import json
import os

import nbformat
import pytest

import labkit
from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.lessons.copy import learner_copy
from labkit.lessons.copy.copy_seed import SEED_FILE
from labkit.lessons.copy.learner_copy import (
    CopyResult,
    choose_route,
    copy_course,
    given_cells,
    outdated_copy,
)
from labkit.lessons.progress.store import chosen_route, last_part, record_last_part
from labkit.lessons.tutor import earlier_version, part_start
from labkit.records.course import course_config
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.notebook_file import read_notebook
from labkit.records.course.seed_cell import DRAWN_SEEDS

pytestmark = pytest.mark.long

CHAPTER = "notebooks/01-small.ipynb"
EARLIER = "notebooks/01-small.earlier.ipynb"
EXERCISE = "exercises/01-small/01-small.ipynb"
BESIDE = "exercises/01-small/01-small.new.ipynb"
RENAMED = "notebooks/01-renamed.ipynb"
OUTPUT = {"output_type": "stream", "name": "stdout", "text": "1\n"}
SOURCES = {"title": "# 01 · Small", "part": 'labkit.part("01.1")', "a": "x = 1", "b": "y = x"}


def code(ident, source):
    tags = {"tags": ["parameters"]} if source.startswith("seed") else {}
    return {**nbformat.v4.new_code_cell(source, metadata=tags), "id": ident}


class Course:
    """A course of one chapter and one exercise, and a learner's copy of it."""

    def __init__(self, root):
        self.source, self.copy = root / "source", root / "copy"

    def release(self, **changes):
        cells = [code(ident, text) for ident, text in (SOURCES | changes).items() if text]
        cells[0] = {**nbformat.v4.new_markdown_cell(cells[0]["source"]), "id": "title"}
        for name in (CHAPTER, EXERCISE):
            (self.source / name).parent.mkdir(parents=True, exist_ok=True)
            (self.source / name).write_text(
                json.dumps({**nbformat.v4.new_notebook(), "cells": cells})
            )

    def configure(self, settings="", tables=""):
        week = '[[weeks]]\nchapters = ["01-small"]\nexercises = ["01-small"]'
        text = f'title = "Small"\nid = "small"\n{settings}\n{week}\n{tables}'
        (self.source / "course.toml").write_text(text)

    def update(self, **changes):
        self.release(**changes)
        return copy_course(self.copy)

    def cells(self, name=CHAPTER):
        cells = json.loads((self.copy / name).read_text())["cells"]
        return [{**cell, "source": "".join(cell["source"])} for cell in cells]

    def work(self, change, name=CHAPTER):
        document = json.loads((self.copy / name).read_text())
        change(document["cells"])
        (self.copy / name).write_text(json.dumps(document))


@pytest.fixture
def course(tmp_path, monkeypatch):
    course = Course(tmp_path)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setattr(learner_copy, "course_of", lambda _: course.source)
    course.release()
    (course.source / EXERCISE).with_name("checks.py").touch()
    course.update()
    return course


def lose_ids(cells):
    for cell in cells:
        del cell["id"]


def run_a(cells):
    cells[2].update(outputs=[OUTPUT], execution_count=1)


@pytest.mark.parametrize(
    ("work", "changes", "is_merged"),
    [
        (lambda cells: None, {"a": "z = 1", "b": "y = z"}, True),
        (run_a, {"title": "# 01 · Better"}, True),
        (run_a, {"b": "y = x + 1"}, True),
        (run_a, {"c": "z = y"}, True),
        (run_a, {"a": "z = 1"}, False),
        (run_a, {"a": ""}, False),
        (lambda cells: cells[3].update(source="y = 2 * x"), {"a": "z = 1"}, False),
        (lambda cells: cells.append(code("own", "print(x)")), {"a": "z = 1"}, False),
        (lambda cells: cells.pop(2), {"a": "z = 1"}, False),
        (lose_ids, {"b": "y = 2"}, False),
    ],
)
def test_an_exercise_is_merged_only_if_the_code_behind_the_work_is_unchanged(
    course, work, changes, is_merged
):
    course.work(work, EXERCISE)
    before = course.cells(EXERCISE)
    result = course.update(**changes)
    assert result.kept == ({} if is_merged else {EXERCISE: BESIDE})
    texts = [cell["source"] for cell in course.cells(EXERCISE if is_merged else BESIDE)]
    assert all(text in texts for text in changes.values() if text)
    if is_merged:
        assert course.cells(EXERCISE)[2]["outputs"] == before[2]["outputs"]
    else:
        assert course.cells(EXERCISE) == before
    repeated = course.update(**changes)
    assert (repeated.new, repeated.updated, repeated.kept) == ([], [], {})


@pytest.mark.parametrize(
    ("new", "expected"),
    [
        ("#| gap: 1\nz = (1) * 2", ["z = (0 + 1) * 2"]),
        ("# Task 01.1\n1", ["# Task 01.1\nx = [0 + 1]"]),
        ("z = 1", ["z = 1", "    x = [0 + 1]"]),
        ("", ["    x = [0 + 1]"]),
    ],
)
def test_an_answer_moves_into_the_rewritten_gap_or_becomes_a_note(course, new, expected):
    course.update(a="#| gap: 1\nx = [1]")
    course.work(lambda cells: cells[2].update(source="x = [0 + 1]"))
    course.work(lambda cells: cells.insert(3, code("own", "mine")))
    before, mark = ((course.copy / name).read_bytes() for name in (CHAPTER, learner_copy.MARK))
    for _ in range(2):  # the second time as if the first had been killed before its last write
        (course.copy / learner_copy.MARK).write_bytes(mark)
        assert course.update(a=new, b="y = z").kept == {}
        texts = [cell["source"].rpartition("*\n\n")[2] for cell in course.cells()[2:-1]]
        assert texts == [*expected, "mine", "y = z"]
    nbformat.validate(json.loads((course.copy / CHAPTER).read_text()))
    assert before in [path.read_bytes() for path in course.copy.glob(".labkit/before-update/*")]


def test_the_preview_of_a_question_is_not_the_learners_work(course):
    for answer in ("2", "3"):
        assert course.update(a=f"%%ask\nHow many?\n- 1\n- {answer}").kept == {}
    assert course.cells()[2]["outputs"]


def test_each_earlier_version_is_kept_and_listed(course):
    for source in ("z = 1", "w = 1"):
        course.work(lambda cells: [cell.update(id=f"new-{cell['id']}") for cell in cells])
        result = course.update(a=source)
    assert "your work is in notebooks/01-small.earlier-2.ipynb" in result.kept_notices()[0]
    page = (course.copy / "start.md").read_text()
    for name, source in ((EARLIER, "x = 1"), ("notebooks/01-small.earlier-2.ipynb", "z = 1")):
        assert f"]({name})" in page
        assert course.cells(name)[3]["source"] == source
        nbformat.validate(json.loads((course.copy / name).read_text()))
    assert f"**Start here:** [01 · Small]({CHAPTER})" in page


def test_a_started_exercise_keeps_its_name(course):
    course.work(run_a, EXERCISE)
    before = (course.copy / EXERCISE).read_bytes()
    for source in ("z = 1", "w = 1"):
        assert course.update(a=source).kept == {EXERCISE: BESIDE}
        assert course.cells(BESIDE)[2]["source"] == source
    assert course.update(a="w = 1").kept == {}
    assert (course.copy / EXERCISE).read_bytes() == before


def test_a_lost_manifest_loses_no_work_and_duplicates_nothing(course):
    course.work(lambda cells: cells[3].update(source="mine"))
    (course.copy / learner_copy.MARK).unlink()
    assert course.update().kept == {EARLIER: CHAPTER}
    assert course.cells(EARLIER)[-2]["source"] == "mine"


def test_a_file_is_updated_unless_it_was_edited(course):
    names = ("notebooks/glossary.md", "notebooks/data.csv")
    for text in ("one", "two"):
        for name in names:
            (course.source / name).write_text(text)
        course.update(title="# 01\n[data](data.csv)")
    (course.copy / names[0]).write_text("two, and my notes")
    course.update()
    assert [(course.copy / name).read_text() for name in names] == ["two, and my notes", "two"]


def test_the_tutor_judges_only_the_current_version(course, monkeypatch):
    shown, tutored = [], []
    monkeypatch.setattr("IPython.get_ipython", lambda: None)
    monkeypatch.setattr(earlier_version, "show", lambda text, html: shown.append(text))
    monkeypatch.setattr(part_start, "start_part", lambda place, **_: tutored.append(place))
    monkeypatch.chdir(course.copy / "notebooks")
    labkit.learn("01.1", earlier=True)
    assert "earlier version of chapter 01" in shown.pop()
    course.release(a="z = 1")
    labkit.learn("01.1")
    assert f"labkit course copy {course.copy}" in shown.pop()
    assert tutored == []
    course.update(a="z = 1")
    labkit.learn("01.1")
    assert (tutored, shown) == (["01.1"], [])


def edit_a(cells):
    cells[2]["source"] = "mine"


def sources(course, name=CHAPTER):
    return [cell["source"] for cell in course.cells(name)]


def backups(course):
    return [path.read_bytes() for path in course.copy.glob(".labkit/before-update/*")]


def test_an_update_names_what_is_new_and_what_has_changed(course):
    (course.copy / EXERCISE).unlink()
    result = course.update(a="z = 1")
    assert (result.new, result.updated) == ([EXERCISE], [CHAPTER])
    [notice] = result.update_notices()
    assert CHAPTER in notice
    assert course.update(a="z = 1").update_notices() == []


def test_many_updates_are_counted_but_a_corrected_exercise_is_always_named(tmp_path):
    result = CopyResult(tmp_path, updated=[CHAPTER] * 30, corrected=["07-volumes\x1b"])
    updated, corrected = result.update_notices()
    assert "30" in updated
    assert "07-volumes" in corrected
    assert corrected.isprintable()


def test_only_a_chapter_of_a_copy_can_be_outdated(course, tmp_path):
    course.release(a="z = 1")
    assert outdated_copy(course.copy / "notebooks", "01") == course.copy
    assert outdated_copy(course.copy / "notebooks", "99") is None
    assert outdated_copy(tmp_path / "elsewhere", "01") is None


def test_only_a_notebook_with_work_is_backed_up_and_each_version_stays(course):
    course.update(b="y = 1")
    assert backups(course) == []
    versions = []
    for number in (2, 3):
        course.work(edit_a)
        versions.append((course.copy / CHAPTER).read_bytes())
        course.update(b=f"y = {number}")
    assert sorted(backups(course)) == sorted(versions)


def test_a_correction_of_an_edited_text_is_shown_beside_the_exercise(course):
    course.work(lambda cells: cells[0].update(source="# Mine"), EXERCISE)
    [notice] = course.update(title="# 01 · Better").notices
    assert f"cell 1 of {BESIDE}" in notice
    assert (sources(course, EXERCISE)[0], sources(course, BESIDE)[0]) == ("# Mine", "# 01 · Better")


def test_work_in_the_new_version_of_an_exercise_is_kept_too(course):
    course.work(run_a, EXERCISE)
    [notice] = course.update(a="z = 1").kept_notices()
    assert notice.index(EXERCISE) < notice.index(BESIDE)
    course.work(edit_a, BESIDE)
    earlier = BESIDE.replace(".ipynb", ".earlier.ipynb")
    assert course.update(a="w = 1").kept == {EXERCISE: BESIDE, earlier: BESIDE}
    assert "mine" in sources(course, earlier)


@pytest.mark.parametrize(("work", "kept"), [(run_a, {EXERCISE: BESIDE}), (lambda cells: None, {})])
def test_work_on_an_earlier_edition_is_never_merged(course, monkeypatch, work, kept):
    def edition_folder(folder, notebook):
        return folder / "earlier" if notebook == course.copy / EXERCISE else folder

    course.work(work, EXERCISE)
    monkeypatch.setattr(learner_copy, "edition_folder", edition_folder)
    assert course.update(b="y = 2").kept == kept


@pytest.mark.parametrize("name", [CHAPTER, EXERCISE])
def test_a_cell_whose_id_is_there_twice_is_not_lost(course, name):
    course.work(lambda cells: cells.insert(2, {**cells[2], "source": "mine"}), name)
    (course.copy / learner_copy.MARK).unlink()
    [kept] = course.update().kept
    assert "mine" in sources(course, kept)


@pytest.mark.parametrize("content", ["", "[]", '{"notebooks": {"a": 1}}'])
def test_a_damaged_manifest_changes_no_notebook_that_is_current(course, content):
    course.work(run_a)
    (course.copy / learner_copy.MARK).write_text(content)
    result = course.update()
    assert (result.updated, result.kept) == ([], {})
    assert course.cells()[2]["outputs"] == [OUTPUT]


def test_a_manifest_without_the_hashes_of_files_is_still_read(course):
    course.work(edit_a)
    mark = course.copy / learner_copy.MARK
    mark.write_text(json.dumps({"notebooks": json.loads(mark.read_text())["notebooks"]}))
    assert course.update(b="y = 2").kept == {}
    assert sources(course)[2:4] == ["mine", "y = 2"]


def test_a_notebook_that_cannot_be_read_is_left_alone(course):
    (course.copy / CHAPTER).write_text("{ half")
    assert course.update(a="z = 1").unreadable == [CHAPTER]
    assert (course.copy / CHAPTER).read_text() == "{ half"


@pytest.mark.parametrize("minor", [4, 5])
def test_an_earlier_version_is_valid_links_to_the_current_one_and_is_not_judged(course, minor):
    path, text = course.copy / CHAPTER, 'Call labkit.learn("01.1")'
    document = json.loads(path.read_text())
    document["cells"][0]["source"] = text
    if minor == 4:
        lose_ids(document["cells"])
    path.write_text(json.dumps({**document, "nbformat_minor": minor}))
    (course.copy / learner_copy.MARK).unlink()
    course.update()
    nbformat.validate(json.loads((course.copy / EARLIER).read_text()))
    notice, title, part, *_ = sources(course, EARLIER)
    assert "](01-small.ipynb)" in notice
    assert title == text
    assert part.endswith('; labkit.learn("01.1", earlier=True)')


def replace_chapter(course, name, **changes):
    """Release the chapter under another name, and update the copy."""
    course.release(**changes)
    (course.source / CHAPTER).rename(course.source / name)
    return copy_course(course.copy)


def test_a_renamed_chapter_keeps_the_learners_work(course):
    course.work(edit_a)
    result = replace_chapter(course, RENAMED, b="y = 2")
    assert sources(course, RENAMED)[2:4] == ["mine", "y = 2"]
    assert not (course.copy / CHAPTER).exists()
    [notice] = result.kept_notices()
    assert notice.index(CHAPTER) < notice.index(RENAMED)


def test_a_rename_is_followed_when_another_chapter_is_dropped_too(course):
    other = [{**nbformat.v4.new_markdown_cell("# 00 · Gone"), "id": "gone"}]
    other.append(code("gone-part", 'labkit.part("00.1")'))
    dropped = course.source / "notebooks/00-gone.ipynb"
    dropped.write_text(json.dumps({**nbformat.v4.new_notebook(), "cells": other}))
    course.update()
    course.work(edit_a)
    dropped.unlink()
    replace_chapter(course, RENAMED)
    assert "mine" in sources(course, RENAMED)


def test_a_rename_never_overwrites_a_notebook(course):
    course.work(edit_a)
    (course.copy / RENAMED).write_text("my own file")
    replace_chapter(course, RENAMED)
    assert (course.copy / RENAMED).read_text() == "my own file"
    assert "mine" in sources(course)


@pytest.mark.parametrize("is_begun", [False, True])
def test_a_dropped_chapter_stays_only_if_it_has_work(course, is_begun):
    if is_begun:
        course.work(run_a)
    result = replace_chapter(course, RENAMED, part="", a="", b="", c='labkit.part("01.1")')
    assert RENAMED in result.new
    assert (course.copy / CHAPTER).exists() is is_begun
    assert [CHAPTER in notice for notice in result.notices] == [True] * is_begun
    assert copy_course(course.copy).notices == []


def test_a_renamed_exercise_counts_as_a_new_one(course):
    course.work(run_a, EXERCISE)
    course.update(a="z = 1")
    renamed = (course.source / "exercises/01-small").rename(course.source / "exercises/01-other")
    (renamed / "01-small.ipynb").rename(renamed / "01-other.ipynb")
    assert copy_course(course.copy).new == ["exercises/01-other/01-other.ipynb"]
    assert (course.copy / EXERCISE).exists()
    assert (course.copy / BESIDE).exists()


def test_an_edited_file_is_reported_only_when_the_course_has_a_new_version(course):
    name = "notebooks/glossary.md"
    (course.source / name).write_text("one")
    course.update()
    (course.copy / name).write_text("mine")
    assert course.update().skipped == []
    (course.source / name).write_text("two")
    result = course.update()
    assert result.skipped == [name]
    assert name in result.kept_notices()[0]
    (course.copy / name).unlink()
    course.update()
    assert (course.copy / name).read_text() == "two"


def test_an_exercise_brings_only_the_files_that_it_lists(course):
    folder = (course.source / EXERCISE).parent
    (folder / "exercise.toml").write_text('files = ["run.sh"]')
    for name in ("run.sh", "private.txt"):
        (folder / name).touch(0o755)
    course.update()
    copied = (course.copy / EXERCISE).parent
    assert sorted(os.listdir(copied)) == ["01-small.ipynb", "run.sh"]
    assert os.access(copied / "run.sh", os.X_OK)


def test_a_page_of_which_no_hash_was_recorded_goes_to_the_trash(course):
    """Releases up to 0.2.0 recorded only the notebooks."""
    pages, data = ["notebooks/glossary.md", "notebooks/a.svg"], "notebooks/a.csv"
    for name in (*pages, data):
        (course.source / name).write_text("new")
        (course.copy / name).write_text("old")
    mark = course.copy / learner_copy.MARK
    mark.write_text(json.dumps({**json.loads(mark.read_text()), "format": 1, "files": {}}))
    course.release(title="# 01\n![](a.svg) [data](a.csv)")
    result = copy_course(course.copy, trashed=["by the caller"])
    assert (set(result.trashed), result.skipped) == ({"by the caller", *pages}, [data])
    assert [(course.copy / name).read_text() for name in (*pages, data)] == ["new", "new", "old"]
    assert all(name in result.kept_notices()[-1] for name in pages)


def test_an_agents_file_goes_when_the_instructor_withdraws_it(course):
    (course.source / "rules.md").write_text("Give hints only.")
    course.configure('agents_file = "rules.md"')
    for _ in range(2):
        assert (course.update().folder / "AGENTS.md").read_text() == "Give hints only."
    course.configure()
    assert not (course.update().folder / "AGENTS.md").exists()


def test_a_mistake_in_a_chapter_is_reported_with_its_file(course):
    with pytest.raises(InvalidParameter, match=CHAPTER):
        course.update(a="x = 1\n#| gap: nowhere")


def test_the_playground_and_the_tour_are_written_once(course):
    for name in ("playground.ipynb", "tour.ipynb"):
        assert course.cells(name)
        course.work(edit_a, name)
        course.update(a=name)
        assert "mine" in sources(course, name)
    assert (course.copy / "cheat-sheet.md").is_file()


def test_a_course_is_not_copied_over_its_originals_or_where_it_cannot_be_written(course):
    course.configure()
    with pytest.raises(Conflict, match=str(course.source)):
        copy_course(course.source)
    with pytest.raises(SystemFailure, match=r"start\.md/copy"):
        copy_course(course.copy / "start.md/copy")


def test_a_seed_reaches_only_the_exercises_that_were_not_begun(course):
    course.update(a="seed = 0")
    course.work(run_a, EXERCISE)
    (course.copy / SEED_FILE).write_text(str(DRAWN_SEEDS[0]))
    assert course.update(a="seed = 0").kept == {}
    assert notebook_seed(read_notebook(course.copy / EXERCISE)) == 0
    assert given_cells(course.copy, EXERCISE)[2]["source"] == "seed = 0"
    (course.copy / EXERCISE).unlink()
    course.update(a="seed = 0")
    course.work(run_a, EXERCISE)
    assert course.update(a="seed = 0").kept == {}
    assert notebook_seed(read_notebook(course.copy / EXERCISE)) == DRAWN_SEEDS[0]
    assert given_cells(course.copy, EXERCISE)[2]["source"] == [f"seed = {DRAWN_SEEDS[0]}"]


def test_a_later_seed_reaches_an_exercise_that_is_there_but_untouched(course):
    course.update(a="seed = 0", b="y = seed")
    (course.copy / SEED_FILE).write_text(str(DRAWN_SEEDS[0]))
    assert course.update(a="seed = 0", b="y = seed").updated == [EXERCISE]
    assert "seed = 0" in sources(course, CHAPTER)
    assert notebook_seed(read_notebook(course.copy / EXERCISE)) == DRAWN_SEEDS[0]


def test_each_learner_draws_a_seed_and_the_copy_for_a_class_has_none(course, tmp_path):
    course.release(a="seed = 0")
    course.configure("personal_seeds = true")
    for name, options in (("ada", {}), ("class", {"has_learner": False})):
        copy_course(tmp_path / "copies" / name, **options)
    assert notebook_seed(read_notebook(tmp_path / "copies/ada" / EXERCISE)) in DRAWN_SEEDS
    assert notebook_seed(read_notebook(tmp_path / "copies/class" / EXERCISE)) == 0


def test_the_given_cells_are_those_that_the_copy_has_received(course):
    course.release(c="z = 1")
    assert [cell["id"] for cell in given_cells(course.copy, EXERCISE)] == list(SOURCES)
    assert given_cells(course.copy, "notebooks/mine.ipynb") == []


ROUTES = """
[routes.full]
[routes.taste]
default = true
chapters = ["01.1"]
"""


def test_a_new_copy_starts_on_the_default_route_and_an_update_keeps_the_learners(course, tmp_path):
    def route(copy):
        with answers_of_copy(copy):
            return chosen_route()

    course.configure(tables=ROUTES)
    new = copy_course(tmp_path / "new").folder
    assert (route(new), route(course.update().folder)) == ("taste", "")
    choose_route("full", new)
    assert route(copy_course(new).folder) == "full"
    with pytest.raises(InvalidParameter, match="fast") as raised:
        choose_route("fast", new)
    assert "full, taste" in raised.value.hint


def test_a_learner_who_has_progress_is_not_moved_to_the_default_route(
    course, tmp_path, monkeypatch
):
    course.configure(tables=ROUTES)
    monkeypatch.setattr(learner_copy, "steps_done", lambda number: ["a"])
    with answers_of_copy(copy_course(tmp_path / "new").folder):
        assert chosen_route() == ""


def test_a_route_needs_a_copy_and_a_course_that_has_routes(course, monkeypatch):
    with pytest.raises(InvalidParameter, match="short") as raised:
        choose_route("short", course.copy)
    assert "only one order" in raised.value.hint
    monkeypatch.setattr(learner_copy, "current_copy", lambda: None)
    with pytest.raises(InvalidParameter, match="no copy") as raised:
        choose_route("short")
    assert raised.value.hint == "labkit lab"


def test_a_chapter_has_only_the_text_of_the_chosen_route(course):
    document = json.loads((course.source / CHAPTER).read_text())
    text = nbformat.v4.new_markdown_cell("Only a taste.", metadata={"tags": ["route-taste"]})
    document["cells"].insert(1, text)
    (course.source / CHAPTER).write_text(json.dumps(document))
    course.configure(tables=ROUTES)
    for route, has_text in (("taste", True), ("full", False)):
        message = choose_route(route, course.copy)
        assert f"{course.copy} now follow the route {route}" in message
        assert ("Only a taste." in [cell["source"] for cell in course.cells()]) == has_text
        given = given_cells(course.copy, CHAPTER)
        assert [cell["id"] for cell in given] == [cell["id"] for cell in course.cells()]


def test_a_link_to_a_lesson_that_an_instructor_replaced_becomes_plain_text(course, monkeypatch):
    gone, kept = "[Containerizing](25-containerizing.ipynb)", "[Small](01-small.ipynb)"
    text = f"See {gone}, {kept} and [the notes](notes.md)."
    course.release(title=f"# 01 · Small\n\n{text}", a=f"print('{gone}')")
    course.configure()
    notebooks = course.source / "notebooks"
    (notebooks / "notes.md").write_text(f"{text} [Data](data.txt)")
    (notebooks / "data.txt").write_text(gone)
    for name in ("25-containerizing", "25-terraform"):
        chapter = (course.source / CHAPTER).read_text().replace("01.1", "25.1")
        (notebooks / f"{name}.ipynb").write_text(chapter)
    monkeypatch.setattr(course_config, "builtin_course", lambda: course.source)

    notices = copy_course(course.copy).notices
    expected = text.replace(gone, "Containerizing")
    title, _, step, *_ = course.cells()
    assert expected in title["source"]
    assert gone in step["source"]
    assert (course.copy / "notebooks/notes.md").read_text() == f"{expected} [Data](data.txt)"
    assert (course.copy / "notebooks/data.txt").read_text() == gone
    assert "25-terraform.ipynb replaces labkit's chapter" in notices[0]

    (course.copy / "notebooks/notes.md").write_text("My own notes")
    assert copy_course(course.copy).skipped == []
    assert (course.copy / "notebooks/notes.md").read_text() == "My own notes"


@pytest.mark.parametrize(
    ("old", "new", "part"),
    [("taste", "full", 1), ("full", "taste", 2), ("full", "full", 2), ("taste", "taste", 2)],
)
def test_after_an_excerpt_the_full_route_begins_with_its_first_part(course, old, new, part):
    course.release(c='labkit.part("01.2")')
    course.configure(tables=ROUTES)
    choose_route(old, course.copy)
    with answers_of_copy(course.copy):
        record_last_part("01", 2)
        choose_route(new, course.copy)
        assert last_part() == f"01.{part}"


@pytest.mark.parametrize(("mode", "copied_mode"), [(0o600, 0o644), (0o700, 0o755)])
def test_a_copied_file_replaces_the_old_one_and_stays_executable(tmp_path, mode, copied_mode):
    source, target = tmp_path / "source", tmp_path / "a/b/target"
    source.touch(mode)
    for text in ("one", "two"):
        source.write_text(text)
        learner_copy.copy_file(source, target)
        assert (target.read_text(), target.stat().st_mode & 0o777) == (text, copied_mode)

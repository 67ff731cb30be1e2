"""Which folder is the project, and whose milestones are passed."""

import shutil
from pathlib import Path

import pytest

from labkit import cli
from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.lab.paths import LabPaths
from labkit.jupyter.server.project_handlers import project_file
from labkit.jupyter.server.project_state import page_in_own_names
from labkit.lessons.progress import projects
from labkit.practice.project.files import catch_up, files_of
from labkit.practice.project.findings import Findings
from labkit.practice.project.results import project_key, result_path
from labkit.records.course.answers import record
from labkit.records.course.course_copy import MARK, remember_copy

DESCRIPTION = 'image = "{}"\nservice = "api"\nport = 80\nhealth = "/"\n'


@pytest.fixture(autouse=True)
def copy(tmp_path, monkeypatch):
    for name in ("HOME", "LABKIT_HOME", "LABKIT_RUN"):
        monkeypatch.setenv(name, str(tmp_path / name))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    (folder := tmp_path / "course").mkdir()
    (folder / MARK).write_text("{}")
    remember_copy(folder)
    monkeypatch.chdir(folder)
    monkeypatch.setattr("labkit.practice.project.cli.refresh_start_page", lambda _: None)
    return folder


@pytest.fixture(autouse=True)
def described(monkeypatch):
    """The folders that `project start` has described, which it does here without a lab."""
    folders = []

    def describe(_call, directory):
        folders.append(directory)
        if not (directory / "labkit.toml").exists():
            (directory / "labkit.toml").write_text(DESCRIPTION.format(directory.name))

    monkeypatch.setattr("labkit.practice.project.start.command.describe", describe)
    return folders


@pytest.fixture
def judged(monkeypatch):
    """The folders that were checked. Milestone 3 does not apply, and any other is met."""
    folders = []

    def check_project(_learner, milestone, directory, _notify):
        folders.append(directory)
        return Findings(exemption="it stores nothing" if milestone.number == 3 else "")

    monkeypatch.setattr("labkit.practice.project.cli.check_project", check_project)
    return folders


def project(line, cwd=None):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(cwd or Path.cwd())
        return cli.main(["project", *line.split()])


def started(directory):
    (directory / ".git").mkdir(parents=True)
    assert project("start", directory) == 0
    return directory


@pytest.mark.parametrize("place", ["HOME/code/shop", "elsewhere/shop", "course/shop"])
def test_a_repository_is_the_project_wherever_it_lies(tmp_path, place, judged):
    shop = tmp_path / place
    for name in (".git", "src"):
        (shop / name).mkdir(parents=True)
    assert project("start", shop / "src") == 0
    assert project("check 1") == 0
    assert judged == [shop]
    assert sorted(path.name for path in shop.iterdir()) == [".git", "labkit.toml", "src"]
    assert "Milestone 1 is done" in result_path(shop, 1).read_text()


@pytest.mark.parametrize("place", [".", "notebooks/work-05", "exercises/05-a", "drill-shop"])
def test_a_lessons_dockerfile_is_no_project(copy, place, described):
    for directory in (copy / place, copy / ".git", copy.parent / ".git"):
        directory.mkdir(parents=True, exist_ok=True)
    (copy / place / "Dockerfile").touch()
    (copy.parent / "labkit.toml").write_text(DESCRIPTION.format("outer"))
    assert project("start", copy / place) == 0
    assert (described, projects.current_project()) == ([], copy / "project")


def test_each_project_has_its_own_milestones(copy, tmp_path, judged):
    assert project("start") == project("check 1") == 0
    shop = started(tmp_path / "shop")
    assert projects.milestones_done() == set()
    assert project("check 2") == project("check 3") == 0
    assert (projects.milestones_done(), projects.milestones_exempt()) == ({2}, {3})
    assert project("check 4", copy / "project") == 0
    assert project("start --poll", shop) == 0
    assert (projects.milestones_done(), projects.milestones_exempt()) == ({1, 4}, set())
    assert projects.milestones_done(shop) == {2}


@pytest.mark.parametrize("line", ["check 1", "hint 1", "catch-up 2", "shell", "start", "list"])
def test_a_project_that_is_gone_is_reported(copy, tmp_path, line, judged, capsys):
    catch_up(copy / "project", 1)
    started(tmp_path / "shop").rename(tmp_path / "store")
    assert project(line) != 0
    assert f"your project is no longer in {tmp_path}/shop" in capsys.readouterr().err
    assert not judged
    assert not (tmp_path / "shop").exists()
    assert f"    {tmp_path}/shop\n" in page_in_own_names(7)


@pytest.mark.parametrize("line", ["check", "check 1", "hint 1", "catch-up 2", "shell"])
def test_a_repository_that_was_not_started_is_not_taken_for_the_poll(tmp_path, line, capsys):
    assert project("start") == 0
    (tmp_path / "shop/.git").mkdir(parents=True)
    (tmp_path / "shop/Dockerfile").touch()
    assert project(line, tmp_path / "shop") != 0
    assert "shop is not a project yet" in capsys.readouterr().err


def test_a_deleted_poll_is_created_again_only_on_request(copy):
    assert project("hint 1") == 0
    shutil.rmtree(copy / "project")
    assert project("hint 1") != 0
    assert project("start --poll") == 0
    assert (copy / "project/app.py").exists()


def test_milestones_follow_a_renamed_folder_and_no_other(tmp_path, judged):
    shop = started(tmp_path / "shop")
    assert project("check 1") == 0
    store = shop.rename(tmp_path / "store")
    assert projects.milestones_done(started(tmp_path / "blog")) == set()
    assert project("start", store) == 0
    assert (projects.current_project(), projects.milestones_done()) == (store, {1})


def test_the_poll_keeps_its_milestones_when_the_copy_moves(copy, judged, monkeypatch):
    assert project("start") == project("check 1") == 0
    monkeypatch.chdir(moved := copy.rename(copy.with_name("moved")))
    assert (projects.current_project(), projects.milestones_done()) == (moved / "project", {1})


def test_the_poll_is_never_written_among_other_files(tmp_path):
    (votes := tmp_path / "votes").mkdir()
    (votes / "README.md").write_text("# Polling station\n")
    (votes / "app.py").write_text('@app.get("/votes")')
    for line in ("start --poll", "catch-up 2", "hint 1"):
        assert project(f"{line} --dir {votes}") != 0
    assert sorted(path.name for path in votes.iterdir()) == ["README.md", "app.py"]


@pytest.mark.parametrize(
    ("stored", "owner"),
    [
        (None, "course/project"),
        ("course/project", "course/project"),
        ("where-the-course-was/project", "course/project"),
        ("shop", "shop"),
        ("gone", "gone"),
    ],
)
def test_the_milestones_of_0_11_go_to_the_project_that_was_current(tmp_path, stored, owner):
    (tmp_path / "shop").mkdir()
    record("milestones", ["1", "2"], exercise="course")
    if stored:
        record("project", str(tmp_path / stored), exercise="places")
    assert (projects.current_project(), projects.milestones_done()) == (tmp_path / owner, {1, 2})
    projects.record_milestone(4)
    assert projects.milestones_done(started(tmp_path / "blog")) == set()
    assert projects.milestones_done(tmp_path / owner) == {1, 2, 4}


def test_a_poll_of_0_11_gets_its_description(copy, judged):
    catch_up(copy / "project", 2)
    (copy / "project/labkit.toml").unlink()
    assert page_in_own_names(1) is None
    assert project("check 2") == 0
    assert (copy / "project/labkit.toml").read_bytes() == files_of(0)["labkit.toml"]


def test_a_page_says_what_is_wrong_with_the_description(tmp_path):
    shop = started(tmp_path / "shop")
    assert "docker build -t shop:1 ." in page_in_own_names(2)
    (shop / "labkit.toml").write_text('image = "shop"')
    assert "`service` is missing" in page_in_own_names(2)
    (shop / "labkit.toml").unlink()
    assert "labkit cannot read your project" in page_in_own_names(2)


def test_the_editor_reaches_only_the_files_of_a_recorded_project(copy, tmp_path):
    shop, other = started(tmp_path / "shop"), tmp_path / "other"
    other.mkdir()
    (shop / "out").symlink_to(other)
    (shop / "hooks").symlink_to(".git/hooks")
    key = f"course/{project_key(shop)}"
    server = LabPaths.from_environment()
    assert project_file(tmp_path, f"{key}/k8s/.new.yaml", server) == (shop, "k8s/.new.yaml")
    for name in ("../other/a", "out/a", ".git/config", ".GIT/config", "hooks/pre-push", "", "a\0"):
        with pytest.raises(InvalidParameter):
            project_file(tmp_path, f"{key}/{name}", server)
    for path in (f"course/{project_key(other)}/a", f"{project_key(shop)}/a", "course"):
        with pytest.raises(NotFound):
            project_file(tmp_path, path, server)
    shop.rename(tmp_path / "store")
    with pytest.raises(NotFound, match="no longer in"):
        project_file(tmp_path, f"{key}/Dockerfile", server)

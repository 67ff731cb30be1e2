"""The project's directory: starting, catching up, and updates of the course around it."""

from __future__ import annotations

import io
import json
import re
import subprocess
import tarfile
from pathlib import Path

import pytest

from labkit import cli
from labkit.base.files.trees import is_executable
from labkit.base.files.written_files import content_hash
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.progress.projects import record_milestone
from labkit.practice.project.copying import copy_project
from labkit.practice.project.files import catch_up, files_after, files_of
from labkit.practice.project.folder import project_for
from labkit.practice.project.milestones import MILESTONES
from labkit.records.course.course_copy import MARK
from labkit.records.course.course_directory import builtin_course, course_files
from tests.support.releases import since

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def private_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "lab"))


def contents(directory: Path) -> dict[str, bytes]:
    files = (path for path in directory.rglob("*") if path.is_file())
    return {path.relative_to(directory).as_posix(): path.read_bytes() for path in files}


def test_catching_up_in_steps_gives_the_reference_project(tmp_path: Path) -> None:
    for number in (0, 2, 7, 12):
        assert catch_up(tmp_path / "p", number)[1] == []
        assert contents(tmp_path / "p") == files_after(number)


def test_catching_up_keeps_every_file_that_the_learner_wrote(tmp_path: Path) -> None:
    project = tmp_path / "p"
    catch_up(project, 1)
    own = {"app.py": b"mine", "Dockerfile": b"FROM mine", "Dockerfile.reference": b"notes"}
    for name, data in own.items():
        (project / name).write_bytes(data)
    (project / "compose.yaml").symlink_to(tmp_path / "elsewhere")
    assert catch_up(project, 5)[1] == ["Dockerfile", "compose.yaml"]
    assert contents(project).items() >= own.items()
    assert not (tmp_path / "elsewhere").exists()
    assert (project / "compose.yaml.reference").read_bytes() == files_of(5)["compose.yaml"]


def test_catching_up_defines_nothing_twice(tmp_path: Path) -> None:
    catch_up(tmp_path, 7)
    (tmp_path / "k8s/web.yaml").rename(tmp_path / "k8s/mine.yml")
    (tmp_path / "compose.yaml").rename(tmp_path / "docker-compose.yml")
    assert catch_up(tmp_path, 9, passed={5}) == (["k8s/route.yaml"], ["k8s/web.yaml"])
    assert [path.name for path in tmp_path.rglob("*.reference")] == ["web.yaml.reference"]


def test_catching_up_to_an_earlier_milestone_undoes_nothing(tmp_path: Path) -> None:
    catch_up(tmp_path / "p", 11)
    catch_up(tmp_path / "p", 1)
    assert contents(tmp_path / "p").items() >= files_after(11).items()


def test_an_update_of_the_course_leaves_the_project_alone(tmp_path: Path) -> None:
    copy = tmp_path / "course"
    copy_course(copy)
    assert not (copy / "notebooks" / "project").exists()  # the solutions stay with labkit
    project = project_for(copy / "notebooks")
    catch_up(project, 3)
    (project / "app.py").write_text("mine")
    (project / "README.md").unlink()
    before = contents(project)
    record_milestone(1)
    (copy / MARK).write_text("{}")
    copy_course(copy)
    assert (project, contents(project)) == (copy / "project", before)
    assert re.search(r"notebooks/project\.md.*done: 1\n", (copy / "start.md").read_text())


@pytest.mark.parametrize("place", [".", "notebooks", "project", "project/k8s"])
def test_the_project_is_found_from_anywhere_in_the_copy(
    tmp_path: Path, place: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = tmp_path / "course"
    (copy / place).mkdir(parents=True)
    (copy / MARK).touch()
    monkeypatch.chdir(copy / place)
    assert cli.main(["project", "catch-up", "2"]) == 0
    assert contents(copy / "project") == files_after(1)


def test_the_finished_project_names_nothing_of_the_lab() -> None:
    for name, data in files_after(len(MILESTONES)).items():
        assert not re.search(rb"(?i)labkit|%lab|198\.19\.|kube-\d", data), name


def test_each_milestone_has_a_solution_a_goal_and_a_link_in_its_chapter() -> None:
    notebooks = course_files() / "notebooks"
    for number, milestone in enumerate(MILESTONES, 1):
        assert files_of(number)
        assert milestone.goals
        [chapter] = notebooks.glob(f"{milestone.chapter}-*.ipynb")
        link = rf"milestone {number}\]\((project|milestone-{number:02})\.md"
        assert re.search(link, chapter.read_text("utf-8"))


@pytest.mark.parametrize("word", ["0", "15", "05", "first"])
def test_an_unknown_milestone_is_refused(word: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["project", "solution", word]) != 0
    assert "from 1 to 14" in capsys.readouterr().err


def test_a_reference_file_with_crlf_is_still_replaced(tmp_path: Path) -> None:
    catch_up(tmp_path, 1)
    path = tmp_path / "Dockerfile"
    path.write_bytes(path.read_bytes().replace(b"\n", b"\r\n"))
    catch_up(tmp_path, 2)
    assert "USER" in path.read_text()


def test_an_earlier_releases_reference_is_replaced(tmp_path):
    (tmp_path / "Dockerfile").write_bytes(files_of(2)["Dockerfile"].replace(b"3.15-", b""))
    written, kept = catch_up(tmp_path, 3)
    assert ("Dockerfile" in written, kept) == (True, [])


@pytest.mark.long
@pytest.mark.parametrize("commit", since("0.3.0"))
def test_catching_up_recognizes_every_released_solution(commit):
    """If this fails, add the hashes that it names to notebooks/project/earlier-versions.json."""
    command = ["git", "archive", f"{commit}:notebooks/project"]
    archive = subprocess.run(command, cwd=builtin_course(), capture_output=True, check=False)
    if archive.returncode:
        pytest.skip("needs the repository's history")
    folder = builtin_course() / "notebooks/project"
    known = json.loads((folder / "earlier-versions.json").read_text())
    unknown = {}
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
        for file in files:
            if file.isfile() and file.name[:2].isdigit():
                data, current = files.extractfile(file).read(), folder / file.name
                is_current = current.exists() and current.read_bytes() == data
                if not is_current and content_hash(data) not in known.get(file.name, ()):
                    unknown[file.name] = content_hash(data)
    assert not unknown


def test_the_check_gets_the_scripts_and_the_links_that_a_grader_gets(tmp_path: Path) -> None:
    project, copy = tmp_path / "project", tmp_path / "copy"
    catch_up(project, 13)
    (project / "deploy").symlink_to(project / "release.sh")
    (project / "shared").symlink_to(tmp_path)
    notices: list[str] = []
    copy_project(project, copy, notices.append)
    assert (copy / "deploy").readlink() == Path("release.sh")
    assert is_executable(copy / "deploy")
    assert not (copy / "shared").is_symlink()
    assert "shared is a link out of the project" in notices[0]

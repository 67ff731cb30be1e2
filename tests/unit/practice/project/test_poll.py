"""The poll as an ordinary project, and the polls that were begun without a description."""

from pathlib import Path

import pytest

from labkit.load.application import FILE, read_application
from labkit.practice.project import assignment
from labkit.practice.project.check import check_files
from labkit.practice.project.files import catch_up
from labkit.practice.project.milestones import MILESTONES


@pytest.mark.parametrize("own", ["", 'image = "shop"\nservice = "web"\nport = 80\nhealth = "/"\n'])
def test_a_hand_in_without_a_description_is_graded_as_the_poll(tmp_path, monkeypatch, own):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)
    Path("project").mkdir()
    Path("project/server.js").touch()  # nothing in it looks like the starter
    if own:
        Path("project", FILE).write_text(own)
    judged = []

    def check_behaviour(_learner, milestone, directory, _notify):
        judged.append(read_application(directory).requirements)
        return check_files(milestone, directory)

    monkeypatch.setattr(assignment, "check_behaviour", check_behaviour)
    monkeypatch.setattr(assignment.Findings, "record", lambda _: None)
    assignment.examine(1)
    assert judged == ["" if own else "poll"]


@pytest.mark.parametrize(
    ("old", "new"),
    [("name: web", "name: poll-web"), ("kind: Deployment", "kind: StatefulSet")],
)
def test_only_the_poll_must_have_the_prescribed_objects(tmp_path, old, new):
    catch_up(tmp_path, 7)
    manifest, description = tmp_path / "k8s/web.yaml", tmp_path / FILE
    manifest.write_text(manifest.read_text().replace(old, new))
    assert check_files(MILESTONES[6], tmp_path).unmet == ["The manifests describe web and redis"]
    description.write_text(description.read_text().replace("requirements =", "#"))
    assert not check_files(MILESTONES[6], tmp_path).unmet

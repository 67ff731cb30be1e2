"""What `labkit reset NAME` and Disk space say before they remove a lab."""

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.storage import _loss
from labkit.records.labs.labs import LessonLab


@pytest.mark.parametrize(("name", "is_named"), [("exercise-05", True), ("chapter-05", False)])
def test_an_exercises_transcript_is_named_as_a_loss(tmp_path, name, is_named):
    paths = LabPaths(tmp_path / name, tmp_path / "run")
    (paths.home / "transcripts").mkdir(parents=True)
    (paths.home / "transcripts/05.jsonl").touch()
    assert ("transcript" in _loss(LessonLab(name, paths, paths, tmp_path))) == is_named

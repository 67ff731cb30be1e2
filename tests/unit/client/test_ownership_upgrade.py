"""The file that names the open exercise, as 0.6.0 and later releases wrote it."""

from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import history
from labkit.records.labs.labs import lab_of


def test_a_marker_without_a_directory_gets_that_of_its_lab(lab_paths, tmp_path, monkeypatch):
    lab = lab_of("exercise:07", tmp_path, LabPaths.from_environment())
    for name, value in lab.environment().items():
        monkeypatch.setenv(name, value)
    assert history.opened_exercise(LabPaths.from_environment())[0] == ""
    (lab.paths.home / "open-exercise").write_text("history:07-volumes")
    assert history.opened_exercise(LabPaths.from_environment()) == ("07-volumes", tmp_path)
    history.open_exercise("07-volumes", tmp_path / "moved", paths=LabPaths.from_environment())
    assert history.opened_exercise(LabPaths.from_environment()) == (
        "07-volumes",
        tmp_path / "moved",
    )

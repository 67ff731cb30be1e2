"""The student's files are copied before the sandbox is closed, so no link may lead them out."""

from labkit.grading.sandbox.rootfs import _copy_work


def test_a_link_below_a_given_link_does_not_lead_out(tmp_path):
    work, target = tmp_path / "work", tmp_path / "root/exercise"
    target.mkdir(parents=True)
    (target / "here").symlink_to(".")
    (work / "here/here").mkdir(parents=True)
    (work / "here/here/out").symlink_to("../..")
    (work / "here/notes").write_text("mine")
    (work / "latest").symlink_to("here/notes")
    _copy_work(str(work), str(target))
    assert sorted(path.name for path in target.iterdir()) == ["here", "latest", "notes"]
    assert (target / "latest").read_text() == "mine"

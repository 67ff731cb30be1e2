"""A private directory shuts out other accounts, but not those that its owner has let in."""

import os
import stat

import pytest

from labkit.base.files.private_directory import make_private


def mode_after(directory, mode):
    directory.mkdir(exist_ok=True)
    directory.chmod(mode)
    make_private(directory)
    return stat.S_IMODE(directory.stat().st_mode)


@pytest.mark.parametrize(
    ("before", "after"), [(0o755, 0o700), (0o775, 0o700), (0o2775, 0o2770), (0o1777, 0o1777)]
)
def test_only_the_directory_changes(tmp_path, before, after):
    (tmp_path / "course").mkdir()
    (page := tmp_path / "course" / "index.html").touch()
    page.chmod(0o644)
    assert mode_after(tmp_path / "course", before) == after
    assert stat.S_IMODE(page.stat().st_mode) == 0o644


def test_the_home_itself_stays_as_it_is(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    assert mode_after(tmp_path, 0o755) == 0o755


@pytest.mark.chown
@pytest.mark.parametrize(("owner", "after"), [((-1, 4242), 0o750), ((4242, -1), 0o755)])
def test_a_chosen_group_and_another_owner_are_respected(tmp_path, owner, after):
    (course := tmp_path / "course").mkdir()
    os.chown(course, *owner)
    assert mode_after(course, 0o755) == after

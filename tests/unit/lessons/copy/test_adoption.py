"""A copy that git or a zip file has made becomes the learner's own."""

import logging
import shutil
import stat
from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.jupyter.server.cloned_copies import adopt_when_opened
from labkit.lessons.copy.adoption import adopt
from labkit.lessons.copy.copy_seed import stored_seed
from labkit.lessons.copy.learner_copy import given_cells
from tests.unit.lessons.copy.test_copy_seed import (  # noqa: F401
    FIRST,
    SECOND,
    course,
    new_course,
    seeds,
    work,
)

pytestmark = pytest.mark.long


def clone(name):
    course("publish ../out")
    return Path(shutil.copytree("../out", f"../hub/{name}")).resolve()


def mode(path):
    return stat.S_IMODE(Path(path).stat().st_mode)


def test_a_server_sends_an_exercise_of_a_clone_with_the_seed_that_it_draws():
    copies = [clone("ada"), clone("bo")]
    root = copies[0].parent
    contents = SimpleNamespace(get=lambda path, _content: Path(f"{root}{path}").read_text())
    log = logging.getLogger("adoption")
    adopt_when_opened(SimpleNamespace(contents_manager=contents, root_dir=root, log=log))
    for copy in copies:
        sent = contents.get(f"/{copy.name}/{FIRST}")
        assert f"seed = {stored_seed(copy)} " in sent
        assert f"seed = {stored_seed(copy)} " in str(given_cells(copy, FIRST))
        assert mode(copy) == 0o700
    assert stored_seed(copies[0]) != stored_seed(copies[1])


def test_begun_work_keeps_its_seed_and_an_update_keeps_both():
    copy = clone("ada")
    work(copy / FIRST)
    before = (copy / FIRST).read_bytes()
    assert adopt(copy / FIRST) is None
    assert (copy / FIRST).read_bytes() == before
    seed = adopt(copy / SECOND)
    work(copy / SECOND)
    assert adopt(copy / SECOND) is None
    course(f"copy {copy} --trust")
    assert seeds(copy) == [0, seed]
    assert not list(copy.rglob("*.new.ipynb"))


@pytest.mark.parametrize(("out", "is_recorded"), [("../www/out", True), ("../out", False)])
def test_the_instructor_may_open_the_published_directory(out, is_recorded, tmp_path):
    course(f"publish {out}")
    if not is_recorded:  # as after 0.10.0
        shutil.rmtree(tmp_path / "home" / "published-courses")
    before = mode(out)
    assert adopt(Path(out, FIRST).resolve()) is None
    assert (seeds(out), mode(out)) == ([0, 0], before)


def test_a_course_and_a_copy_of_an_earlier_release_become_private(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    course("publish ../out")
    course("copy ../ada --from ../out --trust")
    assert (mode("."), mode("../ada")) == (0o700, 0o700)
    for path in (".", "../ada"):
        Path(path).chmod(0o755)
    course("publish ../out")
    course("copy ../ada")
    assert (mode("."), mode("../ada")) == (0o700, 0o700)

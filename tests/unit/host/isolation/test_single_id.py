"""With one user ID, only a lesson's or the grader's lab lets that ID stand in for the others."""

import errno
import os
from unittest.mock import Mock

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.daemon.labkitd.status import one_id_warning
from labkit.host.isolation import single_id
from labkit.host.isolation.capabilities import capability_sets
from labkit.host.isolation.spec import ProcessSpec


@pytest.mark.parametrize("uid", [0, 1000])
def test_a_process_keeps_its_users_capabilities_and_gains_none(uid):
    capabilities = capability_sets(uid=uid)
    process = ProcessSpec(args=("id",), uid=uid, gid=5, groups=(7,), capabilities=capabilities)
    assert single_id.with_single_id(process) == ProcessSpec(
        args=("id",), uid=0, gid=0, capabilities=capabilities, no_new_privs=uid != 0
    )


@pytest.mark.parametrize("lab", ["own", "lesson", "grader"])
@pytest.mark.parametrize("has_one_id", [False, True])
def test_only_a_lesson_or_grader_with_one_id_accepts_an_unmapped_owner(
    short_tmp, monkeypatch, lab, has_one_id
):
    own = LabPaths(short_tmp / "home", short_tmp / "run")
    paths = own.lesson("chapter-07") if lab == "lesson" else own
    monkeypatch.setenv("LABKIT_GRADING", "1" if lab == "grader" else "")
    monkeypatch.setattr(single_id, "has_single_id", lambda: has_one_id)
    has_shared_id = single_id.shares_single_id(paths)
    monkeypatch.setattr(os, "fchown", Mock(side_effect=OSError(errno.EINVAL, "unmapped")))
    if lab != "own" and has_one_id:
        single_id.set_owner(-1, 1000, 1000, has_shared_id=has_shared_id)
    else:
        with pytest.raises(OSError, match="unmapped"):
            single_id.set_owner(-1, 1000, 1000, has_shared_id=has_shared_id)


def test_a_lessons_warning_says_how_users_run(tmp_path):
    uid_map = tmp_path / "uid_map"
    uid_map.write_text("0 1000 1\n")
    assert "runs as ID 0" in one_id_warning(uid_map, is_lesson=True)[0]
    assert "runs as ID 0" not in one_id_warning(uid_map)[0]


def test_the_official_redis_is_told_not_to_change_its_user():
    process = ProcessSpec(args=("redis-server",), env=("REDIS_VERSION=8.10.3",))
    assert "SKIP_DROP_PRIVS=1" in single_id.with_single_id(process).env

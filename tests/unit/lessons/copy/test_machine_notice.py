"""The start page begins with what the machine lacks."""

from __future__ import annotations

import pytest

from labkit.lessons.copy import learner_copy
from labkit.lessons.copy.learner_copy import refresh_start_page, set_machine_notice
from labkit.lessons.copy.machine_notice import machine_notice
from labkit.records.course.course_copy import MARK

pytestmark = pytest.mark.long


def failed(name):
    return {"name": name, "ok": False, "found": "refused", "fix": "run `labkit setup`"}


def test_only_what_the_course_needs_is_reported():
    assert machine_notice({"mode": "rootless"}, [failed("swap limits")]) == ""
    notice = machine_notice({"mode": "rootless"}, [failed("sub-ids")])
    assert "only as root" in notice
    assert "labkit setup" in notice


def test_the_notice_stays_first_until_it_is_withdrawn(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    (tmp_path / MARK).write_text("{}")
    set_machine_notice(tmp_path, machine_notice({"mode": "hollow"}, [failed("user namespaces")]))
    refresh_start_page(tmp_path)
    assert (tmp_path / "start.md").read_text().startswith("# The lab cannot run containers here")
    set_machine_notice(tmp_path, "")
    assert (tmp_path / "start.md").read_text().startswith("# labkit")


def test_what_only_skips_cells_comes_last_and_names_no_kernel_flag(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    (tmp_path / MARK).write_text("{}")
    findings = [failed("memory limits"), failed("CONFIG_WIREGUARD")]
    set_machine_notice(tmp_path, machine_notice({"mode": "rootless", "kernel": "own"}, findings))
    page = (tmp_path / "start.md").read_text()
    assert page.startswith("# labkit")
    assert "is skipped" in page.splitlines()[-1]
    assert "CONFIG" not in page


def test_a_start_page_that_cannot_be_written_stops_nothing(tmp_path, monkeypatch):
    def refuse(*args, **kwargs):
        raise PermissionError

    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setattr(learner_copy, "write_page", refuse)
    (tmp_path / MARK).write_text("{}")
    set_machine_notice(tmp_path, "# A notice")
    refresh_start_page(tmp_path)
    assert not (tmp_path / "start.md").exists()

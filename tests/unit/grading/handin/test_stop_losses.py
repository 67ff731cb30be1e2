"""After a break, Check says what the stop has removed, and how to bring it back."""

import time
from dataclasses import replace

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.grading.handin import stop_losses
from labkit.lessons.checks.checks import Check, CheckResult, Verdict
from labkit.lessons.checks.report import Report
from labkit.records.labs.incident_records import IncidentRecord, save_incident
from labkit.records.labs.labs import lab_of

AGAIN = "%lab drill incident tunnel --again"


def result(title, expected, *, passed):
    verdicts = (Verdict(passed, expected, "no reply"),)
    return CheckResult(Check(title, bool, title), "passed" if passed else "failed", 0, verdicts)


OWN = result("Level 1: the link", "a reply", passed=False)
REPAIR = result("Level 2: the tunnel", "shop1a-client gets replies", passed=False)
REPAIRED = result("Level 2: the tunnel", "shop1a-client gets replies", passed=True)
EVIDENCE = result("Level 2: the evidence", "the answer", passed=False)


@pytest.fixture
def check(tmp_path, lab_paths, monkeypatch):
    """Return a function that gives the text of Check in a lab with this record of its stop."""
    monkeypatch.setenv("LABKIT_HOME", str(lab_paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab_paths.run))
    lab = lab_of("exercise:13", tmp_path, lab_paths)
    for name, value in lab.environment().items():
        monkeypatch.setenv(name, value)
    save_incident(
        IncidentRecord("tunnel", 1, "13", "/", ["shop1a"], "", is_built=True),
        LabPaths.from_environment(),
    )

    def text(*results, level=None, **boot):
        monkeypatch.setattr(stop_losses, "boot_report", lambda _: boot)
        report = replace(Report("13", results), level=level)
        return repr(stop_losses.with_stop_losses(report, lab.paths))

    return text


def test_a_lost_link_is_named_with_the_way_back_of_its_level(check):
    lost = ["link tunnel0 on shop1a-left"]
    shown = check(OWN, REPAIR, level=2, lost=lost)
    assert "has removed link tunnel0 on shop1a-left" in shown
    assert AGAIN in shown
    assert "stop" not in check(OWN, REPAIR, level=1, lost=lost)
    assert "stop" not in check(REPAIRED, lost=lost)
    shown = check(OWN, REPAIR, level=1, lost=["link vx0 on south"])
    assert "link vx0 on south. If you need that, repeat the cells" in shown
    assert AGAIN not in shown


def test_a_restart_is_named_for_missing_evidence_unless_the_incident_is_newer(check):
    restarted = {"containers": ["mine"], "pods": ["shop1a-web"], "tasks": []}
    shown = check(REPAIRED, EVIDENCE, resume={"time": time.time() + 1, "restarted": restarted})
    assert "Restarted: Pod shop1a-web. Gone: what they had in memory" in shown
    assert AGAIN in shown
    assert AGAIN not in check(REPAIRED, EVIDENCE, resume={"time": 0, "restarted": restarted})

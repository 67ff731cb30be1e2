"""The rollout view: what it tells of one recorded update under load."""

from __future__ import annotations

import copy
import json
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from labkit.base.errors import NotFound
from labkit.load.record import LoadRecord, Loss
from labkit.load.wording import explain_losses
from labkit.views.rollout.picture import describe, draw, picture
from tests.support.fake_lab import FakeLab

RECORDED: dict[str, Any] = json.loads(
    Path(__file__).with_name("rollout_recorded.json").read_text(encoding="utf-8")
)


def colours(svg: str) -> list[str]:
    return [
        element.get("fill", "")
        for element in ElementTree.fromstring(svg).iter()
        if element.get("width")
    ]


def test_replicas_change_their_version_one_by_one() -> None:
    text = describe(RECORDED)
    assert "none of them failed" in text
    for running in ("4 × busybox:latest\n", "3 × busybox:latest, 1 × busybox:latest #2",
                    "4 × busybox:latest #2"):  # fmt: skip
        assert running in text
    assert text.index("updating") < text.index("completed")
    drawn = " ".join(ElementTree.fromstring(draw(RECORDED)).itertext())
    assert "updating" in drawn
    assert "#D55E00" not in colours(draw(RECORDED))


def test_a_single_failed_request_is_seen_and_explained() -> None:
    load = copy.deepcopy(RECORDED)
    load["buckets"][9]["failed"] = 1
    load |= {"failed": 1, "failures": {"connection refused": 1}}
    assert "1 × connection refused" in describe(load)
    assert colours(draw(load)).count("#D55E00") == 1


def test_failures_in_a_row_take_one_line_and_their_cause_is_drawn() -> None:
    load = copy.deepcopy(RECORDED)
    for bucket in load["buckets"][4:8]:
        bucket["failed"] = 2
    loss = Loss(load["buckets"][4]["at"], load["ended_at"], "connect", "connection refused")
    load["causes"] = explain_losses(LoadRecord(orchestrator="swarm"), [loss])
    assert describe(load).count("requests failed") == 1
    assert "8 requests failed within 1 s" in describe(load)
    assert "No task was ready." in describe(load)
    assert "1 lost: no ready replica" in ElementTree.fromstring(draw(load)).itertext()


def test_phases_that_follow_each_other_at_once_are_both_legible() -> None:
    end = RECORDED["ended_at"]
    phases = [{"at": end - 0.4, "phase": "rollback_started"},
              {"at": end - 0.2, "phase": "rollback_completed"}]  # fmt: skip
    texts = {
        element.text: (float(element.get("x", 0)), float(element.get("y", 0)))
        for element in ElementTree.fromstring(draw({**RECORDED, "phases": phases})).iter()
        if (element.text or "").startswith("rollback")
    }
    assert len(texts) == 2
    assert len({y for _, y in texts.values()}) == 2


def test_a_load_that_has_just_begun_can_be_drawn() -> None:
    empty = {"buckets": [], "replicas": [], "phases": [], "answered": 0, "running": True,
             "ended_at": 0.0, "now": RECORDED["started_at"]}  # fmt: skip
    ElementTree.fromstring(draw({**RECORDED, **empty}))


def test_without_a_load_it_says_how_to_send_one() -> None:
    lab = FakeLab({"/v1/loads": [{"id": "1", "service": "deployment/shop"}]})
    with pytest.raises(NotFound) as caught:
        picture(lab.lab_client(), ["web"])
    assert "%lab load web" in str(caught.value.hint)

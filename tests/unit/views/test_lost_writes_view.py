"""The picture and the report of a recorded run, in which a database lost its emptyDir."""

import json
import time
from pathlib import Path
from xml.etree import ElementTree

from labkit.commands.lab import load
from labkit.commands.load_report import show_result
from labkit.commands.surface import BufferSurface
from labkit.records.help_policy import pause_advice
from labkit.views.rollout.picture import picture, picture_of
from tests.support.fake_lab import FakeLab

RECORDED = json.loads(Path(__file__).with_name("lost_writes_recorded.json").read_text())
LOST, PRESENT = "#D55E00", "#009E73"


def report():
    surface = BufferSurface()
    show_result(RECORDED, surface, as_json=False)
    return " ".join(surface.stdout.split())


def drawn_text(svg):
    return " ".join(item.text for item in ElementTree.fromstring(svg).iterfind(".//{*}text"))


def test_the_picture_its_text_and_the_report_have_the_same_facts():
    svg, text = picture_of(RECORDED)
    for shown in (drawn_text(svg), text, report()):
        assert "74 writes lost" in shown
        assert "Written from 0.1 s to 10.4 s. At 10.6 s, Pod db-0 was removed." in shown
        assert "Mount a PersistentVolumeClaim" in shown
        assert "Not disturbed: deployment/proxy, deployment/api" in shown


def test_lost_writes_stand_left_of_their_cause_and_the_rest_right_of_it():
    root = ElementTree.fromstring(picture_of(RECORDED)[0])
    cross = next(path for path in root.iterfind("{*}path") if path.get("stroke") == LOST)
    cross_x = float(cross.get("d")[1:].split()[0]) + 5
    label = next(item for item in root.iterfind("{*}text") if item.text == "writes/s")
    bars = {LOST: [], PRESENT: []}
    for rect in root.iterfind("{*}rect[@x]"):
        if -6 < float(rect.get("y")) - float(label.get("y")) < 52 and float(rect.get("x")) > 100:
            bars.get(rect.get("fill"), []).append(float(rect.get("x")))
    assert max(bars[LOST]) < cross_x < min(bars[PRESENT])


def test_an_exam_shows_the_loss_without_its_cause(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    lab = FakeLab({"(GET|POST) /v1/loads.*": RECORDED, "GET /v1/loads": [RECORDED]}).lab_client()
    pause_advice(lab.selection.paths, int(time.time()) + 60)
    surface = BufferSurface()
    load.run(["web"], lab, surface)
    for shown in (*picture(lab, []), " ".join(surface.stdout.split())):
        assert "74 lost" in shown
        assert "volume" not in shown.lower()

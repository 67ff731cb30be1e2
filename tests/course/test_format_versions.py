"""Records without a version open as 0.10.0 wrote them, and those of a later labkit are refused."""

import json
from types import SimpleNamespace

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.daemon.nodes.registry import Nodes
from labkit.grading.handin.upgrade_kept_points import upgrade_passes
from labkit.host.image.store.upgrade import upgrade_snapshot_record
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.copy.manifest import FORMAT, read_manifest
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.lessons.recording.typed_command import read_commands
from labkit.practice.drills.upgrade import upgrade_incident_record
from labkit.practice.drills.variants import find_offer
from labkit.practice.exam.attempt import ExamAttempt
from labkit.records.course.course_copy import MARK
from labkit.records.labs.drill_records import read_records, record_path
from labkit.records.labs.incident_records import INCIDENT_VERSION, read_incident, save_incident
from tests.support.releases import RELEASES

from .test_updated_copies import run_release

pytestmark = pytest.mark.clean_home

WRITE_RECORDS = """
import pathlib
from labkit.lesson_labs.incident_records import IncidentRecord, save_incident
from labkit.recording.command_line import CommandLine
from labkit.recording.typed_history import record_typed

save_incident(IncidentRecord("volumes", 1, "", "/", [], "", variant_name="volumes-owner"))
save_incident(IncidentRecord("tunnel", 1, "", "/", [], ""))  # as it saves a record of 0.8.0
line = CommandLine(["docker", "stop", "web"])
record_typed("history:07", pathlib.Path.cwd(), line, lambda: 0, is_installed=True)
print("null")
"""
COPY_COURSE = """
import pathlib, sys
from labkit.coursecopy.learner_copy import copy_course

copy_course(pathlib.Path(sys.argv[1]))
print("null")
"""
LATER = "a later version of labkit has written it"


@pytest.fixture(autouse=True)
def paths(tmp_path, short_tmp, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    return LabPaths.from_environment()


def write(path, stored):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(stored))


def test_the_records_of_0_10_open(tmp_path):
    run_release(RELEASES["0.10.0"], WRITE_RECORDS, tmp_path)
    transcript = LessonTranscript("07", tmp_path, LabPaths.from_environment())
    transcript.begin()
    [command] = read_commands(transcript.entries()).values()
    assert (command.argv, command.status, command.omissions) == (["docker", "stop", "web"], 0, [])
    named = upgrade_incident_record(
        read_incident("volumes", LabPaths.from_environment()), find_offer("volumes")
    )
    assert (named.variant_name, named.version) == ("volumes-owner", INCIDENT_VERSION)
    save_incident(
        read_incident("tunnel", LabPaths.from_environment()), LabPaths.from_environment()
    )  # as Check does, which must not skip the upgrade
    offer = find_offer("tunnel")
    assert upgrade_incident_record(
        read_incident("tunnel", LabPaths.from_environment()), offer
    ).variant == offer.selected(1)


def test_a_copy_goes_back_and_forth_but_is_not_taken_from_a_later_labkit(tmp_path):
    copy = tmp_path / "course"
    for _ in range(2):
        run_release(RELEASES["0.10.0"], COPY_COURSE, tmp_path)
        assert read_manifest(copy).format == 1
        assert not copy_course(copy).trashed
        assert read_manifest(copy).format == FORMAT
    assert not list(copy.rglob("*.new.ipynb"))
    write(copy / MARK, {"format": FORMAT + 1})
    with pytest.raises(Conflict, match=LATER):
        copy_course(copy)
    assert json.loads((copy / MARK).read_text()) == {"format": FORMAT + 1}


@pytest.mark.parametrize("later", [{"version": 1000}, {"version": "2"}])
async def test_a_later_record_is_not_taken_for_a_damaged_one(paths, later):
    for path in ("incidents/volumes.json", "nodes.json", record_path(paths, "shop")):
        write(paths.home / path, later)
    transcript = LessonTranscript("07", paths.home, paths)
    transcript.path.parent.mkdir()
    transcript.add("start", **later)
    for read in (
        lambda: read_incident("volumes", LabPaths.from_environment()),
        lambda: read_records(paths),
        transcript.entries,
        lambda: upgrade_passes({"01/box": later}, SimpleNamespace(), {}, paths.home),
        lambda: upgrade_snapshot_record(later, paths.home / "snapshot.json"),
    ):
        with pytest.raises(Conflict, match=LATER):
            read()
    with pytest.raises(Conflict, match=LATER):
        await Nodes(paths, SimpleNamespace(), None).open()
    with pytest.raises(InvalidParameter, match=f"{LATER}; upgrade labkit"):
        ExamAttempt([later], 60)

"""What every incident's declaration must fulfil, and how its evidence is judged."""

import re
from collections import Counter
from types import SimpleNamespace

import pytest

from labkit.base.errors import NotFound
from labkit.client.selection import Selection
from labkit.lessons.checks.state.errors import NotGradableHere
from labkit.practice.drills import incident, session
from labkit.practice.drills.catalog import FAULTS, INCIDENT_OF, INCIDENTS
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import drill_of, evidence_of
from labkit.practice.drills.own_files import files_set_aside
from tests.tools.incidents import offer_of

SEEDS = range(10**9, 10**9 + 200)
each_incident = pytest.mark.parametrize("name", INCIDENTS)


def world_with(seed, answer="", target=""):
    return SimpleNamespace(
        seed=seed,
        target=target,
        variants={},
        exercise=None,
        answer=lambda _key: answer,
        require_user_ids=lambda: None,
    )


def test_no_two_kinds_share_a_name():
    declared = [v.name for i in INCIDENTS.values() for scene in i.scenes for v in scene.variants]
    assert sorted(declared) == sorted(INCIDENT_OF.keys() - FAULTS.keys())


@pytest.mark.release
@each_incident
def test_a_class_gets_every_variant_and_hardly_two_equal_answers(name):
    offer = offer_of(name)
    drills = [offer.drill(seed) for seed in SEEDS]
    assert len(offer.names) >= 3
    assert {drill.names[0] for drill in drills} == set(offer.names)
    [(_, most)] = Counter(evidence_of(drill).answer for drill in drills).most_common(1)
    assert most <= 5


@pytest.mark.long
@each_incident
def test_only_the_lab_shows_the_evidence(name, lab_paths):
    call = SimpleNamespace(name="%lab drill", selection=Selection(lab_paths))
    for seed in SEEDS[:20]:
        drill = drill_of(name, seed)
        evidence, [fault] = evidence_of(drill), drill.faults
        texts = [session.describe(call, drill, "/"), evidence.question, drill.fill(fault.cause)]
        for for_evidence in (False, True):
            texts += incident.hints(name, for_evidence=for_evidence)(world_with(seed))
        text = "\n".join(texts)
        assert not re.search(rf"(?<!\w){re.escape(evidence.answer)}(?!\w)", text), drill.names
        assert not re.findall(r"<(?!node>)[a-z_]+>", f"{text} {evidence.answer}"), drill.names
        assert drill.scene.first_hint
        assert fault.shows


@each_incident
def test_no_variant_gives_the_student_a_generated_script(name):
    """It names this computer's Python and lab, so the grader could not run the handed-in copy."""
    for drill in (drill_of(name, seed) for seed in SEEDS[:20]):
        scripts = [file for file in drill.given_files(broken=True) if file.endswith(".sh")]
        assert not (scripts and drill.scene.redeploy), drill.names


@pytest.mark.parametrize(
    ("form", "is_accepted"),
    [
        ("Deployment/{}", True),
        ("deployment.apps/{}", True),
        ("name: {}", True),
        ('"name": "{}",', True),
        ("TARGET={}", True),
        ("[{}]", True),
        ("/{}", True),
        ("{}/other", False),
        ("{}: other", False),
        ("other {}", False),
        ("[{} other]", False),
    ],
)
def test_evidence_is_accepted_as_a_command_prints_it(form, is_accepted):
    given = form.format(evidence_of(drill_of("scheduling", 4)).answer)
    assert incident.judge_evidence(world_with(4, given), "scheduling").passed == is_accepted


def test_an_incident_that_has_not_begun_has_lost_nothing(lab_paths, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(lab_paths.home))
    monkeypatch.setattr(Drill, "is_solved", lambda *_: False)
    world = world_with(4)
    world.variants = None  # as in a student's lab
    verdict = incident.judge_repair(world, "scheduling")
    assert (verdict.found, verdict.final, verdict.remedy) == ("it has not begun", True, None)


def test_evidence_is_accepted_as_people_type_it_and_a_list_of_guesses_is_not():
    right = evidence_of(drill_of("volumes", 5)).answer
    for given in (right, f' "{right}"\n', f"`{right.upper()}`"):
        assert incident.judge_evidence(world_with(5, given), "volumes").passed
    for given in ("", f"{right} other", right[:-1], evidence_of(drill_of("volumes", 6)).answer):
        assert not incident.judge_evidence(world_with(5, given), "volumes").passed


@pytest.mark.parametrize("kind", ["service-dns-name", "lifecycle-stale-lock"])
def test_the_telling_part_of_an_address_or_a_path_is_evidence_too(kind):
    [name] = [name for name in INCIDENTS if kind in INCIDENTS[name].variants]
    seed = next(seed for seed in SEEDS if drill_of(name, seed).names == (kind,))
    part = re.search(r"trial-\d+|run-\d+\.lock", evidence_of(drill_of(name, seed)).answer)[0]
    assert incident.judge_evidence(world_with(seed, part), name).passed
    assert not incident.judge_evidence(world_with(seed, part[:5]), name).passed


def test_an_incident_is_not_judged_on_another_engine():
    with pytest.raises(NotGradableHere, match="own lab"):
        incident.judge_repair(world_with(5, target="the engine at tcp://far"), "volumes")


def test_an_unknown_incident_is_answered_with_the_known_ones():
    with pytest.raises(NotFound) as error:
        drill_of("volume", 1)
    assert "volumes" in error.value.hint


@pytest.mark.parametrize("was_killed", [False, True])
def test_a_build_keeps_the_students_files(tmp_path, was_killed):
    directory = tmp_path / "drill-shop1"
    directory.mkdir()
    (directory / "Dockerfile").write_text("mine")
    if was_killed:
        directory.rename(tmp_path / ".drill-shop1.yours")
        directory.mkdir()
        (directory / "Dockerfile").write_text("edited after the kill")
    with files_set_aside(directory):
        directory.mkdir()
        for name in ("Dockerfile", "deleted-by-the-student"):
            (directory / name).write_text("original")
    assert {path.name: path.read_text() for path in directory.iterdir()} == {"Dockerfile": "mine"}
    others = [path for path in tmp_path.iterdir() if path != directory]
    kept = [(path / "Dockerfile").read_text() for path in others]
    assert kept == (["edited after the kill"] if was_killed else [])


@pytest.mark.parametrize("given", ["entry", "entry/file"])
@pytest.mark.parametrize("own_kind", ["link", "file", "directory"])
def test_a_build_keeps_what_the_student_put_in_place_of_a_given_path(tmp_path, given, own_kind):
    directory = tmp_path / "drill-shop1"
    directory.mkdir()
    own = directory / "entry"
    if own_kind == "link":
        own.symlink_to(tmp_path / "elsewhere")
    elif own_kind == "directory":
        own = own / "mine"
        own.parent.mkdir()
    own.write_text("mine")
    with files_set_aside(directory):
        (directory / given).parent.mkdir(parents=True)
        (directory / given).write_text("original")
    assert (own.read_text(), own.is_symlink()) == ("mine", own_kind == "link")
    assert not (directory / "entry/file").exists()


def test_a_build_removes_the_copy_that_a_killed_one_was_deleting(tmp_path):
    directory = tmp_path / "drill-shop1"
    for folder in (directory, tmp_path / ".drill-shop1.copied"):
        folder.mkdir()
        (folder / "Dockerfile").write_text("mine")
    with files_set_aside(directory):
        directory.mkdir()
    assert list(tmp_path.iterdir()) == [directory]
    assert (directory / "Dockerfile").read_text() == "mine"

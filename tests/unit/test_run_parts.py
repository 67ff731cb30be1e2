"""The workflows leave out no test, and a part is repeated only when its result no longer counts."""

import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections import Counter
from itertools import combinations, product
from pathlib import Path
from typing import get_args, get_type_hints

import pytest
import yaml

from tests.support.plugins.scheduling import read_journal, unit_of
from tests.support.plugins.tiers import TIERS, possible_tiers
from tests.tools import run_parts
from tests.tools.parts import BEHIND_MOCK_HUB, PARTS, RELEASE, Part
from tests.tools.run_parts import ROOT, Result, journal_of
from tests.tools.settings import LESSONS, SETTINGS, Setting, settings_of

WORKFLOWS = ROOT / ".github/workflows"
TEST_FILES = {str(path.relative_to(ROOT)) for path in ROOT.glob("tests/**/test_*.py")}


@pytest.fixture(autouse=True)
def results(tmp_path, monkeypatch):
    monkeypatch.setattr(run_parts, "RESULTS", tmp_path)


def runs_of(parts):
    """Return how often these parts run each file's tests of each tier, online or not."""
    runs = Counter()
    for part in parts:
        words = shlex.split(part.command)
        is_later_shard = "--shard" in words and not words[-1].startswith("1/")
        if "--tier" in words and not is_later_shard:
            arguments = words[words.index("pytest") + 1 :]
            tiers = arguments[arguments.index("--tier") + 1].split(",")
            runs.update(product(files_selected_by(arguments), tiers, ["online" in arguments]))
    return runs


def existing(tiers):
    """Return the files, tiers and networks for which there may be tests."""
    combinations = set()
    for file in TEST_FILES:
        for tier in possible_tiers(ROOT, file) & set(tiers):
            combinations.add((file, tier, False))
            if tier in ("long", "release") and re.search(
                r"mark\.online\b", (ROOT / file).read_text()
            ):
                combinations.add((file, tier, True))
    return combinations


def files_selected_by(arguments):
    named = [word for word in arguments if word.startswith("tests/")]
    ignored = [word.partition("=")[2] for word in arguments if word.startswith("--ignore=")]
    return files_in(named) - files_in(ignored)


def files_in(paths):
    prefixes = tuple(f"{Path(path)}/" for path in paths)
    return {file for file in TEST_FILES if f"{file}/".startswith(prefixes)}


def parts_of_workflow(name):
    """Return the parts in a workflow's matrix, from the command that GitHub runs to fill it."""
    caller = yaml.safe_load((WORKFLOWS / name).read_text())["jobs"]["parts"]
    jobs = yaml.safe_load((ROOT / caller["uses"]).read_text())["jobs"]
    assert jobs["run"]["strategy"]["matrix"] == {
        "part": "${{ fromJSON(needs.list.outputs.names) }}"
    }
    with tempfile.NamedTemporaryFile("r") as output:
        environment = {"GITHUB_OUTPUT": output.name, "SELECTION": caller["with"]["selection"]}
        environment["PATH"] = f"{Path(sys.executable).parent}:{os.defpath}"
        script = jobs["list"]["steps"][-1]["run"]
        subprocess.run(["sh", "-ec", script], cwd=ROOT, env=environment, check=True)
        return run_parts.select(json.loads(output.read().removeprefix("names=")))


def test_the_nightly_workflow_runs_every_test():
    parts = parts_of_workflow("nightly.yml")
    assert parts == PARTS
    assert runs_of(parts).keys() >= existing(TIERS) != set()


def test_the_release_workflow_runs_every_variant_and_every_recorded_answer():
    parts = parts_of_workflow("release.yml")
    assert parts == RELEASE
    runs = runs_of(parts)
    assert {runs[tests] for tests in existing(["quick", "long", "release"])} == {1}
    for name in ("test_incidents", "test_incident_levels", "test_exercise_answers"):
        [file] = [file for file in TEST_FILES - files_in(["tests/unit"]) if Path(file).stem == name]
        assert "release" in possible_tiers(ROOT, file)


def test_no_part_has_more_shards_than_its_tests_can_fill():
    """pytest fails in an empty shard. A file that is one unit goes to one shard whole."""
    overdivided = set()
    for part in PARTS:
        words = shlex.split(part.command)
        if part.is_pytest and "--shard" in words:
            count = int(words[words.index("--shard") + 1].partition("/")[2])
            units = set()
            for file in files_selected_by(words):
                names = re.findall(r"(?m)^def (test_\w+)", (ROOT / file).read_text())
                units |= {unit_of(f"{file}::{name}[{case}]") for name in names for case in "abcde"}
            if len(units) < count:
                overdivided.add(part.name)
    assert not overdivided


def test_a_release_runs_everything_behind_the_mock_hub_and_on_stand_ins():
    for lesson in LESSONS:
        assert {SETTINGS[name].images for name in settings_of(lesson)} == {"hub", "stand-ins"}
    for subject in ("tests/lab", "milestone"):
        commands = [part.command for part in RELEASE if subject in shlex.split(part.command)]
        online = {BEHIND_MOCK_HUB in command or "--online" in command for command in commands}
        assert online == {True, False}, subject


def test_a_release_waits_for_the_course_on_the_real_docker_hub():
    jobs = yaml.safe_load((WORKFLOWS / "release.yml").read_text())["jobs"]
    assert "docker-hub" in jobs["publish"]["needs"]
    assert "--internet" in (ROOT / jobs["docker-hub"]["uses"]).read_text()


@pytest.mark.parametrize(("status", "state", "runs"), [(0, "passed", 2), (1, "FAILED", 4)])
def test_a_part_runs_again_after_a_failure_or_a_change_of_its_inputs(tmp_path, status, state, runs):
    part = Part("sample", f"sh -c 'echo >>{tmp_path}/runs; exit {status}'", programs=())
    for files in ({}, {}, {"README.md": "1"}, {"labkit/cli/__init__.py": "1"}):
        run_parts.run(part, "commit", files)
    assert (tmp_path / "runs").read_text() == "\n" * runs
    assert run_parts.describe(part, files).split()[:3] == ["sample", state, "commit"]
    assert "changed, such as labkit/cli/__init__.py" in run_parts.describe(part, {})


@pytest.mark.parametrize(
    ("changed", "outcome", "kept"),
    [
        ("docs/students.md", "passed", ["test[07-volumes]", "test[15-pods]"]),
        ("docs/students.md", "failed", []),
        ("labkit/cli/__init__.py", "passed", []),
        ("notebooks/15-pods.checks.py", "failed", ["test[07-volumes]"]),
        ("exercises/07-volumes/checks.py", "passed", ["test[15-pods]"]),
        ("exercises/07-volumes/checks.py", "failed", []),
    ],
)
def test_a_part_keeps_what_a_change_cannot_affect_but_retries_no_failure(changed, outcome, kept):
    part = Part("sample", "true", programs=(), is_per_lesson=True)
    Result("first", "unfinished", inputs=run_parts.inputs_of(part, {})).write(part)
    journal_of(part).write_text(f"passed test[07-volumes]\n{outcome} test[15-pods]\n")
    run_parts.run(part, "second", {changed: "1"})
    assert list(read_journal(journal_of(part))) == kept


def test_prose_voids_only_the_parts_that_read_it():
    def readers(path):
        return {part.name for part in RELEASE if path in run_parts.inputs_of(part, {path: ""})}

    assert readers("docs/students.md") == {"check", "unit"}
    assert readers("README.md") == {"check", "unit", "readme"}


def test_every_pair_of_conditions_meets_in_a_chapter_and_in_an_exercise():
    values = {name: get_args(kind) for name, kind in get_type_hints(Setting).items()}
    for directory in ("notebooks/", "exercises/"):
        used = set()
        for lesson in LESSONS:
            if lesson.startswith(directory):
                used |= {SETTINGS[name] for name in settings_of(lesson)}
        for first, second in combinations(values, 2):
            pairs = {(getattr(setting, first), getattr(setting, second)) for setting in used}
            assert pairs == set(product(values[first], values[second])), (first, second)


def test_the_runs_of_a_lesson_differ_in_three_conditions_or_more():
    for lesson in LESSONS:
        conditions = zip(*(SETTINGS[name] for name in settings_of(lesson)), strict=True)
        assert len([values for values in conditions if len({*values}) > 1]) >= 3, lesson


def test_a_name_selects_its_shards_and_no_other_part():
    names = [part.name for part in run_parts.select(["rootless", "slow-lab-2"])]
    assert {"rootless-1", "rootless-2", "slow-lab-2"} <= set(names)
    assert {"rootless-outbound", "slow-lab-1"}.isdisjoint(names)
    with pytest.raises(SystemExit, match="no part 'slow'"):
        run_parts.select(["slow"])

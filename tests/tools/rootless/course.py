"""Run chapters, reference solutions, rehearsals, milestones and drills as this user.

    python -m tests.tools.rootless.course [--no-stand-ins] [--verbose] [ITEM...]

An item is chapter:NN, solution:NN, rehearsal:NN, milestone:N, drill or containers. Without its
number, it stands for all of that kind; the last two may be followed by a colon and an expression of
`pytest -k`. Without items, everything runs. Chapters and exercises share one home, as a student's
do. An item may be skipped only for a stated reason; the exit status is 1 if any fails.

The item workshop walks only that route's parts, in its order, in one new copy of the course.

Behind the mock internet, the table also has each item's counted pulls and downloaded megabytes, and
the items network:cut and network:connect change the connection for those that follow. The item
images:fetch prepares for work without a network, as a student does.
"""

import argparse
import json
import logging
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
import traceback
from pathlib import Path

from labkit.base.dockerapi.labels import STAND_IN_LABEL
from labkit.base.kubeapi.programs import UPSTREAM_NEED, installed_programs
from labkit.client import ensure_daemon
from labkit.client.spawn import daemon_environment
from labkit.host.isolation.cgroups import find_layout
from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.copy.learner_copy import choose_route, copy_course
from labkit.practice.project.files import catch_up
from labkit.practice.project.milestones import MILESTONES
from labkit.records.course.course_config import load_course
from labkit.records.course.markup import source_of
from labkit.records.labs.labs import all_labs
from tests.course.conftest import ROOT, clients, remove_everything, temporary_lab
from tests.support.learners.kernel import Kernel
from tests.support.learners.learner import Learner
from tests.support.online.control import control, is_behind_mock
from tests.support.plugins.scheduling import shard
from tests.support.plugins.skips import LIST, is_listed

LOG = logging.getLogger(__name__)
LABKIT = (sys.executable, "-m", "labkit.cli")
PYTEST = (sys.executable, "-m", "pytest", "-q", "-rsf", "-p", "no:cacheprovider")
SKIPPED_TEST = re.compile(r"^SKIPPED \S+ \S+ (.*)", re.MULTILINE)
SKIPPED_CELL = re.compile(r"^--- (?:run|answer) (\S+).*\n→ Skipped: (.*)", re.MULTILINE)


def run(*argv, cwd=ROOT):
    process = subprocess.run(argv, cwd=cwd, capture_output=True, text=True, check=False)
    assert process.returncode == 0, process.stdout + process.stderr
    return process.stdout


def summary(skips):
    """Return an item's entry in the table, and the reasons for what it left out."""
    entry = f"skips {' '.join(dict.fromkeys(skips))}" if skips else "whole"
    return entry, skips


def chapter(number, paths, directory):
    return summary(walk(number, (), paths, copy_course(directory).folder))


def workshop(_argument, paths, directory):
    copy = copy_course(directory).folder
    choose_route("workshop", copy)
    route, skips = load_course(ROOT).routes["workshop"], []
    for number in route.chapters:
        skips += walk(number, route.parts.get(number, ()), paths, copy)
    page = (copy / "start.md").read_text()
    assert skips or "Choose what comes next" in page, page
    return summary(skips)


def walk(number, parts, paths, copy):
    """Work through some parts of a chapter, or all, and return what the machine has skipped."""
    log = []
    learner = Learner(paths, copy / "notebooks", number, plain=True, thorough=False, log=log.append)
    problems = learner.walk(*parts)
    LOG.info("\n".join(log))
    assert not problems, learner.report()
    return [f"{cell}: {why}" for cell, why in SKIPPED_CELL.findall("\n".join(log))]


def exercise_copy(number, directory):
    """Copy an exercise's directory, with the reference solution as the student's notebook."""
    (source,) = ROOT.glob(f"exercises/{number}*")
    folder = shutil.copytree(source, directory / source.name)
    return (folder / "solution.ipynb").replace(folder / f"{source.name}.ipynb")


def solution(number, _paths, directory):
    notebook = exercise_copy(number, directory)
    settings = tomllib.loads(notebook.with_name("exercise.toml").read_text())
    if UPSTREAM_NEED in settings.get("needs", ()) and not installed_programs():
        return summary(["everything: needs etcd and the Kubernetes servers on PATH"])
    kernel, outputs = Kernel(notebook.parent), []
    try:
        for cell in json.loads(notebook.read_text())["cells"]:
            if cell["cell_type"] == "code":
                shown = kernel.run(source_of(cell), cell["id"])
                assert not shown.errors, shown.text
                outputs += [output.get("data", {}) for output in shown.outputs]
    finally:
        kernel.close()
    report = [output[MIME_TYPE] for output in outputs if MIME_TYPE in output][-1]
    others = [check for check in report["checks"] if check["state"] != "passed"]
    assert all(check["state"] == "ungradable" for check in others), json.dumps(others, indent=1)
    if others:
        return summary([f"{check['title']} ({check['problem']})" for check in others])
    return f"{report['score']:g} of {report['max']:g}", []


def rehearsal(number, _paths, directory):
    (source,) = ROOT.glob(f"exercises/{number}*")
    folder = directory / source.name
    folder.mkdir()
    shutil.copyfile(source / "solution.ipynb", folder / f"{source.name}.ipynb")
    return rehearse(folder)


def milestone(number, _paths, directory):
    run(*LABKIT, "project", "assign", number, "milestone", cwd=directory)
    run(*LABKIT, "exercise", "release", "milestone", cwd=directory)
    folder = directory / "release/milestone"
    catch_up(folder / "project", int(number))
    return rehearse(folder)


def rehearse(folder):
    report = json.loads(run(*LABKIT, "rehearse", "--json", cwd=folder))
    if report["score"] is None and re.search("cannot enforce|has no cgroups", report["reason"]):
        return summary([f"the mark: {report['reason']}"])
    assert report["score"] == report["max"], json.dumps(report, indent=1)
    return f"{report['score']:g} of {report['max']:g}", []


def pytest(path, expression):
    return summary(SKIPPED_TEST.findall(run(*PYTEST, path, "-k", expression)))


IN_THE_LAB = {kind.__name__: kind for kind in (chapter, workshop, solution, rehearsal, milestone)}
TEST_FILES = {
    "drill": "tests/lab/practice/drills/test_drills.py",
    "containers": "tests/lab/daemon/docker_host/test_rootless_containers.py",
}


def all_items():
    chapters = sorted(path.name[:2] for path in ROOT.glob("notebooks/[0-9]*.ipynb"))
    exercises = sorted(path.name[:2] for path in ROOT.glob("exercises/[0-9]*"))
    exercises += sorted(path.name for path in ROOT.glob("exercises/build-*"))
    return [
        *(f"chapter:{number}" for number in chapters),
        *(f"{kind}:{number}" for number in exercises for kind in ("solution", "rehearsal")),
        *(f"milestone:{entry.number}" for entry in MILESTONES),
        "workshop",
        *TEST_FILES,
    ]


def expand(items):
    """Replace each kind without a number by all its items."""
    expanded = []
    for item in items:
        numbered = [other for other in all_items() if other.startswith(f"{item}:")]
        expanded += numbered or [item]
    return expanded


def stand_ins(paths):
    """Return the names of the lab's stand-ins, except the pods' sandbox, which is always one."""
    with clients(paths) as (docker, _):
        query = {"filters": json.dumps({"label": [STAND_IN_LABEL]})}
        images = docker.json("GET", "/images/json", query=query)
    return [tag for image in images for tag in image["RepoTags"] or () if "/pause:" not in tag]


def assert_no_stand_ins(paths):
    """A failed pull falls back to a stand-in, with which a lesson would pass too."""
    lessons = [lab.paths for lab in all_labs(paths) if not lab.is_temporary]
    for lab in map(ensure_daemon, [paths, *lessons]):
        assert not stand_ins(lab), f"stand-ins were used: {stand_ins(lab)}"


def traffic():
    """Return the pulls and bytes that the mock internet has counted."""
    hub = control()
    return hub["pulls"], hub["image_bytes"] + hub["package_bytes"]


def run_item(item, paths, is_online):
    """Return an item's entry in the table and its skips, or raise an exception if it fails."""
    kind, _, argument = item.partition(":")
    if kind in TEST_FILES:
        return pytest(TEST_FILES[kind], argument)
    if kind == "network":
        control(argument)
        return "done", []
    ensure_daemon(paths)
    if item == "images:fetch":
        fetch = [sys.executable, "-m", "labkit.cli", "images", "fetch"]
        subprocess.run(fetch, env=daemon_environment(paths), stdout=sys.stderr, check=True)
        return "done", []
    with tempfile.TemporaryDirectory() as directory:
        try:
            result = IN_THE_LAB[kind](argument, paths, Path(directory))
            if is_online:
                assert_no_stand_ins(paths)
            return result
        finally:
            remove_everything(paths)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--no-stand-ins", action="store_true", default=is_behind_mock())
    parser.add_argument("items", nargs="*", default=all_items())
    parser.add_argument("--verbose", action="store_true", help="print each chapter's transcript")
    parser.add_argument("--shard", type=shard, default="1/1", help="run the Ith of N shares")
    parser.add_argument("--listed-skips", action="store_true", help=f"fail on skips not in {LIST}")
    parser.add_argument("--model-answers", action="store_true", help="give no other answers")
    args = parser.parse_args()
    Learner.only_model_answers = args.model_answers
    number, count = args.shard
    if args.verbose:
        LOG.addHandler(logging.StreamHandler())
        LOG.setLevel(logging.INFO)
    print(f"uid {os.getuid()}, Linux {os.uname().release}, cgroups: {find_layout().kind}\n")
    columns = ["item", "result", "seconds"]
    if is_behind_mock():
        columns += ["pulls", "MB"]
    print_row(columns)
    print_row(["---"] * len(columns))
    failures = earlier_pulls = earlier_bytes = 0
    with temporary_lab() as paths:
        for item in expand(args.items)[number - 1 :: count]:
            start = time.monotonic()
            try:
                result, skips = run_item(item, paths, args.no_stand_ins)
                if args.listed_skips:
                    unlisted = [skip for skip in skips if not is_listed(ROOT, item, skip)]
                    assert not unlisted, f"{LIST} does not explain these skips: {unlisted}"
            except Exception:  # noqa: BLE001  # the other items still run
                print(f"{item}: {traceback.format_exc()[-8000:]}", file=sys.stderr, flush=True)
                result, failures = "FAILED", failures + 1
            row = [item, result, f"{time.monotonic() - start:.0f}"]
            if is_behind_mock():
                pulls, size = traffic()
                row += [" ".join(pulls[earlier_pulls:]), f"{(size - earlier_bytes) / 1e6:.1f}"]
                earlier_pulls, earlier_bytes = len(pulls), size
            print_row(row)
    return 1 if failures else 0


def print_row(cells):
    print(f"| {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    sys.exit(main())

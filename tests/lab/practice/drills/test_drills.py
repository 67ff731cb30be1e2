"""Drills in a real lab: healthy passes, broken fails, the repair passes, and a fake fails."""

from __future__ import annotations

import contextlib
import functools
import itertools
import json
import os
import re
import subprocess
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import pytest

from labkit.base.errors import Conflict
from labkit.base.kubeapi.programs import find_program
from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.host.isolation.idmap import has_subordinate_ids
from labkit.lessons.checks.checklist import row_of
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.lessons.checks.state.world import World
from labkit.lessons.progress.review import cards
from labkit.lessons.progress.store import TOPICS
from labkit.practice.drills.assignment import judge_assignment
from labkit.practice.drills.catalog import FAULTS, SHOPS
from labkit.practice.drills.catalog.kube_requirements import ROLLED_OUT
from labkit.practice.drills.catalog.shop import COMPANIONS_RUN, PAGE
from labkit.practice.drills.drill import Drill, choose_drill, topic_of_fault
from labkit.practice.drills.model import Goal
from labkit.practice.drills.runner import Runner
from labkit.practice.exam.cli import DOMAINS, choose_tasks
from labkit.records.course.course_directory import course_files
from tests.lab.conftest import Lab, private_lab
from tests.support.kustomize import need_kustomize_for
from tests.support.online.control import is_behind_mock
from tests.support.seed import SEED
from tests.tools.rootless.course import assert_no_stand_ins

from .drill_advice import assert_advice_agrees
from .drill_connections import CONNECTION_FAULTS, assert_is_diagnosed
from .drill_fakes import (
    FAKES,
    OTHER_REPAIRS,
    REFUSED_IN,
    STATIC_FAKES,
    WRONG_REPAIRS,
    Wrong,
    wrong_answers,
)

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox]

TIERS = {
    "loopback-bind": pytest.mark.long,
    "volume-name": pytest.mark.long,
    "kube-route-port": pytest.mark.release,  # a Service whose endpoints are in another namespace
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab() as lab:
        assert labkit(lab, Path("/"), "docker pull -q busybox").returncode == 0
        probe = labkit(lab, Path("/"), "docker run --rm --network none busybox chown 1999 /tmp")
        if probe.returncode:
            pytest.skip("the lab has no range of user IDs, which the shop's user needs")
        yield lab
        if is_behind_mock():
            assert_no_stand_ins(lab.paths)


@pytest.fixture(autouse=True)
def in_lab(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_HOST", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, lab.env[name])


def labkit(lab: Lab, cwd: Path, line: str) -> subprocess.CompletedProcess[str]:
    env = {name: value for name, value in lab.env.items() if name != "KUBECONFIG"}
    command = [sys.executable, "-m", "labkit.cli", *line.split()]
    return subprocess.run(
        command, env=env, cwd=cwd, capture_output=True, text=True, timeout=900, check=False
    )


def inventory(runner: Runner) -> list[str]:
    listing = "docker ps -aq\ndocker images -aq\ndocker volume ls -q\n"
    listing += "docker network ls --format {{.Name}}\ndocker info -f {{.Swarm.LocalNodeState}}"
    if runner.drill.scene.platform == "kubernetes":
        listing = "kubectl get namespaces,crds,nodes,storageclasses -o name"
    # The first swarm's gateway bridge stays, as with Docker, and so do the cluster's add-ons.
    names = set(runner.run(listing).split()) - {"docker_gwbridge", "namespace/ingress-nginx"}
    return sorted(name for name in names if not name.endswith(".gateway.networking.k8s.io"))


@contextlib.contextmanager
def built(drill: Drill, parent: Path, *, broken: bool = True) -> Iterator[Runner]:
    with contextlib.closing(Runner(drill, parent, Selection.from_environment())) as runner:
        needs_limit = any("memory" in fault.needs for fault in drill.faults)
        if needs_limit and runner.run("docker info -f {{.MemoryLimit}}").strip() != "true":
            pytest.skip("the lab does not enforce memory limits")
        if drill.faults[0].repair.startswith("helm ") and not find_program("helm"):
            pytest.skip("Helm is not installed")
        need_kustomize_for(drill)
        runner.ensure_unused()
        before = inventory(runner)
        try:
            runner.build(broken=broken)
            yield runner
        finally:
            runner.remove()
        assert inventory(runner) == before
        assert not runner.directory.exists()


def settling_time_s(drill: Drill) -> float:
    """Return how long to watch for what an orchestrator does after a command has returned."""
    return 0.0 if drill.scene.name == "docker" else 2.0


def eventually(condition: Callable[[], bool]) -> bool:
    return wait_until(condition, 90, every_s=0.5)


def passes_within(runner: Runner, seconds: float) -> bool:
    return wait_until(lambda: runner.drill.is_solved(runner.world), seconds, every_s=0.5)


def assert_passes(runner: Runner) -> None:
    assert passes_within(runner, 90), [
        verdict for verdict in runner.drill.verdicts(runner.world) if not verdict.passed
    ]


def problems(runner: Runner) -> str:
    checklist = runner.check()
    return "" if checklist.outcome == "met" else checklist.text


def attempt(runner: Runner, repair: str | tuple[str, ...]) -> None:
    """Run a script, or replace pairs of texts in the broken files and deploy them."""
    drill = runner.drill
    if isinstance(repair, str):
        runner.run(repair)
        return
    files = drill.files(broken=True)
    for old, new in zip(map(drill.fill, repair[::2]), map(drill.fill, repair[1::2]), strict=True):
        assert sum(text.count(old) for text in files.values()) == 1, old
        files = {path: text.replace(old, new) for path, text in files.items()}
    if drill.scene.name == "compose":
        runner.write(files)
        runner.run(f"{drill.scene.deploy} --build", check=False)
    else:
        runner.deploy(files, check=False)


def kind_of(problem: str) -> str:
    """Return what a visitor can tell apart. A proxy and its client time out at the same time."""
    kinds = {"502|timed out|Terminated": "error", "can't connect|bad address": "no server"}
    return next((kind for pattern, kind in kinds.items() if re.search(pattern, problem)), problem)


def assert_shows_its_fault(runner: Runner) -> None:
    """Assert that a new drill is broken as its description says, and as its files do or do not."""
    drill = runner.drill
    [fault] = drill.faults
    verdict = drill.judge(fault.breaks, runner.world)
    assert not verdict.passed
    if not fault.is_task:
        assert not fault.http_status or f" {fault.http_status} " in verdict.found
        assert runner.diagnose(fault)
    if seconds := settling_time_s(drill):  # it is not merely still starting
        assert not passes_within(runner, seconds)
    if drill.scene.url:
        assert kind_of(runner.observation) == kind_of(drill.judge(PAGE, runner.world).found)
    if fault.name in CONNECTION_FAULTS:
        assert_is_diagnosed(runner)
    assert_advice_agrees(runner)
    if fault.in_state:
        given = {path.name: path.read_text() for path in runner.directory.iterdir()}
        assert given == drill.given_files(broken=False)
        assert "deploy.sh" not in given


def drill_with(name: str) -> Drill:
    """Return a drill of one kind. Consecutive values of SEED alternate its topology."""
    print(f"LABKIT_TEST_SEED={SEED}")
    is_proxied = bool((zlib.crc32(name.encode()) + SEED) % 2)
    needs_wiki = "<wiki>" in str(wrong_answers(name))

    def fits(drill: Drill) -> bool:
        if needs_wiki and "wiki" not in drill.values:
            return False
        return not drill.scene.url or ("proxy" in drill.values) == is_proxied

    seeds = itertools.count(zlib.crc32(f"{name} {SEED}".encode()))
    return next(filter(fits, (Drill(seed, (name,)) for seed in seeds)))


def cases(names: Iterable[str]) -> list[object]:
    return [pytest.param(name, marks=TIERS.get(name, pytest.mark.slow)) for name in names]


def assert_refuses(runner: Runner, answer: Wrong) -> set[str]:
    """Assert that an answer is refused for its reasons, and return those requirements' titles."""
    drill = runner.drill
    reasons = [runner.fill(reason) for reason in answer.reasons]
    unmet: dict[str, str] = {}

    def is_refused() -> bool:
        nonlocal unmet
        if any(reason in ("no longer true", "on 1 of 2 nodes") for reason in reasons):
            checklist = runner.check()
        else:
            checklist = drill.evaluate(runner.world, drill.requirements)
        assert not checklist.first_not_judged, checklist.text
        unmet = {r.check.title: row_of(r).text for r in checklist.results if r.outcome == "unmet"}
        return all(reason in "".join(unmet.values()) for reason in reasons)

    attempt(runner, answer.repair)
    assert eventually(is_refused), "\n".join([*reasons, *unmet.values()])
    if any(reason.startswith("✗") for reason in reasons):  # it may merely be starting
        assert not passes_within(runner, settling_time_s(drill))
    return {title for title, text in unmet.items() if any(reason in text for reason in reasons)}


def assert_refuses_fake(runner: Runner, fake: str | tuple[str, ...]) -> None:
    drill = runner.drill
    is_outage = drill.faults[0].breaks is PAGE
    attempt(runner, fake)
    # The fake must have taken effect, or the check would fail for the original reason.
    if is_outage:
        page = drill.fill("<item> <price>")
        assert eventually(lambda: page in runner.run(drill.visit, check=False))
    if "template:" in fake or " set " in fake:
        assert eventually(lambda: drill.judge(ROLLED_OUT, runner.world).passed)
    assert not passes_within(runner, 0 if is_outage else settling_time_s(drill))
    assert drill.evaluate(runner.world, drill.requirements).outcome == "unmet"


def goals_to_refuse(name: str) -> list[Goal]:
    """Return the requirements that a wrong answer to this kind must fail.

    Over all kinds, these are all requirements except those that a broken shop already fails.
    """
    kinds: dict[Goal, str] = {}
    for kind, (scene, fault) in FAULTS.items():
        standing = (*scene.goals, COMPANIONS_RUN) if scene.url else ()
        for goal in (*standing, fault.breaks, *fault.keeps):
            if goal not in kinds or goal.title.startswith(REFUSED_IN.get(kind, ())):
                kinds[goal] = kind
    broken = {fault.breaks for _, fault in FAULTS.values() if not fault.is_task}
    return [goal for goal, kind in kinds.items() if kind == name and goal not in broken]


def replaces_everything(drill: Drill, repair: str | tuple[str, ...]) -> bool:
    """Return whether an attempt has the same effect whatever was tried before it."""
    [fault] = drill.faults
    redeploys = isinstance(repair, tuple) and drill.scene.name == "docker"
    has_later_step = fault.after
    return (
        redeploys and not has_later_step and fault.name != "stale-tag"
    )  # the right tag would stay


@pytest.mark.parametrize("name", cases(FAULTS))
def test_only_a_real_repair_passes(name: str, tmp_path: Path) -> None:
    """One build serves all attempts, except those that act on the broken state."""
    drill = drill_with(name)
    fake, answers = FAKES.get(name, ""), wrong_answers(name)
    refused: set[str] = set()
    with built(drill, tmp_path) as runner:
        assert_shows_its_fault(runner)
        runner.repair()
        assert_passes(runner)
        assert not problems(runner)
        for answer in answers:
            if replaces_everything(drill, answer.repair):
                refused |= assert_refuses(runner, answer)
        if replaces_everything(drill, fake):
            assert_refuses_fake(runner, fake)
    for answer in answers:
        if not replaces_everything(drill, answer.repair):
            with built(drill, tmp_path) as runner:
                refused |= assert_refuses(runner, answer)
    if fake and not replaces_everything(drill, fake):
        with built(drill, tmp_path) as runner:
            assert_refuses_fake(runner, fake)
    untested = {drill.fill(goal.title) for goal in goals_to_refuse(name)} - refused
    assert not untested, "add a wrong answer that fails these to drill_fakes.py"


def test_a_namespace_that_is_still_being_removed_is_named_as_that(tmp_path: Path) -> None:
    drill = drill_with("kube-service-selector")
    finalizers = (
        """kubectl patch namespace <app> --type merge -p '{"metadata":{"finalizers":%s}}'"""
    )
    with contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner:
        runner.ensure_unused()
        runner.run("kubectl create namespace <app>")
        with pytest.raises(Conflict, match="already exists"):
            runner.ensure_unused()
        runner.run(finalizers % '["example.com/hold"]')
        runner.run("kubectl delete namespace <app> --wait=false")
        with pytest.raises(Conflict, match="is still being removed"):
            runner.ensure_unused()
        runner.run(finalizers % "null")
        assert eventually(lambda: not runner.namespace_phase(drill.values["app"]))
        runner.ensure_unused()


@pytest.mark.parametrize("name", cases(scene.variants[0].name for scene in SHOPS))
def test_the_healthy_shop_passes_and_a_prepared_page_does_not(name: str, tmp_path: Path) -> None:
    with built(drill_with(name), tmp_path, broken=False) as runner:
        assert_passes(runner)
        fake = STATIC_FAKES[runner.drill.scene.name]
        assert_refuses(runner, Wrong(fake, ("the order did not reach",)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "api"),
    [
        ("localhost-url", "<api>"),
        ("compose-override-file", "<api>-1"),
    ],
)
def test_a_repair_with_a_hard_coded_ip_address_is_flagged(
    name: str, api: str, tmp_path: Path
) -> None:
    with built(drill_with(name), tmp_path) as runner:
        template = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
        address = runner.run(f"docker inspect -f '{template}' {api}").strip()
        attempt(runner, ("localhost", address))
        assert_passes(runner)
        assert "no longer true" in problems(runner)


@pytest.mark.slow
@pytest.mark.parametrize("name", OTHER_REPAIRS)
def test_another_right_repair_passes(name: str, tmp_path: Path) -> None:
    with built(drill_with(name), tmp_path) as runner:
        attempt(runner, OTHER_REPAIRS[name])
        assert_passes(runner)
        assert not problems(runner)


@pytest.mark.parametrize(
    "name",
    # For the other kinds, the healthy system is the shop's, or what the repair deploys.
    cases(
        n for n, (_, f) in FAULTS.items() if (f.extra or f.healthy) and f.repair and not f.is_task
    ),
)
def test_the_healthy_system_passes(name: str, tmp_path: Path) -> None:
    with built(drill_with(name), tmp_path, broken=False) as runner:
        assert_passes(runner)


@pytest.mark.slow
@pytest.mark.parametrize("topic", TOPICS)
@pytest.mark.parametrize("seed", range(2))
def test_three_faults_at_once_can_be_repaired(topic: str, seed: int, tmp_path: Path) -> None:
    with built(choose_drill(seed, topic, 3), tmp_path) as runner:
        assert not passes_within(runner, 0)
        runner.repair()
        assert_passes(runner)


@pytest.mark.slow
def test_a_drill_without_a_script_keeps_the_learners_own(lab: Lab, tmp_path: Path) -> None:
    brief = labkit(lab, tmp_path, "drill --kind volume-read-only --seed 7").stdout
    assert "started by hand" in brief
    assert "502 Bad Gateway" in brief
    [directory] = tmp_path.iterdir()
    assert not (directory / "deploy.sh").exists()
    (directory / "deploy.sh").write_text("# mine")
    edited = min(path for path in directory.iterdir() if path.name != "deploy.sh")
    edited.write_text("# my repair")
    output = labkit(lab, tmp_path, "drill stop").stdout
    assert "kept the files that you added" in output
    assert f"moved to the trash: your version of {directory.name}/{edited.name} (" in output
    trashed = lab.paths.home.glob(f"trash/*/data/{edited.name}")
    assert "# my repair" in [path.read_text() for path in trashed]
    assert [path.name for path in directory.iterdir()] == ["deploy.sh"]


def test_a_drill_in_a_terminal(lab: Lab, tmp_path: Path) -> None:
    drill = Drill(7, ("localhost-url",))
    brief = labkit(lab, tmp_path, "drill --kind localhost-url --seed 7").stdout
    assert "Report:" in brief
    assert "localhost" not in brief
    directory = tmp_path / drill.values["directory"]
    settings = directory / "web.env"
    settings.write_text(settings.read_text().replace("localhost", drill.values["api"]))
    subprocess.run(["sh", directory / "deploy.sh"], env=lab.env, check=True, capture_output=True)
    check = labkit(lab, tmp_path, "drill check")
    assert check.returncode == 0, check.stdout
    assert "chapter 08" in check.stdout
    solution = labkit(lab, directory, "drill solution").stdout
    assert f"request to http://localhost:{drill.values['api_port']} failed" in solution
    assert not list(tmp_path.iterdir())
    assert "networks    1 of 1 right" in labkit(lab, tmp_path, "review").stdout


@pytest.mark.slow
def test_a_hint_skips_a_repaired_fault_and_counts_only_against_its_own(
    lab: Lab, tmp_path: Path
) -> None:
    names = ("localhost-url", "loopback-bind")
    drills = (choose_drill(seed, "networks", 2) for seed in itertools.count())
    drill = next(drill for drill in drills if drill.names == names)
    repaired, remaining = drill.faults
    assert not labkit(lab, tmp_path, f"drill networks --faults 2 --seed {drill.seed}").returncode
    with contextlib.closing(
        Runner(Drill(drill.seed, names[1:]), tmp_path, Selection.from_environment())
    ) as runner:
        runner.write(runner.drill.files(broken=True))
        runner.run(drill.scene.deploy)
        labkit(lab, tmp_path, "drill hint")
        hints = " ".join(labkit(lab, tmp_path, "drill hint").stdout.split())
        assert remaining.hint in hints
        assert repaired.hint not in hints
        runner.repair()
        assert_passes(runner)
    assert "now holds" in labkit(lab, tmp_path, "drill hint").stdout
    assert "Solved." in labkit(lab, tmp_path, "drill check").stdout
    results = {card.key: card.was_right for card in cards(course_files())}
    assert [results[f"drill:{name}"] for name in names] == [True, False]
    assert not labkit(lab, tmp_path, "drill stop").returncode


@pytest.mark.slow
def test_an_exam_counts_what_was_recorded_in_time(lab: Lab, tmp_path: Path) -> None:
    tasks = choose_tasks(5)
    assert "120 min left" in labkit(lab, tmp_path, "exam start --seed 5").stdout
    for number in (1, 2):
        assert f"Task {number} of 16" in labkit(lab, tmp_path, f"exam task {number}").stdout
        with contextlib.closing(
            Runner(tasks[number - 1], tmp_path, Selection.from_environment())
        ) as runner:
            runner.repair()
            assert_passes(runner)
    path = lab.paths.home / "answers/practice.json"
    stored = json.loads(path.read_text())
    stored["exam"]["ends"] -= 3 * 3600
    path.write_text(json.dumps(stored))
    assert "the time is up" in labkit(lab, tmp_path, "exam submit").stderr
    _, weight, count = DOMAINS[tasks[0].faults[0].domain]
    assert f"Score: {weight / count:.0f}%" in labkit(lab, tmp_path, "exam finish").stdout
    result = labkit(lab, tmp_path, "exam finish").stdout
    assert f"✗ {tasks[1].fill(tasks[1].faults[0].breaks.title)}" in result
    assert "Taught in chapter" in result
    output = json.loads(path.read_text())["exam"]["outputs"]["2"]
    assert output.splitlines()[-1] in result
    assert f"{tasks[1].values['app']}copy" not in result
    assert "Solved." in labkit(lab, tmp_path, "exam check 2").stdout
    assert "Drills missed" not in labkit(lab, tmp_path, "review").stdout
    solution = labkit(lab, tmp_path, "exam solution 2")
    assert f"-n {tasks[1].values['app']}copy" in solution.stdout, solution.stderr
    assert labkit(lab, tmp_path, "exam finish").stdout == result
    assert "exam start --replace" in labkit(lab, tmp_path, "exam start").stderr
    assert tasks[0].values["app"] in labkit(lab, tmp_path, "kubectl get namespaces").stdout
    assert "120 min left" in labkit(lab, tmp_path, "exam start --replace").stdout
    assert tasks[0].values["app"] not in labkit(lab, tmp_path, "kubectl get namespaces").stdout
    assert "Score: 0%" in labkit(lab, tmp_path, "exam finish").stdout
    assert not labkit(lab, tmp_path, "exam remove").returncode


@pytest.mark.slow
@pytest.mark.parametrize("name", ["stale-hosts-entry", "kube-service-selector"])
def test_the_grader_refuses_a_repair_of_a_live_container(
    lab: Lab, name: str, tmp_path: Path
) -> None:
    topic = topic_of_fault(name)
    drills = (choose_drill(seed, topic, 1, assigned=True) for seed in itertools.count())
    drill = next(drill for drill in drills if drill.names == (name,))
    # These are the clients that the grader has: no command line, and no kubeconfig.
    sockets = (lab.paths.docker_socket, lab.paths.lab_socket)
    clients = (BoundedHttpClient(functools.partial(connect_unix, path)) for path in sockets)
    world = World(*clients, seed=drill.seed)
    with built(drill, tmp_path) as runner:
        attempt(runner, WRONG_REPAIRS[name][0])
        assert_passes(runner)
        [verdict] = judge_assignment(world, topic, 1)
        assert not verdict.passed
        assert "no longer true" in verdict.found


@pytest.mark.slow
@pytest.mark.parametrize("topic", ["networks", "kubernetes"])
def test_an_assignment_validates(lab: Lab, topic: str, tmp_path: Path) -> None:
    """In the grader, the solution gets all points with two seeds, and the blank notebook none."""
    pytest.importorskip("papermill")
    if os.geteuid() and not has_subordinate_ids():
        pytest.skip("this user has no range of user IDs")
    assert labkit(lab, tmp_path, f"drill assign {topic} week").returncode == 0
    validated = labkit(lab, tmp_path, "exercise validate week")
    assert validated.returncode == 0, validated.stdout + validated.stderr

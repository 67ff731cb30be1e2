"""From a fault's injection to its repair, `explain` gives no all-clear, and afterwards no fault.

The faults are those of the drills, of the recorded Pods and of the recorded swarms. What acts when
is decided here, by the drills' checks and by the standard APIs, and never by `explain`'s own code.
Faults that are independent share a lab, and one answer about that lab serves them all.
"""

from __future__ import annotations

import contextlib
import multiprocessing
import re
import shutil
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import resource_tracker
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from labkit.base.polling import wait_until
from labkit.client.diagnosis.findings import Report
from labkit.client.selection import Selection
from labkit.commands.explain.survey import explain_lab
from labkit.commands.lab import gateway
from labkit.practice.drills.catalog import FAULTS
from labkit.practice.drills.catalog.kube_requirements import ROLLED_OUT
from labkit.practice.drills.catalog.shop import PAGE
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.runner import Runner
from labkit.views.connection.findings import findings_text
from tests.lab.conftest import Lab, private_lab
from tests.support.differential import recording
from tests.support.differential.nodes.runner import IMAGE, play_all, read_cases
from tests.support.differential.swarm_failures import scenarios
from tests.support.differential.swarm_failures.agreement import RECORDED, unexplained
from tests.support.differential.swarm_failures.runner import Run
from tests.support.differential.swarm_failures.swarms import LabSwarm

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox]

INTERVAL_S, ANSWERS_MIN = 1.5, 3
GRACE_S = 15
"""How long after a repair a crash loop may still be suspected."""


class Answer(NamedTuple):
    """One report on the whole lab, and what `observe` returned just before and after it."""

    asked_s: float
    report: Report
    before: Any
    after: Any

    def about(self, pattern: str) -> str:
        """Return the text for the objects whose titles match a pattern."""
        sections = [item for item in self.report.sections if re.search(pattern, item.title)]
        return findings_text(Report("it", sections))


def shows_difference(text: str) -> bool:
    return text.startswith(("Faults", "Still starting"))


def is_all_clear(text: str) -> bool:
    return text.startswith(("No fault", "There is no container"))


@contextlib.contextmanager
def asking(observe: Callable[[], Any] = lambda: None) -> Iterator[list[Answer]]:
    """Ask about the lab again and again. The list grows while the block runs."""
    answers: list[Answer] = []
    is_over = threading.Event()

    def ask() -> None:
        while not is_over.wait(INTERVAL_S):
            asked_s, before = time.time(), observe()
            report = explain_lab(selection=Selection.from_environment())
            answers.append(Answer(asked_s, report, before, observe()))

    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(ask)
        try:
            yield answers
        finally:
            is_over.set()
            future.result()


@pytest.fixture
def lab(monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    resource_tracker.ensure_running()  # started later, it would be ended as one of the lab's
    with private_lab(LABKIT_OFFLINE="images") as lab:
        for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_HOST", "DOCKER_CONFIG"):
            monkeypatch.setenv(name, lab.env[name])
        monkeypatch.setenv("KUBECONFIG", str(lab.paths.kubeconfig))
        lab.ok("pull", "-q", "busybox")
        yield lab


# -- drills --------------------------------------------------------------------------------------

OPEN_POINTS = {
    "differs from its image in /app/catalog.txt": "edited-container compose-edited-container",
    "no container mounts the volume": (
        "stale-tag dockerignore user-before-run compose-indentation compose-undefined-volume"
    ),
    "because of `profiles`": "compose-profile",
    "has logged .*403": "quoted-env-file compose-stale-secret compose-stale-token",
    "has logged an error, which may quote a mounted secret": "swarm-half-rotated",
    "was stopped": "first-stopped",
    "which publishes nothing": "expose-is-not-publish",
    "no container uses": "first-old-image",
    "but its log names /data": "first-mount-point",
    "has replaced the image’s": "first-wrong-command",
}
"""The outages in which every object may be as it is wanted, by the open point that shows them."""
LEFT_BEHIND = r"has logged|no container mounts the volume|has only just connected"
"""The open points that a repair leaves: an error in a log, a stray volume, the first order."""


def is_outage(name: str) -> bool:
    """Return whether a fault stops something. The others break a rule, such as "not as root"."""
    fault = FAULTS[name][1]
    titles = ("The Gateway", "The ingress", "The Job", "At least", "<app> runs", "A health check")
    is_down = fault.breaks in (PAGE, ROLLED_OUT) or fault.breaks.title.startswith(titles)
    return is_down or name.endswith("wrong-port") or name in " ".join(OPEN_POINTS.values()).split()


def drill_of(name: str) -> Drill:
    number = list(FAULTS).index(name)
    return Drill(number, (name,), suffix=f"x{number}x")


class Injector(Runner):
    """Builds a drill, but neither waits for its symptom nor makes the visit that causes it."""

    def wait_ready(self) -> None:
        pass


def act(name: str, parent: Path, action: str) -> Answer:
    """Take a drill through one stage. Only the injection is followed by a question at once."""
    drill = drill_of(name)
    kind = Injector if action == "inject" else Runner
    with contextlib.closing(kind(drill, parent, Selection.from_environment())) as runner:
        if action == "inject":
            runner.ensure_unused()
            runner.build()
        elif action == "visit" and drill.scene.url:
            runner.wait_ready()
        elif action == "repair":
            runner.repair()
            assert wait_until(lambda: drill.is_solved(runner.world), 120, every_s=1), name
        elif action == "remove":
            runner.remove()
    asked_s, report = time.time(), Report("nothing")
    if action == "inject":
        report = explain_lab(
            drill.values["app"] if drill.scene.name == "kubernetes" else "",
            selection=Selection.from_environment(),
        )
    return Answer(asked_s, report, None, None)


def wrong_while_broken(name: str, texts: list[str]) -> list[str]:
    """Judge the answers from the injection on. The last follows the symptom."""
    wrong = [f"an all-clear:\n{text}" for text in texts if is_all_clear(text)][:1]
    points = [point for point, names in OPEN_POINTS.items() if name in names.split()]
    if not (shows_difference(texts[-1]) or any(re.search(point, texts[-1]) for point in points)):
        wrong.append(f"nothing that leads to the fault:\n{texts[-1]}")
    return wrong


def has_healed(name: str, text: str) -> bool:
    if name == "old-image":  # its repair replaces only one of the two outdated containers
        return text.count("  ✗") == 1 and "names another image" in text
    points = re.findall(r"(?m)^  \? .*", text)
    return not shows_difference(text) and all(re.search(LEFT_BEHIND, point) for point in points)


def follow_drill(name: str, perform: Callable[[str], Answer], answers: list[Answer]) -> list[str]:
    """Inject a drill's fault, let it act and repair it. Return the wrong answers in that time."""
    drill = drill_of(name)
    pattern = "" if drill.scene.name == "swarm" else drill.values["app"]

    def since(start: Answer) -> list[str]:
        return [answer.about(pattern) for answer in answers if answer.asked_s > start.asked_s]

    try:
        injected = perform("inject")
        assert wait_until(lambda: since(injected), 90, every_s=0.2)
        visited = perform("visit")
        assert wait_until(lambda: len(since(visited)) >= ANSWERS_MIN, 90, every_s=0.2)
        while_broken = [injected.about(pattern), *since(injected)]
        repaired = perform("repair")
        wait_until(lambda: any(has_healed(name, text) for text in since(repaired)), 90, every_s=0.2)
        last = since(repaired)[-1]
        after_grace = since(repaired._replace(asked_s=repaired.asked_s + GRACE_S))
    finally:
        perform("remove")
    wrong = wrong_while_broken(name, while_broken) if is_outage(name) else []
    late = [text for text in after_grace if "✗" in text and not has_healed(name, text)]
    wrong += [f"a fault after the repair:\n{text}" for text in late[-1:]]
    if not has_healed(name, last):
        wrong.append(f"not healed after the repair:\n{last}")
    summary = f"{name}: {len(while_broken)} answers while broken, the last {while_broken[-1][:8]!r}"
    print(summary, *wrong, sep="\n", flush=True)
    return [f"{name}: {text}" for text in wrong]


def assert_follows_drills(names: list[str], parent: Path, jobs: int) -> None:
    # A drill's commands name their owner in the environment, so threads cannot run them.
    processes = ProcessPoolExecutor(jobs, multiprocessing.get_context("spawn"))

    def follow(name: str) -> list[str]:
        def perform(action: str) -> Answer:
            return processes.submit(act, name, parent, action).result()

        return follow_drill(name, perform, answers)

    with asking() as answers, processes, ThreadPoolExecutor(jobs) as threads:
        results = list(threads.map(follow, names))
    assert not any(results), "\n\n".join(text for wrong in results for text in wrong)


def test_a_sample_of_the_drills(lab: Lab, tmp_path: Path) -> None:
    assert_follows_drills(["loopback-bind"], tmp_path, jobs=1)


@pytest.mark.slow
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("scene", ["starter", "docker", "compose", "swarm", "kubernetes"])
def test_every_drill(lab: Lab, tmp_path: Path, scene: str) -> None:
    names = [n for n, (s, fault) in FAULTS.items() if s.name == scene and not fault.is_task]
    if scene == "kubernetes":  # what all drills share is set up once, not by six at a time
        assert lab.request("POST", "/v1/kube", {"nodes": 0, "hollow": 0}, lab=True)[0] == 200
        gateway.enable(str(lab.paths.kubeconfig), selection=Selection.from_environment())
    # A Swarm drill makes the lab host a swarm of its own.
    assert_follows_drills(names, tmp_path, jobs=1 if scene == "swarm" else 6)


# -- the recorded Pods ---------------------------------------------------------------------------

LOOPS = r"crash|ends$|out-of-memory$|liveness-(?!hang)|startup-too-short|read-only|beside-sidecar"
"""The cases whose Pod is broken even while it is ready, after a restart or a failed probe."""
BROKEN_SERVICES = r"service-(wrong-(selector|target)|unknown)|loopback-bind"
HARMLESS = (
    r"slow-start|startup-protects|post-start-slow|completes|sidecar-ends|claim-(fs|without)"
    r"|empty-dir-fs|config-files|secret-mode|hardened|default-priv|service-answers"
    r"|pre-stop-keeps|ignores-sigterm|sub-path-fs|on-root-mismatch"
)
REPAIRED = r"image-tag|secret-missing|config-map-missing|lost-and-regained"


def pod_states(lab: Lab) -> dict[str, set[str]]:
    """Return words for the state of each namespace's Pod `p`, unless that is being deleted."""
    pods, events = (
        lab.request("GET", f"/v1/kube/objects/{name}", lab=True)[1] for name in ("pods", "events")
    )
    probed = {item["involvedObject"]["uid"] for item in events if item["reason"] == "Unhealthy"}
    states = {}
    for pod in pods:
        metadata, status = pod["metadata"], pod["status"]
        if metadata["name"] != "p" or "deletionTimestamp" in metadata:
            continue
        containers = status.get("containerStatuses", []) + status.get("initContainerStatuses", [])
        conditions = {item["type"]: item["status"] for item in status.get("conditions", ())}
        is_fine = conditions.get("Ready") == "True" or status["phase"] == "Succeeded"
        words = {"fine" if is_fine else "unready"}
        if metadata["uid"] in probed or any(item["restartCount"] for item in containers):
            words.add("has failed")
        states[metadata["namespace"]] = words
    return states


def wrong_about_pod(name: str, answers: list[Answer]) -> list[str]:
    wrong, text = [], ""
    for answer in answers:
        for namespace in answer.before.keys() & answer.after.keys():
            if namespace.rpartition("-")[0] != name:
                continue
            state = answer.before[namespace] & answer.after[namespace]
            text = answer.about(f" in {namespace}$")
            acts = "unready" in state or re.search(BROKEN_SERVICES, name)
            acts = acts or ("has failed" in state and re.search(LOOPS, name))
            if acts and not shows_difference(text):
                wrong.append(f"{name}: an all-clear while {state}:\n{text}")
            if re.search(HARMLESS, name) and "✗" in text:
                wrong.append(f"{name}: a fault in what works:\n{text}")
    if re.search(REPAIRED, name) and not is_all_clear(text):
        wrong.append(f"{name}: no all-clear after the repair:\n{text}")
    return wrong[-1:]


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.timeout(1200)
@pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl")
def test_every_recorded_pod(lab: Lab) -> None:
    lab.ok("pull", "-q", IMAGE)
    assert lab.request("POST", "/v1/kube", {"nodes": 2}, lab=True)[0] == 200
    cases = read_cases()
    for case in cases.values():
        steps = case["steps"]
        deletions = [index for index, step in enumerate(steps) if step.startswith("delete pod")]
        steps.insert(min([*deletions, len(steps)]), "sleep 15")  # for answers on the final state
    with asking(lambda: pod_states(lab)) as answers:
        play_all(lab.paths.kubeconfig, cases)
    asked = {namespace.rpartition("-")[0] for answer in answers for namespace in answer.after}
    print(f"{len(answers)} answers on {len(asked)} of {len(cases)} cases")
    wrong = [text for name in cases for text in wrong_about_pod(name, answers)]
    assert not wrong, "\n\n".join(wrong)
    assert cases.keys() - asked == {"service-account-missing"}  # its Pod is never admitted


# -- the recorded swarms -------------------------------------------------------------------------


def is_disturbed(lines: list[str]) -> bool:
    """Return whether these steps leave a partition, or a node that does not run."""
    faults = set()
    for line in lines:
        action, _, node = line.partition(" ")
        if action in ("partition", "kill", "pause"):
            faults.add("links" if action == "partition" else node)
        elif action in ("heal", "restart", "resume"):
            faults.discard("links" if action == "heal" else node)
    return bool(faults)


def is_whole(look: dict[str, Any]) -> bool:
    """Return whether `node ls` and `service ls` show a swarm in which nothing is missing."""
    rows = look.get("nodes", [])
    ready = {row.split()[0] for row in rows if " ready " in row and "unreachable" not in row}
    has_nodes = bool(rows) and all(row.split()[0] in ready for row in rows)

    def is_complete(row: str) -> bool:
        # As in Docker, a task of a node that has left for good is counted as running.
        match = re.fullmatch(r"\S+ (\d+)/(\d+)( completed)?", row)
        return match is not None and int(match[1]) >= int(match[2])

    return has_nodes and all(map(is_complete, look["services"]))


@pytest.mark.slow
@pytest.mark.parametrize("name", scenarios.recorded())
def test_every_recorded_swarm(name: str) -> None:
    lines, expected = scenarios.recorded()[name], recording.read(RECORDED)[name]
    answers: dict[str, list[tuple[dict[str, Any], str]]] = {}

    def ask(step: str, look: dict[str, Any]) -> bool:
        """Record the answer after a look. Return whether the step has been followed to its end."""
        text = swarm.explain()
        answers.setdefault(step, []).append((look, text))
        has_arrived = not unexplained(name, {step: expected[step]}, {step: look})
        is_broken = is_disturbed(lines[: int(step.split()[0])]) or not is_whole(look)
        return has_arrived and len(answers[step]) > 1 and (is_broken or is_all_clear(text))

    with (
        tempfile.TemporaryDirectory(prefix="lk", ignore_cleanup_errors=True) as directory,
        contextlib.closing(LabSwarm(Path(directory), clock="fast")) as swarm,
    ):
        run = Run(swarm)
        run.set_up()
        run.play(lines, ask)
    for step, history in answers.items():
        has_chaos = is_disturbed(lines[: int(step.split()[0])])
        for index, (look, text) in enumerate(history):
            next_look = history[min(index + 1, len(history) - 1)][0]
            if has_chaos or not (is_whole(look) or is_whole(next_look)):
                assert shows_difference(text), f"{step}: {look}\n{text}"
        look, text = history[-1]
        if is_whole(look) and not has_chaos:
            assert text.startswith("No fault"), f"{step}: {look}\n{text}"

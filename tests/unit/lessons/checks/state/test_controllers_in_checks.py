"""A learner's controller is judged from outside the process that holds it."""

from pathlib import Path

import pytest

from labkit.controller import judge
from labkit.lessons.checks.checks import evaluate, load_checks
from labkit.lessons.checks.state.controller_proxy import remote_controller
from labkit.lessons.checks.state.world import World
from labkit.records.course.editions import Editions
from tests.unit.grading.sandbox.kernels import running_kernel

pytestmark = pytest.mark.long

EXERCISE = Editions(Path(__file__).parents[5] / "exercises/16-deployments").folder("0.4")


@pytest.fixture(scope="module")
def kernel(tmp_path_factory):
    with running_kernel(tmp_path_factory.mktemp("notebook")) as actual_session:
        yield actual_session


@pytest.fixture
def session(kernel):
    assert kernel.run("globals().pop('reconcile', None)", 20).ok
    return kernel


@pytest.fixture
def world(session):
    return World(None, controller=lambda name: remote_controller(name, session.decide, 60))


@pytest.fixture(scope="module")
def check():
    return next(check for check in load_checks(EXERCISE) if check.cell == "level-3")


def cells(name):
    """Sources of the reference solution by their names."""
    import json

    document = json.loads((EXERCISE / "solution.ipynb").read_text())
    sources = {
        cell["metadata"]["nbgrader"]["grade_id"]: cell["source"] for cell in document["cells"]
    }
    return "".join(sources[name])


def test_the_reference_has_all_points_and_a_naive_loop_some(session, world, check):
    assert evaluate(check, world).losses[0].found == "the notebook defines none"
    assert session.run(cells("helpers"), 20).ok
    assert session.run(cells("level-3"), 20).ok
    assert evaluate(check, world).state == "passed"
    assert session.run("def counts(pod):\n    return True", 20).ok
    naive = evaluate(check, world)
    assert naive.state == "partial"
    (loss,) = naive.losses
    assert "is lost" in loss.found
    assert "✗ There " in loss.found.splitlines()[-1]


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("return []", "There is no pod"),
        ("return None", "returns nothing"),
        ("return ['a pod']", "which is not a Write"),
        ("raise SystemExit", "SystemExit"),
        ("return view.nothing", "AttributeError"),
        ("print('x' * 10**6); return [Write('pods/default/a', 5, NEW)]", "an object is a dict"),
        ("return [Write('a', {}, NEW)]", "may create only pods"),
        ("return [Write(key, {'spec': 5})]", "no spec"),
        ("return [Write('pods/default/a', {'metadata': {'name': 'a', 'labels': 5}}, NEW)]",
         "cannot unmarshal"),
    ],
)  # fmt: skip
def test_every_controller_failure_is_reported(session, world, body, message):
    source = f"from labkit.controller import NEW, Write\ndef reconcile(view, key, now):\n {body}"
    assert session.run(source, 20).ok
    assert message in judge(world.controller("reconcile")).fault.say
    assert session.run("1", 20).ok


def test_a_controller_has_the_time_limit_of_a_cell(session):
    assert session.run("def reconcile(*_):\n while True: pass", 20).ok
    reconcile = remote_controller("reconcile", session.decide, 0.5)
    assert "CellTimeoutError" in judge(reconcile).fault.say
    assert "took more than 0.5 s" in judge(reconcile).fault.say

"""What is found wrong with controllers that learners write, and in which history."""

import itertools
import random

import pytest

from labkit.controller import NEW, Write, judge

pytestmark = pytest.mark.long


def owner_of(desired):
    metadata = desired["metadata"]
    return {
        "apiVersion": desired["apiVersion"],
        "kind": desired["kind"],
        "name": metadata["name"],
        "uid": metadata["uid"],
        "controller": True,
    }


def pod(desired, name, **metadata):
    template = desired["spec"]["template"]
    object_metadata = {
        **template["metadata"],
        "name": name,
        "ownerReferences": [owner_of(desired)],
        **metadata,
    }
    return Write(
        f"pods/default/{name}", {"metadata": object_metadata, "spec": template["spec"]}, NEW
    )


def is_living(pod):
    phase = (pod.value.get("status") or {}).get("phase")
    return "deletionTimestamp" not in pod.value["metadata"] and phase != "Failed"


def reconcile(view, key, now, *, name=None, counts=is_living):
    """A small ReplicaSet; the tests break it in one place each."""
    desired = view.value(key)
    if desired is None:
        return []
    owner = owner_of(desired)
    owned = [
        deployment for deployment in view.every("pods")
        if owner in deployment.value["metadata"].get("ownerReferences", ())
    ]  # fmt: skip
    living = [pod for pod in owned if counts(pod)]
    replicas = desired["spec"]["replicas"]
    taken = {pod.key for pod in owned}
    free = (f"web-{n}" for n in itertools.count() if f"pods/default/web-{n}" not in taken)
    new_pods = [pod(desired, name() if name else next(free)) for _ in range(replicas - len(living))]
    return new_pods + [Write(pod.key, None) for pod in living[replicas:]]


def captions(verdict):
    return [step.say for step in verdict.history]


def test_a_correct_controller_passes_every_history():
    verdict = judge(reconcile, decisions_max=1_500)
    assert verdict.fault is None, captions(verdict)
    assert verdict.tried > 200
    assert verdict.turns >= 4


def test_a_controller_that_counts_terminating_pods_fails():
    verdict = judge(lambda *observed: reconcile(*observed, counts=lambda pod: True))
    assert "There is" in verdict.fault.say
    assert "does not count any more" in verdict.fault.hint
    assert len(verdict.history) <= 4


def test_a_controller_without_owner_references_leaks_pods():
    def careless(view, key, now):
        desired = view.value(key)
        if desired is None:
            return []
        existing = [
            deployment
            for deployment in view.every("pods", "pods/default/web-")
            if is_living(deployment)
        ]
        replicas = desired["spec"]["replicas"]
        new_pods = [
            pod(desired, f"web-{n}", ownerReferences=[]) for n in range(len(existing), replicas)
        ]
        return new_pods + [Write(pod.key, None) for pod in existing[replicas:]]

    verdict = judge(careless)
    assert "ownerReferences" in verdict.fault.hint


def test_a_controller_that_ignores_its_pending_writes_duplicates_pods():
    rng = random.Random(7)

    def at_random(*observed):
        return reconcile(*observed, name=lambda: f"web-{rng.randrange(10**9)}")

    verdict = judge(at_random, waits=False)
    assert "at once; never more than 3 were wanted" in verdict.fault.say
    assert len(verdict.history) == 3
    assert "from an old view" in captions(verdict)[-1]
    assert judge(at_random, decisions_max=500).fault is None


def test_a_rare_duplicate_is_found_in_a_history_of_eight_steps():
    """The shortest one has seven turns: nobody finds it by hand."""
    verdict = judge(reconcile, waits=False, decisions_max=20_000)
    assert "at once" in verdict.fault.say
    assert len(verdict.history) == 8


def test_an_exception_is_reported_with_its_cause():
    verdict = judge(lambda view, key, now: view.value(key)["spec"] and [])
    assert verdict.fault.say.startswith("There is no pod")
    careless = judge(
        lambda *observed: reconcile(*observed) if observed[0].value(observed[1])["spec"] else []
    )
    assert isinstance(careless.fault.error, TypeError)
    assert "the PodSet is gone" in careless.fault.say


def test_invalid_writes_are_reported_with_their_reason():
    def fault_of(*writes):
        return judge(lambda *_: list(writes)).fault.say

    assert "needs NEW" in fault_of(Write("pods/default/a", {"metadata": {"name": "a"}}))
    assert "spec.containers" in fault_of(Write("pods/default/a", {"metadata": {"name": "a"}}, NEW))
    assert "called b" in fault_of(Write("pods/default/a", {"metadata": {"name": "b"}}, NEW))
    assert "is not a Write" in fault_of("a pod, please")
    assert "modified db-0" in judge(lambda *_: [Write("pods/default/db-0", None)]).fault.say
    assert "returns nothing" in judge(lambda *_: None).fault.say


def test_mutating_the_input_objects_has_no_effect():
    def spoils(view, key, now):
        outcome = reconcile(view, key, now)
        for deployment in view.every("pods"):
            deployment.value.clear()
        return outcome

    assert judge(spoils, decisions_max=300).fault is None

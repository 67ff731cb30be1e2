"""The Deployment controller, as in kubernetes.io/docs/concepts/workloads/controllers/deployment.

Annotations, reasons and messages are those of pkg/controller/deployment.
"""

import pytest

from labkit.cluster.kube.controllers.deployment import DeploymentController, resolve_limits
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from tests.unit.cluster.kube.controllers.kit import SELECTOR, Store, name_of, template

WEB, SETS = "deployments.apps/default/web", "replicasets.apps"
PREFIX = "deployment.kubernetes.io/"
COUNTS = "replicas", "updatedReplicas", "readyReplicas", "availableReplicas", "unavailableReplicas"
RECREATE = "strategy: {type: Recreate}"


def rolling(surge, unavailable):
    return f"strategy: {{rollingUpdate: {{maxSurge: {surge}, maxUnavailable: {unavailable}}}}}"


def deploy(replicas, fields="", is_running=True):
    store = Store(DeploymentController(), ReplicaSetController())
    store.create(WEB, f"spec: {{replicas: {replicas}, {SELECTOR}, {template()}, {fields}}}")
    if is_running:
        store.run_pending()
    return store


def set_image(store, image):
    store.patch(WEB, f"spec: {{{template(image=image)}}}")


def roll_out(store, image):
    set_image(store, image)
    for _ in range(store[WEB]["spec"]["replicas"] + 1):
        store.stop_terminating()
        store.run_pending()


def sizes(store):
    """Return the replicas of each ReplicaSet, oldest first."""
    return [store[key]["spec"]["replicas"] for key in store.list(SETS)]


def annotation(store, key, name):
    return store[key]["metadata"]["annotations"].get(PREFIX + name)


def progress(store):
    return store.condition(WEB, "Progressing")


@pytest.mark.parametrize(
    ("replicas", "surge", "unavailable", "expected"),
    [(10, "25%", "25%", (3, 2)), (10, 2, 0, (2, 0)), (3, 0, "10%", (0, 1)), (2, 0, 5, (0, 2))],
)
def test_percentages_round_surge_up_and_unavailability_down(replicas, surge, unavailable, expected):
    assert resolve_limits(replicas, surge, unavailable)[1:] == expected


def test_the_replica_set_gets_the_template_with_a_hash_label():
    expressions = [{"key": "app", "operator": "Exists"}]
    store = Store(DeploymentController())
    selector = f"selector: {{matchLabels: {{app: a}}, matchExpressions: {expressions}}}"
    notes = "note: b, kubectl.kubernetes.io/last-applied-configuration: c"
    spec = f"replicas: 4, minReadySeconds: 5, {selector}, {template()}"
    store.create(WEB, f"metadata: {{annotations: {{{notes}}}}}, spec: {{{spec}}}")
    [key] = store.list(SETS)
    metadata, spec = store[key]["metadata"], store[key]["spec"]
    labels = {"app": "a", "pod-template-hash": name_of(key).removeprefix("web-")}
    assert metadata["labels"] == spec["template"]["metadata"]["labels"] == labels
    assert spec["selector"] == {"matchLabels": labels, "matchExpressions": expressions}
    assert spec["minReadySeconds"] == 5
    assert metadata["annotations"] == {
        "note": "b",
        PREFIX + "revision": "1",
        PREFIX + "desired-replicas": "4",
        PREFIX + "max-replicas": "5",
    }


def test_the_current_set_follows_changes_that_need_no_rollout():
    store = deploy(1)
    store.patch(WEB, "metadata: {annotations: {note: b}}, spec: {minReadySeconds: 5}")
    [key] = store.list(SETS)
    assert store[key]["metadata"]["annotations"]["note"] == "b"
    assert store[key]["spec"]["minReadySeconds"] == 5
    store.patch(WEB, "spec: {minReadySeconds: null}")
    assert "minReadySeconds" not in store[key]["spec"]


def test_a_restart_annotation_in_the_template_starts_a_rollout():
    store = deploy(1)
    restart = "annotations: {kubectl.kubernetes.io/restartedAt: now}"
    store.patch(WEB, f"spec: {{template: {{metadata: {{{restart}}}}}}}")
    assert sizes(store) == [1, 1]


def test_the_status_follows_a_first_rollout():
    store = deploy(2, is_running=False)
    [key] = store.list(SETS)
    assert store.status(WEB, *COUNTS, "observedGeneration") == (2, 2, 0, 0, 2, 1)
    assert store.condition(WEB, "Available") == ("False", "MinimumReplicasUnavailable")
    assert progress(store) == ("True", "ReplicaSetUpdated")
    store.run_pending()
    assert store.status(WEB, *COUNTS) == (2, 2, 2, 2, 0)
    assert store.condition(WEB, "Available") == ("True", "MinimumReplicasAvailable")
    assert store.condition(WEB, "Progressing", "reason", "message") == (
        "NewReplicaSetAvailable",
        f'ReplicaSet "{name_of(key)}" has successfully progressed.',
    )


def test_a_deployment_reports_whether_it_created_or_found_its_set():
    store = Store(DeploymentController())
    spec = f"spec: {{{SELECTOR}, {template()}}}"
    store.create(WEB, spec)
    assert progress(store) == ("True", "NewReplicaSetCreated")
    store.delete(WEB)
    [key] = store.list(SETS)
    store.patch(key, "metadata: {ownerReferences: null}")
    store.create(WEB, spec)
    assert progress(store) == ("True", "FoundNewReplicaSet")
    assert store.list(SETS) == [key]


def test_a_name_that_is_taken_raises_the_collision_count():
    store = deploy(1)
    [taken] = store.list(SETS)
    store.patch(taken, "metadata: {labels: {app: other}}")
    assert len(store.list(SETS)) == 2
    assert store.status(WEB, "collisionCount") == (1,)


@pytest.mark.parametrize(
    ("strategy", "steps"),
    [
        (rolling(1, 0), [[3, 1], [2, 2], [1, 3], [0, 3]]),
        (rolling(0, 1), [[2, 1], [1, 2], [0, 3]]),
        (rolling(1, 1), [[2, 2], [0, 3]]),
        (rolling("100%", 0), [[3, 3], [0, 3]]),
    ],
)
def test_a_rolling_update_advances_as_new_pods_become_ready(strategy, steps):
    store = deploy(3, strategy)
    set_image(store, "v2")
    for expected in steps:
        assert sizes(store) == expected
        store.run_pending()
    assert progress(store) == ("True", "NewReplicaSetAvailable")


def test_an_old_pod_stays_until_its_successor_has_been_ready_for_min_ready_seconds():
    store = deploy(1, "minReadySeconds: 10")
    store.advance(10)
    set_image(store, "v2")
    store.run_pending()
    store.advance(9)
    assert (sizes(store), store.status(WEB, *COUNTS)) == ([1, 1], (2, 1, 2, 1, 1))
    store.advance(1)
    assert sizes(store) == [0, 1]


def test_a_new_template_replaces_the_broken_pods_of_a_stuck_rollout_first():
    store = deploy(3)
    set_image(store, "broken")
    assert sizes(store) == [3, 1]
    set_image(store, "v3")
    assert sizes(store) == [3, 0, 1]


def test_recreate_waits_for_the_old_pods_and_is_unavailable_meanwhile():
    store = deploy(2, RECREATE)
    set_image(store, "v2")
    assert sizes(store) == [0]
    assert store.condition(WEB, "Available") == ("False", "MinimumReplicasUnavailable")
    store.stop_terminating()
    assert sizes(store) == [0, 2]


def test_a_rollback_with_recreate_also_waits_for_the_old_pods():
    store = deploy(2, RECREATE)
    roll_out(store, "v2")
    set_image(store, "v1")
    assert sizes(store) == [0, 0]
    store.stop_terminating()
    assert sizes(store) == [2, 0]


@pytest.mark.parametrize(("replicas", "expected"), [(15, [11, 7]), (5, [5, 3]), (0, [0, 0])])
def test_scaling_during_a_rollout_is_proportional(replicas, expected):
    """The first case is the documentation's example."""
    store = deploy(10, rolling(3, 2))
    set_image(store, "broken")
    assert sizes(store) == [8, 5]
    store.patch(WEB, "spec: {paused: true}")
    store.patch(WEB, f"spec: {{replicas: {replicas}}}")
    assert sizes(store) == expected


def test_scaling_up_a_stuck_rollout_also_adds_old_pods():
    store = deploy(4, rolling(2, 0))
    set_image(store, "broken")
    store.patch(WEB, "spec: {replicas: 10}")
    assert sizes(store) == [8, 4]


def test_a_paused_deployment_scales_but_rolls_out_only_when_resumed():
    store = deploy(1)
    store.patch(WEB, "spec: {paused: true}")
    set_image(store, "v2")
    store.advance(700)
    for replicas in (0, 2):
        store.patch(WEB, f"spec: {{replicas: {replicas}}}")
        assert (sizes(store), progress(store)) == ([replicas], ("Unknown", "DeploymentPaused"))
    store.run_pending()
    store.patch(WEB, "spec: {paused: false}")
    assert sizes(store) == [2, 1]


def test_time_spent_paused_does_not_count_toward_the_deadline():
    store = deploy(1, "progressDeadlineSeconds: 60", is_running=False)
    store.patch(WEB, "spec: {paused: true}")
    store.advance(100)
    store.patch(WEB, "spec: {paused: false}")
    store.advance(59)
    assert progress(store) == ("Unknown", "DeploymentResumed")


def test_each_step_of_a_rollout_restarts_the_progress_deadline():
    store = deploy(2, "progressDeadlineSeconds: 60", is_running=False)
    store.advance(50)
    store.run(store.pods()[0])
    store.advance(59)
    assert progress(store) == ("True", "ReplicaSetUpdated")
    store.advance(2)
    assert progress(store) == ("False", "ProgressDeadlineExceeded")
    store.patch(WEB, "spec: {paused: true}")
    assert progress(store) == ("False", "ProgressDeadlineExceeded")


def test_a_pod_that_fails_after_a_complete_rollout_misses_no_deadline():
    store = deploy(1)
    store.run(*store.pods(), ready=False)
    store.advance(700)
    assert progress(store) == ("True", "NewReplicaSetAvailable")


def test_a_rollback_after_a_complete_rollout_can_miss_the_deadline():
    store = deploy(1)
    roll_out(store, "v2")
    set_image(store, "v1")
    store.advance(601)
    assert progress(store) == ("False", "ProgressDeadlineExceeded")


def test_the_largest_deadline_means_none():
    store = deploy(1)
    store.patch(WEB, "spec: {progressDeadlineSeconds: 2147483647}")
    assert progress(store) is None


def test_a_replica_failure_is_copied_from_the_set_while_it_lasts():
    store = Store(DeploymentController())
    store.create(WEB, f"spec: {{{SELECTOR}, {template()}}}")
    [key] = store.list(SETS)
    since = "2023-11-14T22:00:00Z"
    failure = f"type: ReplicaFailure, status: 'True', reason: Why, lastTransitionTime: '{since}'"
    store.patch(key, f"status: {{conditions: [{{{failure}}}]}}")
    assert store.condition(WEB, "ReplicaFailure", "reason", "lastUpdateTime") == ("Why", since)
    store.patch(key, "status: {conditions: null}")
    assert store.condition(WEB, "ReplicaFailure") is None


def test_a_rollback_reuses_the_old_set_under_a_new_revision():
    store = deploy(1)
    for image in ("v2", "v1", "v2", "v1"):
        roll_out(store, image)
    first, second = store.list(SETS)
    assert [annotation(store, key, "revision") for key in (WEB, first, second)] == ["5", "5", "4"]
    assert annotation(store, first, "revision-history") == "1,3"


def test_the_history_limit_removes_the_lowest_revisions_once_the_rollout_is_complete():
    store = deploy(1, "revisionHistoryLimit: 1")
    roll_out(store, "v2")
    roll_out(store, "v1")
    set_image(store, "v3")
    assert len(store.list(SETS)) == 3
    store.run_pending()
    assert [annotation(store, key, "revision") for key in store.list(SETS)] == ["3", "4"]


def test_the_history_limit_spares_a_set_that_still_has_pods():
    store = deploy(1, "revisionHistoryLimit: 0")
    set_image(store, "broken")
    store.patch(WEB, "spec: {paused: true}")
    assert sizes(store) == [1, 1]


def test_a_paused_deployment_finishes_with_the_old_set_once_the_new_one_is_saturated():
    store = deploy(2, rolling("100%", 0))
    set_image(store, "v2")
    store.patch(WEB, "spec: {paused: true}")
    store.run_pending()
    assert sizes(store) == [0, 2]


def test_a_deployment_that_is_being_deleted_does_not_replace_its_set():
    store = deploy(1)
    store.delete(WEB, "Foreground")
    store.delete(*store.list(SETS))
    assert sizes(store) == []

"""Manual control on an API server with all its controllers: the Lease, the judge and the record."""

import pytest

from labkit.base.kubeapi.pods import node_of
from labkit.base.kubeapi.timestamps import micro_stamp
from labkit.cluster.kube.apiserver.registry.timeline import past_of
from labkit.cluster.kube.manual_control import DURATION_S, LEASE
from labkit.cluster.kube.manual_deletions import add_judgements
from labkit.cluster.kube.manual_moves import judge_bind, judge_create, judge_delete
from labkit.views.objects.picture import objects_state
from labkit.views.objects.state import moments
from tests.unit.cluster.kube.control_plane import ControlPlane, template

SHOP = "replicasets.apps/default/shop"


@pytest.fixture
async def plane():
    """Return a cluster with two nodes and three bound Pods, whose controllers are off."""
    async with ControlPlane.open() as plane:
        plane.client.session.headers["User-Agent"] = "kubectl/v1"
        status = "allocatable: {pods: '9'}, conditions: [{type: Ready, status: 'True'}]"
        for name in ("one", "two"):
            await plane.create(f"nodes/{name}", f"status: {{{status}}}")
        selector = "selector: {matchLabels: {app: a}}"
        await plane.create(SHOP, f"spec: {{replicas: 3, {selector}, {template()}}}")
        await plane.create(LEASE, renewal(plane.now))
        yield plane


def renewal(at):
    return f"spec: {{renewTime: '{micro_stamp(at)}'}}"


def timeline(plane):
    history = plane.cluster.registry.history
    past = past_of(plane.view, history, SHOP)
    add_judgements(past, plane.view, history)
    return past


async def lose_pod(plane):
    await plane.delete(plane.pods()[0], gracePeriodSeconds="0")


async def create_pod(plane):
    judgement = judge_create(plane.view, plane.view.get(SHOP), plane.now)
    await plane.cluster.commit([judgement.write], "labkit-control")
    await plane.settle()
    return judgement.write.key


async def test_nobody_replaces_or_binds_a_pod_until_the_lease_is_deleted(plane):
    await lose_pod(plane)
    await lose_pod(plane)
    pending = await create_pod(plane)
    assert (len(plane.pods()), node_of(plane.view.value(pending))) == (2, "")
    await plane.delete(LEASE)
    assert [bool(node_of(plane.view.value(key))) for key in plane.pods()] == [True] * 3


async def test_the_controllers_come_back_when_the_lease_is_not_renewed(plane):
    await lose_pod(plane)
    await plane.settle(DURATION_S - 1)
    await plane.patch(LEASE, renewal(plane.now))
    await plane.settle(DURATION_S - 1)
    assert len(plane.pods()) == 2
    await plane.settle(1.5)
    assert len(plane.pods()) == 3
    assert any(moment.say.startswith("You left") for moment in moments(timeline(plane)))


@pytest.mark.parametrize("fields", ["spec: {renewTime: null}", renewal(2e9)])
async def test_a_lease_without_a_plausible_time_switches_nothing_off(plane, fields):
    await plane.patch(LEASE, fields)
    assert plane.view.get(LEASE) is None


async def test_a_pod_may_be_created_only_while_one_is_missing(plane):
    assert not judge_create(plane.view, plane.view.get(SHOP), plane.now).is_right
    await plane.patch(plane.pods()[0], "metadata: {labels: {app: debug}}")
    await create_pod(plane)
    judgement = judge_create(plane.view, plane.view.get(SHOP), plane.now)
    assert not judgement.is_right
    assert "wanted 3 and counted 3" in judgement.reason
    assert "A Pending Pod counts too" in judgement.reason


async def test_any_surplus_pod_may_go_but_no_other(plane):
    def verdicts():
        pods = map(plane.view.get, plane.pods())
        return [judge_delete(plane.view, plane.view.get(SHOP), pod, 0).is_right for pod in pods]

    assert verdicts() == [False] * 3
    await plane.patch(SHOP, "spec: {replicas: 1}")
    assert verdicts() == [True] * 3
    await plane.patch(plane.pods()[0], "metadata: {labels: {app: debug}}")
    assert verdicts() == [False, True, True]


async def test_any_node_that_passes_the_filters_may_be_chosen(plane):
    await lose_pod(plane)
    bound = plane.view.value(plane.pods()[0])
    pod = plane.view.value(await create_pod(plane))
    assert [judge_bind(plane.view, pod, node).is_right for node in ("one", "two")] == [True] * 2
    await plane.patch("nodes/two", "spec: {taints: [{key: broken, effect: NoSchedule}]}")
    plain, exact = judge_bind(plane.view, pod, "two").reason.splitlines()
    assert plain == "two has a mark that keeps this Pod away, so choose another node."
    assert "TaintToleration rejects two: node(s) had untolerated taint {broken: }" in exact
    assert "has no node three" in judge_bind(plane.view, pod, "three").reason
    assert "never changes nodes" in judge_bind(plane.view, bound, "one").reason


async def test_a_deletion_is_judged_by_the_state_before_it(plane):
    await plane.patch(SHOP, "spec: {replicas: 2}")
    verdicts = []
    for _ in range(2):
        await lose_pod(plane)
        verdicts.append(list(moments(timeline(plane)))[-1].verdict)
    assert verdicts[0].startswith("✓ Right: ReplicaSet shop wanted 2 and counted 3")
    assert verdicts[1].startswith("An accident, not a controller’s move")
    assert "counted 2, so none was surplus" in verdicts[1]


async def test_the_view_offers_the_moves_only_while_the_controllers_are_off(plane):
    def commands():
        return {entry["command"] for entry in objects_state(timeline(plane))["actions"]}

    await lose_pod(plane)
    name = (await create_pod(plane)).rpartition("/")[2]
    moves = {"create shop", f"bind {name} one", f"bind {name} two", "on"}
    assert {c for c in commands() if "control" in c} == {f"labkit control {m}" for m in moves}
    await plane.delete(LEASE)
    assert all(command.startswith("kubectl delete pod") for command in commands())


async def test_self_healing_is_told_in_order_with_its_authors(plane):
    await plane.delete(LEASE)
    await lose_pod(plane)
    deleted, created, bound = list(moments(timeline(plane)))[-3:]
    assert deleted.say.startswith("kubectl delete removed Pod")
    assert "wanted 3 and counted 2, so the ReplicaSet controller created" in created.say
    assert "It is Pending" in created.say
    assert "had no node, so the scheduler assigned it" in bound.say


async def test_a_relabelled_replacement_is_released_and_replaced_again(plane):
    await plane.delete(LEASE)
    originals = plane.pods()
    await lose_pod(plane)
    (replacement,) = set(plane.pods()) - set(originals)
    await plane.patch(replacement, "metadata: {labels: {app: debug}}")
    assert len(plane.pods()) == 4
    state = objects_state(timeline(plane))
    picture = "".join(state["parts"][thing.part] for thing in state["frames"][-1].things)
    for text in ("wants 3, counts 3", replacement.split("/")[2], "orphan, app=debug"):
        assert text in picture
    assert any("controller released Pod" in frame.say for frame in state["frames"])

"""Addresses on overlays under faults: none is given twice, and none is kept by what has ended."""

import pytest

from labkit.base.errors import LabkitError
from labkit.cluster.control import View
from labkit.cluster.swarm.api.services import update_service
from labkit.cluster.swarm.overlay_config import OverlaySets
from labkit.cluster.swarm.overlays import attach_container, create_network, remove_network
from labkit.cluster.swarm.states import TaskState
from tests.support.control_simulation import Faults
from tests.unit.cluster.swarm.swarm_kit import begin, respec, run_seed, running, service

SEEDS = range(25)


def network(subnet="10.0.9.0/24", name="shop", attachable=False):
    body = {"Name": name, "IPAM": {"Config": [{"Subnet": subnet}]}, "Attachable": attachable}
    return lambda truth: create_network(truth, f"id-{name}", body, 0.0)


def on_shop(**more):
    return service(Networks=[{"Target": "id-shop"}], **more)


def address(task):
    return task.networks[0]["Addresses"][0]


def no_address_twice(view):
    observed = {}
    for actual_task in view.every("tasks"):
        task = actual_task.value
        if task.networks and not task.status.state.is_over:
            other = observed.setdefault(address(task), task)
            assert other is task, f"{other.name} and {task.name} have {address(task)}"
            claim = view.value(f"claims/address:id-shop:{address(task).partition('/')[0]}")
            assert claim.owner == actual_task.key


@pytest.mark.parametrize("seed", SEEDS)
def test_overlay_addresses_are_allocated_and_released_with_tasks(seed):
    events = [
        (0.0, network()),
        (0.1, begin(on_shop())),
        (4.0, respec(replicas=9)),
        (8.0, respec(replicas=2)),
        (12.0, respec(replicas=5)),
    ]
    truth = run_seed(events, seed, checks=(no_address_twice,)).truth
    tasks = running(truth)
    assert len(tasks) == 5
    owners = {task.value.owner for task in truth.every("claims", "claims/address:")}
    assert {owner for owner in owners if owner.startswith("tasks/")} == {
        f"tasks/{task.id}" for task in tasks
    }
    for node in {task.node_id for task in tasks}:
        overlay = OverlaySets(truth).of(node, 0.0)["id-shop"]
        local_addresses = {
            address(task).partition("/")[0] for task in tasks if task.node_id == node
        }
        everywhere = {address(task).partition("/")[0] for task in tasks}
        assert set(overlay["names"]["tasks.web"]) == everywhere
        (virtual,) = overlay["names"]["web"]
        assert set(overlay["services"][virtual]) == everywhere
        assert virtual not in {*everywhere, *overlay["peers"], overlay["address"]}
        assert overlay["address"] not in overlay["peers"]
        assert not local_addresses & set(overlay["peers"]), "what is here is no peer"


@pytest.mark.parametrize("replicas", [2, 3])
def test_an_update_never_takes_a_services_virtual_ip_away(replicas):
    truth = run_seed([(0.0, network()), (0.1, begin(on_shop(replicas=2)))], 1).truth
    (stored,) = truth.every("services")
    spec = {**stored.value.spec, "Mode": {"Replicated": {"Replicas": replicas}}}
    (write,) = update_service(truth, stored, stored.revision, spec, 9.0)
    assert len(stored.value.endpoint["VirtualIPs"]) == 1
    assert write.value.endpoint == stored.value.endpoint


def test_a_task_without_a_free_address_waits_and_reports_the_reason():
    events = [(0.0, network("10.0.9.0/29")), (0.1, begin(on_shop(replicas=9)))]
    truth = run_seed(events, 1, faults=Faults.none(), checks=(no_address_twice,)).truth
    waiting = [task.value for task in truth.every("tasks") if not task.value.networks]
    assert waiting
    assert {task.status.err for task in waiting} == {"no address is left on network shop"}


@pytest.mark.parametrize("seed", SEEDS)
def test_task_allocation_reserves_an_overlay_address_for_each_node(seed):
    """Without one the node is not on the network, and its tasks would never start."""
    events = [(0.0, network("10.0.9.0/29")), (0.1, begin(on_shop(replicas=6)))]
    truth = run_seed(events, seed, checks=(no_address_twice,)).truth
    assigned = [deployment.value for deployment in truth.every("tasks")
                if deployment.value.networks and deployment.value.node_id]  # fmt: skip
    assert assigned
    for task in assigned:
        assert "id-shop" in OverlaySets(truth).of(task.node_id, 0.0), task.name


def test_networks_do_not_overlap_and_stay_while_they_are_used():
    view = View()

    def write(writes):
        for current_write in writes:
            view.put(current_write.key, current_write.value, view.revision + 1)

    write(network()(view))
    for wrong, reason in (
        (network("10.0.9.128/25", "other"), "overlaps 10.0.9.0/24 of network shop"),
        (network(), "network with name shop already exists"),
        (network("10.0.0.0/33", "other"), "invalid CIDR address"),
    ):
        with pytest.raises(LabkitError, match=reason):
            wrong(view)
    write(create_network(view, "id-free", {"Name": "free"}, 0.0))
    free = view.value("networks/id-free")
    assert (free.ipam["Subnet"], free.vni) == ("10.0.1.0/24", 4098)
    write(begin(on_shop())(view))
    with pytest.raises(LabkitError, match="is in use by service web"):
        remove_network(view, view.get("networks/id-shop"))
    assert len(remove_network(view, view.get("networks/id-free"))) == 3


@pytest.mark.parametrize("seed", SEEDS[:5])
def test_a_user_s_container_keeps_its_address_whatever_services_do(seed):
    def attached(truth):
        return attach_container(truth, "shop", "n1", "mine", "t-mine", 0.0)[1]

    events = [
        (0.0, network(attachable=True)),
        (0.1, begin(on_shop())),
        (0.2, attached),
        (4.0, respec(replicas=6)),
        (8.0, respec(replicas=1)),
    ]
    truth = run_seed(events, seed, checks=(no_address_twice,)).truth
    task = truth.value("tasks/t-mine")
    assert task.desired == TaskState.RUNNING
    assert "mine" in OverlaySets(truth).of("n1", 0.0)["id-shop"]["names"]

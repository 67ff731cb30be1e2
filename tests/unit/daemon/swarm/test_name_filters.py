"""Name filters of the Swarm API match as dockerd's do."""

from types import SimpleNamespace

import pytest

from labkit.cluster.control import View
from labkit.cluster.swarm.api.services import create_service
from labkit.cluster.swarm.overlays import create_network
from labkit.daemon.swarm.api import networks, tasks
from labkit.daemon.swarm.api.lookup import filter_objects, name_of


@pytest.fixture
def view():
    view = View()
    for identifier, name in (("x1", "db"), ("db7", "db-old"), ("x3", "my-db")):
        spec = {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}}
        writes = create_service(view, identifier, spec, 0.0)
        writes += create_network(view, identifier, {"Name": name, "Driver": "overlay"}, 0.0)
        for write in writes:
            view.put(write.key, write.value, view.revision + 1)
    return view


@pytest.mark.parametrize(
    ("value", "expected_services", "expected_networks"),
    [("db", ["db", "db-old"], ["db", "db-old", "my-db"]), ("^db$", [], ["db"])],
)
def test_services_match_by_prefix_and_networks_by_regexp(
    view, value, expected_services, expected_networks
):
    filters = {"name": [value]}
    assert list(map(name_of, filter_objects(view, "services", filters))) == expected_services
    assert (
        list(map(name_of, filter_objects(view, "networks", filters, networks._FILTERS)))
        == expected_networks
    )


def test_a_service_name_does_not_select_the_tasks_of_an_id_that_begins_with_it(view):
    matches = tasks._filters(view)["service"]
    assert matches(["db"], SimpleNamespace(value=SimpleNamespace(service_id="x1")))
    assert not matches(["db"], SimpleNamespace(value=SimpleNamespace(service_id="db7")))

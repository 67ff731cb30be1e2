"""Advice under Swarm's commands does not give away the fault of an unsolved incident."""

import pytest

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.advice.docker import remark_on_docker
from labkit.records.labs.incident_records import IncidentRecord, save_incident
from tests.support.fake_lab import FakeLab

TIME = "2026-01-01T00:00:00Z"
TEMPLATE = {"ContainerSpec": {}, "Placement": {"Constraints": ["node.labels.disk==ssd"]}}
SERVICE = {
    "ID": "1",
    "Spec": {"Name": "kiosk123", "Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": TEMPLATE},
    "ServiceStatus": {"RunningTasks": 0, "DesiredTasks": 1},
}
TASK = {
    "ID": "2",
    "ServiceID": "1",
    "CreatedAt": TIME,
    "DesiredState": "running",
    "Spec": TEMPLATE,
    "Status": {"State": "pending", "Err": "scheduling constraints not satisfied"},
}


@pytest.mark.parametrize("is_solved", [False, True])
def test_a_services_cause_is_named_only_outside_an_unsolved_incident(
    is_solved, lab_paths, short_tmp
):
    incident = IncidentRecord("placement", 1, "", "", ["kiosk123"], "", is_solved=is_solved)
    save_incident(incident, lab_paths)
    engine = FakeLab(
        {"/services": [SERVICE], "/tasks": [TASK], "/(containers/json|networks|nodes)": []}
    )
    with engine.serving(short_tmp / "engine.sock") as address:
        selection = Selection(lab_paths).with_variables({"DOCKER_HOST": address})
        client = Client.selected(selection)
        advice = remark_on_docker(["service", "ls"], "", client)
        client.close()
    assert ("meets its constraints" in (advice or "")) == is_solved

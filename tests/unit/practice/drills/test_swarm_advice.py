"""Advice under Swarm's commands does not give away the fault of an unsolved incident."""

from types import SimpleNamespace

import pytest

from labkit.commands.advice.swarm import explain_tasks
from labkit.records.labs.incident_records import IncidentRecord, save_incident

SERVICE = {
    "ID": "1",
    "Spec": {"Name": "kiosk123", "Mode": {"Replicated": {}}},
    "ServiceStatus": {"RunningTasks": 0, "DesiredTasks": 1},
}
TASK = {
    "CreatedAt": "",
    "Status": {"State": "pending", "Err": "scheduling constraints not satisfied"},
}


@pytest.mark.parametrize("is_solved", [False, True])
def test_a_services_cause_is_named_only_outside_an_unsolved_incident(
    is_solved, tmp_path, monkeypatch
):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    save_incident(IncidentRecord("placement", 1, "", "", ["kiosk123"], "", is_solved=is_solved))
    objects = {"/services": [SERVICE], "/tasks": [TASK]}
    engine = SimpleNamespace(client=None, get=lambda path, **_: objects[path])
    advice = explain_tasks(SimpleNamespace(verb="service ls", operands=[]), engine)
    assert ("meets its constraints" in (advice or "")) == is_solved

"""Templates see Swarm objects as the Go types of the Docker CLI."""

from __future__ import annotations

import pytest

from labkit.base.go.template import parse, render
from labkit.commands.docker.formatter.go_types import as_go

META = {"ID": "abc", "Version": {"Index": 3}, "CreatedAt": "2026-01-02T03:04:05.120000000Z"}
SERVICE = {
    **META,
    "Spec": {
        "Labels": {"a": "b"},
        "TaskTemplate": {"Placement": {}, "Resources": {"Limits": {"NanoCPUs": 5}}},
        "UpdateConfig": {"Monitor": 2 * 10**9},
    },
    "Endpoint": {"Ports": [{"Protocol": "tcp", "TargetPort": 80, "PublishMode": "ingress"}]},
}
NODE = {**META, "Spec": {}, "Description": {}, "ManagerStatus": {"Addr": "10.0.0.1:2377"}}
TASK = {**META, "Spec": {}, "DesiredState": "running", "Status": {"State": "new"}}


@pytest.mark.parametrize(
    ("value", "template", "expected"),
    [
        (SERVICE, "{{.ID}} {{if .UpdateStatus}}yes{{else}}no{{end}}", "abc no"),
        (SERVICE, "{{.UpdateStatus}} {{json .UpdateStatus}}", "<nil> null"),
        (SERVICE, "{{.Spec.TaskTemplate.Placement.Constraints}}", "[]"),
        (SERVICE, "{{.Spec.TaskTemplate.Resources.Limits.NanoCPUs}}", "5"),
        (SERVICE, "{{.Spec.UpdateConfig.Monitor}} {{.Spec.UpdateConfig.Delay}}", "2s 0s"),
        (SERVICE, "{{json .Spec.UpdateConfig}}", '{"Monitor":2000000000}'),
        (SERVICE, '{{printf "%d" .Spec.UpdateConfig.Monitor}}', "2000000000"),
        (SERVICE, "{{.Endpoint.Ports}} {{.Spec.Labels}}", "[{ tcp 80 0 ingress}] map[a:b]"),
        (SERVICE, "{{.CreatedAt}}", "2026-01-02 03:04:05.12 +0000 UTC"),
        (SERVICE, "{{json .CreatedAt}}", '"2026-01-02T03:04:05.120000000Z"'),
        (NODE, "{{.ManagerStatus.Leader}} {{.Spec.Labels}}", "false map[]"),
        (TASK, "{{.Status.State}}:{{.Status.Err}}:{{.Slot}}", "new::0"),
    ],
)
def test_template_sees_go_types(value: dict[str, object], template: str, expected: str) -> None:
    assert render(parse(template), as_go(value)) == expected

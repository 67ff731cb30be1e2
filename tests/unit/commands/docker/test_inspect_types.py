"""Templates of `inspect` see Go's types: fields that JSON leaves out are there, and empty."""

from __future__ import annotations

import pytest

from labkit.base.go.template import TemplateError, render
from labkit.commands.docker.formatter.go_types import as_go

CONTAINER = {
    "Id": "abc",
    "State": {"Status": "running"},
    "HostConfig": {"LogConfig": {"Type": "local", "Config": {}}, "PidsLimit": None},
    "Config": {"Cmd": ["sh"], "Entrypoint": None},
    "Mounts": [
        {"Type": "bind", "Source": "/a", "Destination": "/b"},
        {"Type": "volume", "Name": "v", "Destination": "/c"},
    ],
}


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("{{range .Mounts}}[{{.Name}}]{{end}}", "[][v]"),
        ("{{if .State.Health}}yes{{else}}no{{end}} {{.State.Health}}", "no <nil>"),
        ("{{.SizeRw}} {{.HostConfig.PidsLimit}} {{.HostConfig.Tmpfs}}", "<nil> <nil> map[]"),
        ("{{.Config.StopSignal}}|{{.Config.Shell}}|{{json .Config.Shell}}", "|[]|null"),
        ("{{.ID}} {{.HostConfig.LogConfig}}", "abc {local map[]}"),
    ],
)
def test_a_template_accepts_fields_that_the_response_omits(template: str, text: str) -> None:
    assert render(template, as_go(CONTAINER)) == text


@pytest.mark.parametrize("template", ["{{.Id}}", "{{.Frob}}", "{{.State.Health.Status}}"])
def test_fields_missing_from_the_type_fall_back_to_json(template: str) -> None:
    with pytest.raises(TemplateError):
        render(template, as_go(CONTAINER))

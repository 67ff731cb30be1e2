"""The comparison of a container with its env file."""

import pytest

from labkit.client.diagnosis.docker_facts import Container
from labkit.commands.explain.stale_settings import changed_env_files


@pytest.mark.parametrize(
    ("line", "expected"),
    [("TOKEN=hunter2", "TOKEN changed in app.env"), ("TOKEN: hunter2", "cannot be read")],
)
def test_an_edited_env_file_is_reported_without_its_values(tmp_path, line, expected):
    path = tmp_path / "app.env"
    path.write_text(f"{line}\n")
    details = {"Name": "/web", "Created": "2020-01-01T00:00:00Z", "Config": {"Env": ["TOKEN=old"]}}
    record = {"paths": [str(path)], "overridden": []}
    (finding,) = changed_env_files(Container(details, "default"), record)
    assert expected in finding.text
    assert "hunter2" not in finding.text
    assert "printenv" not in finding.evidence.command

"""The contexts of nodes beside the user's own Docker configuration."""

from unittest.mock import Mock

import pytest

from labkit import cli
from labkit.client.selection import Selection
from labkit.commands.lab import shell_variables


@pytest.fixture(autouse=True)
def lab_with_a_node(tmp_path, monkeypatch):
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(tmp_path / "run"))
    monkeypatch.setattr(shell_variables, "ensure_daemon", Mock())
    (tmp_path / "run/nodes/alpha").mkdir(parents=True)


def test_an_own_context_hides_a_node_for_both_clients(tmp_path, monkeypatch):
    address = f"unix://{tmp_path}/own.sock"
    assert cli.main(["docker", "context", "create", "alpha", "--docker", f"host={address}"]) == 0
    assert Selection.from_environment().endpoint(context="alpha").address == address
    assert cli.main(["env"]) == 0
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "home/docker-config"))
    assert Selection.from_environment().endpoint(context="alpha").address == address


def test_logins_are_never_copied_and_hidden_only_on_request(tmp_path, capsys):
    (tmp_path / ".docker").mkdir()
    (tmp_path / ".docker/config.json").write_text('{"auths": {"hub.test": {"auth": "YTpi"}}}')
    assert cli.main(["env"]) == 0
    assert "DOCKER_CONFIG" not in capsys.readouterr().out
    assert cli.main(["env", "--contexts"]) == 0
    assert "export DOCKER_CONFIG=" in capsys.readouterr().out
    assert (tmp_path / "home/docker-config/config.json").read_text() == "{}"


def test_the_context_of_a_removed_node_is_dropped(tmp_path):
    cli.main(["env"])
    (tmp_path / "run/nodes/alpha").rename(tmp_path / "run/nodes/beta")
    cli.main(["env"])
    (file,) = tmp_path.glob("home/docker-config/contexts/meta/*/meta.json")
    assert '"beta"' in file.read_text()
    assert not (tmp_path / ".docker").exists()


def test_the_lab_is_started_for_the_real_client_only():
    cli.main(["env", "--unset"])
    shell_variables.ensure_daemon.assert_not_called()
    cli.main(["env"])
    shell_variables.ensure_daemon.assert_called_once_with(Selection.from_environment().paths)

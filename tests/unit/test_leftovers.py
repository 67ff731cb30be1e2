"""What other container tools and installed servers leave on a computer stops no image."""

import json
import os
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import Forbidden
from labkit.client.selection import Selection
from labkit.commands.docker.context.real_client import write_lab_config
from labkit.commands.docker.image.manage import pull_image
from labkit.commands.surface import BufferSurface
from labkit.host.image.registry.tls import context_for
from labkit.host.offline.host_files import apt_packages

HELPERS = {
    "removed": None,
    "stopped": "#!/bin/sh\necho connection refused; exit 1",
    "silent": "#!/bin/sh",
    "for Windows": "MZ",
}


@pytest.fixture
def config(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "lab"))
    (tmp_path / "config.json").write_text('{"credsStore": "desktop.exe", "psFormat": "table"}')
    return tmp_path / "config.json"


@pytest.mark.parametrize("helper", HELPERS)
def test_a_broken_helper_matters_only_where_the_registry_wants_a_login(config, helper):
    if HELPERS[helper]:
        program = config.with_name("docker-credential-desktop.exe")
        program.write_text(HELPERS[helper])
        program.chmod(0o755)
    client = Mock(stream=Mock(side_effect=[[], Forbidden("pull access denied")]))
    client.selection = Selection.from_environment()
    pull_image(client, BufferSurface(), parse("busybox"))
    assert client.stream.call_args.kwargs["headers"] == {"X-Registry-Auth": "e30="}  # {}
    with pytest.raises(Forbidden) as caught:
        pull_image(client, BufferSurface(), parse("me/private"))
    assert f'remove "desktop.exe" from credsStore or credHelpers in {config}' in caught.value.hint


def test_dockers_own_client_does_not_inherit_a_missing_helper(config):
    assert json.loads(
        (write_lab_config(Selection.from_environment()) / "config.json").read_text()
    ) == {"psFormat": "table"}
    assert "desktop.exe" in config.read_text()


@contextmanager
def without_root():
    ids = os.getresuid()
    if os.geteuid() == 0:
        try:
            os.setresuid(65534, 65534, 0)
        except OSError:
            pytest.skip("needs a user ID other than root's")
    try:
        yield
    finally:
        os.setresuid(*ids)


def test_settings_that_only_root_can_read_are_passed_over(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_CONFIG", "closed")
    monkeypatch.setattr(apt_packages, "_INFO", Path())
    Path("server.list").write_text("closed/redis.conf\nsecret.conf\nserver.list\n")
    Path("secret.conf").touch(mode=0)
    Path("closed").mkdir(mode=0)
    Path("server.list").chmod(0o644)
    tmp_path.chmod(0o755)
    with without_root():
        files = dict(apt_packages.DebianPackage("server", "1", Path("/")).files())
        context = context_for("room.test", [Path("closed/certs.d")], verify=False)
        assert Selection.from_environment().engine.read_contexts() == {}
    Path("closed").rmdir()
    assert list(files) == ["server.list"]
    assert context is False

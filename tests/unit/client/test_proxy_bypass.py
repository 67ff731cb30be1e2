"""A lesson reaches its lab without the shell's proxy, and leaves the shell as it was."""

import json
import os
from unittest import mock
from urllib.request import proxy_bypass_environment

import pytest

from labkit.client import inherited
from labkit.commands.docker.registry.credentials import add_proxy_variables, proxy_arguments

PROXY = "http://proxy.example:3128"


@pytest.fixture(autouse=True)
def _shell_without_proxy():
    variables = {name: os.environ[name] for name in ("LABKIT_HOME", "LABKIT_RUN")}
    with mock.patch.dict(os.environ, variables, clear=True):
        yield


@pytest.mark.parametrize("own", [{}, {"no_proxy": "wiki"}, {"NO_PROXY": "wiki"}, {"no_proxy": "*"}])
def test_a_lesson_adds_the_lab_to_the_exceptions_until_it_ends(own):
    os.environ.update(own, http_proxy=PROXY)
    before = dict(os.environ)
    for _ in range(2):
        inherited.set_aside(needs_lab=True)
    assert all(map(proxy_bypass_environment, ["localhost:80", "127.0.0.1", "shop.test"]))
    assert proxy_bypass_environment("wiki") == bool(own)
    assert proxy_bypass_environment("pypi.org") == ("*" in own.values())
    assert "localhost" not in str(inherited.chosen_environment())
    inherited.put_back()
    assert os.environ == before


def test_without_a_proxy_there_are_no_exceptions():
    inherited.set_aside(needs_lab=True)
    assert "no_proxy" not in os.environ


def test_dockers_proxies_serve_a_lesson_only_where_packages_need_them(tmp_path):
    def container_variables():
        config = {"Env": []}
        add_proxy_variables(config, "")
        return {entry.partition("=")[0].lower() for entry in config["Env"]}

    settings = {"proxies": {"default": {"httpProxy": PROXY, "httpsProxy": PROXY}}}
    (tmp_path / "config.json").write_text(json.dumps(settings))
    os.environ["DOCKER_CONFIG"] = str(tmp_path)
    assert container_variables() == {"http_proxy", "https_proxy"}
    inherited.set_aside(needs_lab=True)
    assert container_variables() == {"https_proxy"}
    assert proxy_arguments("")["http_proxy"] == PROXY
    os.environ["https_proxy"] = PROXY
    assert (container_variables(), proxy_arguments("")) == (set(), {})

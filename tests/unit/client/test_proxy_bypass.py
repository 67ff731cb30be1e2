"""A lesson reaches its lab without the shell's proxy, and leaves the shell as it was."""

import json
import os
from unittest import mock
from urllib.request import proxy_bypass_environment

import pytest

from labkit.client import inherited
from labkit.client.selection import Selection
from labkit.commands.docker.registry.credentials import add_proxy_variables, proxy_arguments
from labkit.lessons.cells.kernel_selection import publish

PROXY = "http://proxy.example:3128"


def enter_lesson():
    publish(inherited.for_lesson(Selection.from_environment(), needs_lab=True)[0])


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
        enter_lesson()
    assert all(map(proxy_bypass_environment, ["localhost:80", "127.0.0.1", "shop.test"]))
    assert proxy_bypass_environment("wiki") == bool(own)
    assert proxy_bypass_environment("pypi.org") == ("*" in own.values())
    assert "localhost" not in str(inherited.chosen_environment())
    publish(Selection.from_environment().outside_lesson())
    assert os.environ == before


def test_without_a_proxy_there_are_no_exceptions():
    enter_lesson()
    assert "no_proxy" not in os.environ


def test_dockers_proxies_serve_a_lesson_only_where_packages_need_them(tmp_path):
    def container_variables():
        config = {"Env": []}
        add_proxy_variables(config, "", Selection.from_environment())
        return {entry.partition("=")[0].lower() for entry in config["Env"]}

    settings = {"proxies": {"default": {"httpProxy": PROXY, "httpsProxy": PROXY}}}
    (tmp_path / "config.json").write_text(json.dumps(settings))
    os.environ["DOCKER_CONFIG"] = str(tmp_path)
    assert container_variables() == {"http_proxy", "https_proxy"}
    enter_lesson()
    assert container_variables() == {"https_proxy"}
    assert proxy_arguments("", Selection.from_environment())["http_proxy"] == PROXY
    os.environ["https_proxy"] = PROXY
    assert (container_variables(), proxy_arguments("", Selection.from_environment())) == (set(), {})

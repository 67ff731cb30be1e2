"""A diagnosis names the proxy and the search domain, which its own attempt does not use."""

import pytest

from labkit.base.network.socket_probe import Attempt
from labkit.client.diagnosis.client_settings import check_container_settings, check_shell_settings
from labkit.client.diagnosis.docker_facts import Container, Engines
from labkit.client.diagnosis.model import Diagnosis, Sockets, parse_destination
from labkit.client.diagnosis.verdict import add_attempt

PROXY = "http_proxy=http://ann:secret@proxy.example:3128"


def working_path(destination):
    to = parse_destination(destination)
    result = Diagnosis("client", to, probe=to)
    result.ok("name", "it resolves")
    return result


def diagnose(destination, variables, search=()):
    details = {"Id": "1", "Name": "client", "State": {"Status": "running"}, "NetworkSettings": {}}
    source = Container({**details, "Config": {"Env": variables}})
    engines = Engines([source], observe=lambda *_: Sockets([], search=search))
    result = working_path(destination)
    check_container_settings(result, engines, source)
    add_attempt(result, Attempt("connected", "172.18.0.3"), "")
    return result


@pytest.mark.parametrize(
    ("destination", "variables", "statuses"),
    [
        ("http://web", [PROXY], ["failed"]),
        ("http://web", [PROXY, "no_proxy=cobweb"], ["failed"]),
        ("http://web", [PROXY, "NO_PROXY=db, web"], ["unknown"]),
        ("web:5432", [PROXY], ["unknown"]),
        ("web:53/udp", [PROXY], []),
        ("http://web", ["http_proxy=http://client:3128"], []),
        ("http://web", [], []),
    ],
)
def test_a_containers_proxy_is_named_without_its_password(destination, variables, statuses):
    result = diagnose(destination, variables)
    assert [hop.status for hop in result.hops if hop.name == "proxy"] == statuses
    assert "secret" not in str(result)


def test_a_search_domain_is_named_but_is_no_fault():
    result = diagnose("web:80", [], search=["fritz.box"])
    assert "fritz.box, unless you write `web.`" in result.hops[0].finding
    assert result.failure is None


@pytest.mark.parametrize("exempt", ["localhost", "wiki"])
def test_the_shells_proxy_is_named_unless_localhost_is_exempt(monkeypatch, exempt):
    monkeypatch.setenv(*PROXY.split("="))
    monkeypatch.setenv("no_proxy", exempt)
    result = working_path("localhost:8080")
    check_shell_settings(result, Engines([]))
    assert (result.hops[-1].name == "proxy") == (exempt == "wiki")

"""The Deployment and the Service that a name means."""

from unittest.mock import AsyncMock, Mock

import pytest

from labkit.base.errors import LabkitError
from labkit.load.names import parse_name
from labkit.load.subject import DeploymentSubject


def named(name, spec):
    return {"metadata": {"name": name, "namespace": "default"}, "spec": spec}


def deployment(name):
    return named(name, {"template": {"metadata": {"labels": {"app": name, "tier": "front"}}}})


def service(name, **selector):
    return named(name, {"selector": selector, "clusterIP": "10.0.0.1", "ports": [{"port": 80}]})


OBJECTS = {
    "deployments.apps": [deployment("web"), deployment("canary")],
    "services": [
        service("first", app="web"),
        service("shop", app="web"),
        service("both", tier="front"),
        service("db", app="db"),
    ],
}


async def resolve(text):
    name = parse_name(text)
    cluster = Mock(objects=AsyncMock(side_effect=OBJECTS.get))
    subject = DeploymentSubject(cluster, "default", name.name, None)
    await subject.resolve(name)
    return subject.name, (await subject.target(0, "/")).name


@pytest.mark.parametrize("kind", ["", "deploy/", "Deployment/", "deployments.v1.apps/"])
async def test_a_deployment_is_reached_through_its_first_service(kind):
    assert await resolve(f"{kind}web") == ("deployment/web", "first")


@pytest.mark.parametrize("kind", ["", "svc/", "service/", "Services/"])
async def test_a_service_leads_to_its_deployment(kind):
    assert await resolve(f"{kind}shop") == ("deployment/web", "shop")


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("svc/both", "selects the Deployments web, canary"),
        ("svc/db", "selects no Deployment"),
        ("svc/web", 'services "web" not found'),
        ("deploy/shop", 'deployments.apps "shop" not found'),
        ("sts/db", "tests a Deployment or a Swarm service"),
    ],
)
async def test_a_name_without_exactly_one_deployment_is_refused(text, reason):
    with pytest.raises(LabkitError, match=reason):
        await resolve(text)

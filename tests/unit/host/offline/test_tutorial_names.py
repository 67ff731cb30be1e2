"""Which image names and tags have a stand-in."""

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.host.offline.catalog import Catalog
from labkit.host.offline.tags import is_plausible_tag


@pytest.mark.parametrize(
    ("reference", "name"),
    [
        ("registry.k8s.io/pause:3.10", "pause"),
        ("gcr.io/google_containers/echoserver:1.4", "echoserver"),
        ("k8s.gcr.io/busybox:latest", "busybox"),
        ("registry.k8s.io/e2e-test-images/jessie-dnsutils:1.3", "netshoot"),
        ("kicbase/echo-server:1.0", "echoserver"),
        ("registry.k8s.io/redis:latest", None),
        ("registry.test/library/busybox:latest", None),
    ],
)
def test_known_images_of_other_registries_resolve_to_stand_ins(reference, name):
    entry = Catalog().resolve(parse(reference))
    assert (entry.name if entry else None) == name


def test_only_tags_that_cannot_exist_are_refused():
    existing = (
        "nginx:1 nginx:1.7.9 nginx:1.16.1 nginx:stable-alpine3.20 nginx:alpine3.20 redis:7.4-rc1 "
        "python:3.14.0rc2-slim postgres:9.4 postgres:18beta1 alpine:20240329 ubuntu:anything"
    )
    wrong = (
        "nginx:1.91 nginx:1.161 nginx:sometag nginx:2 busybox:9.9 redis:6.5 python:4 nginx:1.25.999"
    )
    for reference in f"{existing} {wrong}".split():
        assert is_plausible_tag(*reference.split(":")) == (reference in existing.split()), reference

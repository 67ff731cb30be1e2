"""The images that the course uses, and how each is provided without a network."""

from __future__ import annotations

from dataclasses import dataclass

from labkit.base.dockerapi.image_reference import parse
from labkit.host.offline.catalog import REFUSED, Catalog, CatalogEntry
from labkit.host.offline.official import FACTS

_NAMES = (
    "busybox:latest alpine:latest alpine:3.7 bash:latest hello-world:latest debian:latest "
    "debian:wheezy ubuntu:latest ubuntu:17.04 nginx:latest nginx:alpine nginx:1.25 redis:latest "
    "redis:alpine redis:3.2 redis:7 postgres:latest postgres:alpine postgres:9.4 postgres:16 "
    "postgres:17 mysql:latest mariadb:latest python:latest python:slim python:2.7 node:latest "
    "node:slim buildpack-deps:latest gcc:latest node:alpine httpd:latest registry:2 registry:3 "
    "docker:latest busybox:musl mongo:3.7 centos:7 nextcloud:latest java:latest maven:latest "
    "microsoft/dotnet:latest php:apache wordpress:latest perl:5.34 busybox:1.28 "
    "registry.k8s.io/pause:3.10 registry.k8s.io/busybox:latest registry.k8s.io/echoserver:1.10 "
    "kicbase/echo-server:1.0 nicolaka/netshoot:latest "
    "registry.k8s.io/e2e-test-images/jessie-dnsutils:1.3"
)
_BUILT = ("vote",)
"""The capstone's application, which is built and never pulled."""


@dataclass(frozen=True, slots=True)
class CourseImage:
    """An image of the course. `kind` is `stand-in`, `built` or `refused`.

    With a network, `stand-in` and `refused` images are pulled from the registry.
    """

    name: str
    kind: str
    what: str
    has: str = ""
    lacks: str = ""
    """Programs of the official image that the stand-in lacks; `has` lists those it has."""


def course_images() -> list[CourseImage]:
    """Return the course's images in order of use."""
    catalog = Catalog()
    images = []
    for name in _NAMES.split():
        reference = parse(name)
        entry = catalog.resolve(reference)
        if entry is not None:
            images.append(
                CourseImage(name, "stand-in", entry.summary, *_compare_with_official(entry))
            )
        else:
            short = reference.familiar_name
            reason = REFUSED[short]
            images.append(
                CourseImage(name, "refused", f"no stand-in for {short} can be built: {reason}")
            )
    images += [CourseImage(name, "built", "the chapter that uses it builds it") for name in _BUILT]
    return images


def _compare_with_official(entry: CatalogEntry) -> tuple[str, str]:
    """Return the official image's programs that a stand-in has, and those it lacks."""
    facts = FACTS.get(f"{entry.name}:{entry.variant}") or FACTS.get(entry.name)
    if facts is None:
        return "", ""
    lacks = [f"{name} ({why})" for name, why in (facts.lacks or {}).items()]
    return facts.programs, ", ".join(lacks)


def default_bundle_images() -> list[str]:
    """Return the images that an offline bundle contains by default."""
    return [image.name for image in course_images() if image.kind == "stand-in"]

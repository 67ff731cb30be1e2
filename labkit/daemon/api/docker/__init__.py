"""The Docker Engine API of one host, with one module of routes per resource type."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from aiohttp import web

    from labkit.daemon.api.docker import swarm
    from labkit.daemon.http.routing import Route
    from labkit.host.engine.engine import Engine


def build_docker_app(engine: Engine, member: swarm.Member | None = None) -> web.Application:
    """Build the application for a host's docker.sock. Without `member`, it cannot join a swarm."""
    from labkit.daemon.common.version import VERSION_HEADERS
    from labkit.daemon.http.routing import build_app

    return build_app(engine, docker_routes(member), versioned=True, headers=VERSION_HEADERS)


def docker_routes(member: swarm.Member | None = None) -> list[Route[Engine]]:
    """Return all routes. The first route that matches a request handles it."""
    # Imported here because other packages use single modules of this one without an engine.
    from labkit.daemon.api.docker import (
        archives,
        buildkit,
        builds,
        commits,
        container_files,
        container_io,
        containers,
        execs,
        images,
        networks,
        overlays,
        swarm,
        system,
        volumes,
    )

    member = member or swarm.NoSwarmMember()
    # Each module declares what it needs as a Protocol; mypy checks here that Engine satisfies all.
    return [
        *swarm.routes(member),
        # Before `containers` and `networks`, some of whose paths it overrides.
        *overlays.routes(member),
        *system.ROUTES,
        *containers.ROUTES,
        *container_io.ROUTES,
        *container_files.ROUTES,
        *execs.ROUTES,
        *archives.ROUTES,
        *commits.ROUTES,
        *builds.ROUTES,
        *buildkit.routes(),
        *images.ROUTES,
        *networks.ROUTES,
        *volumes.ROUTES,
    ]

"""The services of an application, as its files state them."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any, Literal

from labkit.load.application import repository_of

Role = Literal["store", "proxy", "tool", ""]
Platform = Literal["compose", "kubernetes", "container"]
_ROLES: dict[Role, str] = {
    "tool": r"adminer|pgadmin\d*|phpmyadmin|mongo-express|redis-?(commander|insight)|.*[-_]exporter"
    r"|mail(hog|pit|dev|catcher)|prometheus|grafana|kibana|certbot|flyway|busybox|alpine|cadvisor"
    r"|portainer.*|memcached|swagger-ui|visualizer",
    "store": r"postgres(ql)?|postgis|pgvector|timescaledb|mysql(-server)?|mariadb|valkey|mongo(db)?"
    r"|redis(-stack(-server)?)?|rabbitmq|minio|couchdb|cassandra|elasticsearch|opensearch|neo4j"
    r"|(cp-)?kafka|influxdb|cockroach|clickhouse-server|azure-sql-edge",
    "proxy": r"nginx(-unprivileged|-proxy)?|caddy|haproxy|traefik|envoy",
}


def role_of(image: str) -> Role:
    """Return what a well-known image is for, and "" for any other."""
    name = repository_of(image)
    return next((role for role, names in _ROLES.items() if re.fullmatch(names, name)), "")


@dataclass
class Service:
    """A Compose service, a workload, or the single container of a Dockerfile."""

    name: str
    image: str = ""
    """The image that its file names, if any."""
    role: Role = ""
    """That of its image, or of the image from which the project builds it."""
    build: dict[str, Any] | None = None
    """How the project builds its image, as an entry of `builds`."""
    is_assumed: bool = False
    """Whether no file and no answer says that `build` makes its image, so that a run must."""
    ports: dict[int, int] = field(default_factory=dict)
    """The ports that its file names, each with the one at which it is published, or else 0."""
    is_published: bool = False
    is_job: bool = False
    """Whether another service waits for it to complete, as for a migration."""
    probe_paths: list[str] = field(default_factory=list)


@dataclass
class Model:
    """What is to be run, and how."""

    platform: Platform
    services: dict[str, Service]
    images: dict[str, str] = field(default_factory=dict)
    """For each service that is built, the key of its entry in `builds`."""
    obstacle: str = ""
    """Why it cannot be started."""
    other_stores: list[str] = field(default_factory=list)
    """The databases of a Compose file that does not run the application."""

    @property
    def built(self) -> list[Service]:
        """The services that run the project's own code, if it has any beside a database's."""
        built = [service for service in self.services.values() if service.build is not None]
        return [service for service in built if service.role != "store"] or built

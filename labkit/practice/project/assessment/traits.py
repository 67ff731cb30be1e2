"""What a report must know of each requirement, beyond its verdict."""

from __future__ import annotations

from typing import NamedTuple

from labkit.load.causes import Kind
from labkit.load.write_causes import WriteKind
from labkit.practice.project import chart_checks as chart
from labkit.practice.project import image_checks as image
from labkit.practice.project import kubernetes_checks as kube
from labkit.practice.project import poll
from labkit.practice.project import rollout_checks as rollout
from labkit.practice.project import route_checks as route
from labkit.practice.project import service_checks as service
from labkit.practice.project import survival_checks as survival
from labkit.practice.project.assessment.results import Harm
from labkit.practice.project.assessment.version_checks import replaces_earlier_version
from labkit.practice.project.requirement import Requirement
from labkit.practice.project.trial import DOCKERFILE

SERVICE, STORES, DESCRIPTION, IGNORE_FILE = "{service}", "{stores}", "{files}", "{ignore}"


class Traits(NamedTuple):
    """The harm of a requirement's failure, and where to look if it blames no setting itself."""

    harm: Harm
    owner: str = ""
    """One of the placeholders above, or else the `service` of a `Setting`."""
    keys: tuple[str, ...] = ()
    needs: Requirement | None = None
    """The requirement whose failure it would only repeat."""


_WRITES = service.reads_back
_STORAGE = ("volumeMounts", "volumes", "containers")
_PROBE = ("readinessProbe", "healthcheck", "containers")
_HOOK = ("preStop", "lifecycle", "containers")

TRAITS = {
    image.builds: Traits(Harm.BROKEN, DOCKERFILE),
    image.serves: Traits(Harm.BROKEN, DOCKERFILE, ("CMD", "ENTRYPOINT")),
    image.is_not_root: Traits(Harm.EXPOSURE, DOCKERFILE, ("USER", "CMD", "ENTRYPOINT")),
    image.stops: Traits(Harm.REQUESTS, DOCKERFILE, ("ENTRYPOINT", "CMD")),
    image.caches_dependencies: Traits(Harm.UPKEEP, DOCKERFILE),
    image.has_no_secret: Traits(Harm.EXPOSURE, IGNORE_FILE),
    image.writes_to_volume: Traits(Harm.BROKEN, DOCKERFILE, ("USER",)),
    image.volume_keeps_data: Traits(Harm.DATA, DOCKERFILE, needs=image.writes_to_volume),
    service.has_stack_file: Traits(Harm.BROKEN, DESCRIPTION),
    service.publishes: Traits(Harm.BROKEN, SERVICE),
    service.reads_back: Traits(Harm.BROKEN),
    service.all_run: Traits(Harm.BROKEN),
    service.is_replicated: Traits(Harm.REQUESTS, SERVICE, ("replicas",)),
    service.is_store_private: Traits(Harm.EXPOSURE, DESCRIPTION),
    service.keeps_data: Traits(Harm.DATA, STORES, _STORAGE, _WRITES),
    service.has_no_bound_data: Traits(Harm.UPKEEP, STORES, _STORAGE, _WRITES),
    service.waits_for_store: Traits(Harm.REQUESTS, SERVICE, ("depends_on",)),
    service.tests_store: Traits(Harm.REQUESTS, STORES, ("healthcheck",)),
    service.restarts: Traits(Harm.REQUESTS, SERVICE, ("restart",)),
    service.tests_service: Traits(Harm.REQUESTS, SERVICE, ("healthcheck",)),
    service.updates_stack: Traits(Harm.REQUESTS, SERVICE, ("update_config",), _WRITES),
    kube.has_manifests: Traits(Harm.BROKEN, DESCRIPTION),
    kube.service_answers: Traits(Harm.BROKEN, SERVICE),
    kube.is_read_only: Traits(Harm.EXPOSURE),
    kube.is_unprivileged: Traits(Harm.EXPOSURE),
    kube.has_no_token: Traits(Harm.EXPOSURE, DESCRIPTION),
    kube.is_store_isolated: Traits(Harm.EXPOSURE, "NetworkPolicy", ("from", "podSelector")),
    rollout.survives_deletion: Traits(Harm.REQUESTS, SERVICE, _HOOK),
    rollout.rolls_out: Traits(Harm.REQUESTS, SERVICE, needs=_WRITES),
    rollout.holds_back_silent_release: Traits(Harm.REQUESTS, SERVICE, _PROBE, _WRITES),
    route.routes_requests: Traits(Harm.BROKEN, "HTTPRoute,Ingress", ("rules",), _WRITES),
    route.routes_one_host: Traits(
        Harm.EXPOSURE, "HTTPRoute,Ingress", ("hostnames", "rules"), route.routes_requests
    ),
    chart.has_chart: Traits(Harm.BROKEN, DESCRIPTION),
    chart.can_set_replicas: Traits(Harm.UPKEEP, SERVICE, ("replicas",)),
    chart.can_set_image: Traits(Harm.UPKEEP, SERVICE, ("image",)),
    survival.is_described: Traits(Harm.BROKEN, DESCRIPTION),
    survival.survives: Traits(Harm.REQUESTS, needs=_WRITES),
    survival.outlasts_outage: Traits(Harm.REQUESTS, needs=survival.survives),
    survival.outlasts_hang: Traits(Harm.REQUESTS, needs=survival.survives),
    replaces_earlier_version: Traits(Harm.REQUESTS),
    poll.has_own_greeting: Traits(Harm.UPKEEP),
    poll.has_greeting_value: Traits(Harm.UPKEEP, SERVICE, ("env",)),
}

KEYS_OF_CAUSES: dict[str, tuple[str, ...]] = {
    Kind.NOT_LISTENING: _PROBE,
    Kind.CLOSED: _HOOK,
    Kind.KILLED: ("terminationGracePeriodSeconds", "stop_grace_period"),
    Kind.ONE_REPLICA: ("replicas",),
    Kind.BACK_OFF: ("replicas",),
    Kind.DEPENDENCY_DOWN: ("replicas",),
    Kind.CPU_LIMIT: ("limits",),
    Kind.ALL_REPLACED: ("strategy", "update_config"),
    Kind.UNREADY: _PROBE,
    Kind.RESTARTED: ("livenessProbe", "healthcheck"),
    WriteKind.NO_VOLUME: _STORAGE,
    WriteKind.UNFLUSHED: ("args", "command"),
}
"""The causes of `load` whose remedy is a setting. That of the others is in the application."""

"""The requirements that `requirements = "poll"` in labkit.toml adds: those on the course's poll.

The course knows more of the poll than a description tells: its greeting, its variables, and the
names that the milestones prescribe. So it has two further requirements, and asks more in others.
For example, any store may publish a port on 127.0.0.1, but the poll's Redis may not.

A variant has the name of the general requirement, so it earns the same points.
"""

from __future__ import annotations

from dataclasses import replace

from labkit.practice.project import (
    chart_checks,
    image_checks,
    kubernetes_checks,
    release,
    rollout_checks,
    route_checks,
    service_checks,
    survival_checks,
)
from labkit.practice.project.poll import containers, objects, rollouts, routes
from labkit.practice.project.poll.containers import has_own_greeting
from labkit.practice.project.poll.objects import has_greeting_value

__all__ = ["ADDITIONS", "VARIANTS", "has_greeting_value", "has_own_greeting"]

ADDITIONS = (has_own_greeting, has_greeting_value)
_REPLACEMENTS = {
    image_checks.volume_keeps_data: containers.volume_keeps_votes,
    service_checks.reads_back: containers.uses_redis,
    service_checks.is_store_private: containers.is_redis_private,
    service_checks.tests_service: containers.notices_outage,
    kubernetes_checks.has_manifests: objects.with_names(kubernetes_checks.has_manifests),
    kubernetes_checks.service_answers: objects.answers_other_pods,
    kubernetes_checks.has_no_token: objects.has_no_token,
    kubernetes_checks.is_store_isolated: objects.is_redis_isolated,
    rollout_checks.survives_deletion: rollouts.drains,
    rollout_checks.holds_back_silent_release: rollouts.holds_back_release_without_redis,
    route_checks.routes_requests: routes.routes_votes,
    route_checks.routes_one_host: routes.routes_only_its_host,
    chart_checks.has_chart: objects.with_names(chart_checks.has_chart),
    chart_checks.can_set_replicas: objects.has_replicas_value,
    chart_checks.can_set_image: objects.has_image_value,
    release.releases_commit: objects.with_names(release.releases_commit),
    survival_checks.is_described: objects.with_names(survival_checks.is_described),
}
VARIANTS = {
    general: replace(own, name=general.name, is_gate=general.is_gate)
    for general, own in _REPLACEMENTS.items()
}

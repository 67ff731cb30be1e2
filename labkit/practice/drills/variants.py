"""Which variant of an incident a seed selects: today, and in 0.8.0, which recorded none."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from labkit.lesson_labs.incident_records import Variant
from labkit.practice.drills.model import Incident

__all__ = ["doubt_about", "resolve_variant"]

# The variants of 0.8.0, in its order. Students' marks depend on this table, so it never changes.
_RELEASED = {
    "access": "access-binding-subject access-borrowed-account access-read-only-root "
    "access-admission",
    "builds": "builds-stage-path builds-ignored-file builds-argument-scope "
    "builds-inherited-entrypoint",
    "checkout": "checkout-invalid-value checkout-old-command checkout-stale-lock "
    "checkout-clean-exit",
    "confinement": "confinement-read-only confinement-noexec confinement-capability "
    "confinement-seccomp",
    "connection": "service-selector service-target-port service-dns-name service-policy",
    "consensus": "consensus-second-vote consensus-outdated-candidate consensus-early-commit "
    "consensus-lower-term",
    "containerizing": "bookings-final-stage bookings-ignored-migration bookings-dotenv "
    "bookings-emptied-database",
    "control-plane": "control-plane-kubeconfig control-plane-program control-plane-lease "
    "control-plane-webhook",
    "delivery": "delivery-hosts-entry delivery-no-shared-network delivery-lost-alias "
    "delivery-wrong-port",
    "discovery": "discovery-target-port discovery-task-address discovery-other-network",
    "election": "election-two-queues election-other-list election-old-password election-mount-path",
    "isolation": "isolation-processes isolation-network isolation-memory isolation-process-limit",
    "layers": "layers-hidden-file layers-whiteout layers-configuration layers-writable-layer",
    "lifecycle": "lifecycle-missing-file lifecycle-stale-lock lifecycle-option-after-image "
    "lifecycle-awaits-signal",
    "lockdown": "lockdown-dns lockdown-port lockdown-namespace-label lockdown-ingress",
    "monitoring": "monitoring-old-path monitoring-short-timeout monitoring-log-file "
    "monitoring-true-alarm",
    "packaging": "overlay-replaced-settings overlay-patch-container overlay-removed-api "
    "overlay-shared-selector",
    "placement": "placement-lost-label placement-left-behind placement-clean-exit "
    "placement-drained",
    "pod-manifest": "pod-readiness-page pod-liveness-port pod-shared-volume pod-sidecar-variable",
    "pod-run": "run-setting run-probe-port run-loopback run-init-container",
    "pod-start": "start-memory start-node-label start-secret-key start-volume",
    "ready-pods": "ready-server-error ready-target-port ready-budget-too-strict "
    "ready-budget-selects-nothing",
    "registries": "registries-overwritten-tag registries-local-copy "
    "registries-other-repository registries-never-pushed",
    "release": "release-rollback release-never-ready release-forgotten-canary release-failed-job",
    "rollouts": "rollouts-secret-file rollouts-config-setting rollouts-health-port "
    "rollouts-revoked-key",
    "routine": "routine-started-is-not-ready routine-health-port routine-reversed-jobs "
    "routine-mount-point",
    "scheduling": "scheduling-limit-range scheduling-retired-node "
    "scheduling-autoscaler-target scheduling-full-quota",
    "settings": "settings-unset-variable settings-override-file settings-secret-name "
    "settings-profile",
    "shipping": "release-mount-path release-drift release-wrong-price release-stuck",
    "storage": "storage-secret-encoding storage-old-config-map storage-beside-the-mount "
    "storage-unknown-class",
    "tunnel": "tunnel-vni tunnel-port tunnel-entry tunnel-mtu",
    "upstream": "upstream-staging upstream-rotated-token upstream-release upstream-service",
    "volumes": "volumes-owner volumes-mount-point volumes-restored-too-deep "
    "volumes-hidden-by-tmpfs",
    "window": "window-other-port window-loopback window-internal-network window-forwarder",
}


def _selected_variant(incident: Incident, seed: int) -> Variant:
    """Return the variant that a student with this seed gets if they start the incident now."""
    return _draw(incident.name, incident.kinds, seed)


def _released_variant(incident: Incident, seed: int) -> Variant:
    """Return the variant that this seed selected in 0.8.0, or for a newer incident today's."""
    return _draw(incident.name, _RELEASED.get(incident.name, "").split() or incident.kinds, seed)


def resolve_variant(incident: Incident, seed: int, recorded: Variant | None) -> Variant:
    """Return a student's variant. A record counts if it is of this seed, and can be built."""
    if recorded is None or recorded.seed != seed:
        return _selected_variant(incident, seed)
    return recorded if recorded.name in incident.kinds else _released_variant(incident, seed)


def doubt_about(incident: Incident, seed: int, recorded: Variant | None) -> str:
    """Return why a hand-in's record cannot be believed, or "". A student can edit it."""
    selections = (_selected_variant(incident, seed), _released_variant(incident, seed))
    if recorded is None or not recorded.name or recorded.seed != seed or recorded in selections:
        return ""
    if recorded.name not in incident.kinds:
        problem = f"the unknown variant {recorded.name!r}, and is graded with {selections[1].name}"
    elif recorded.name == selections[0].name:
        problem = f"other values for {recorded.name} than its seed selects, and is graded with them"
    else:
        problem = (
            f"the variant {recorded.name}, and is graded with it, but its seed selects "
            f"{selections[0].name}"
        )
    return f"the hand-in records {problem}; it was edited, or made by another release of labkit"


def _draw(incident: str, kinds: Sequence[str], seed: int) -> Variant:
    # With the name, two students who share one exercise's variant do not share all the others.
    random = Random(f"incident {incident} {seed}")  # noqa: S311 - must be repeatable
    return Variant(seed, random.choice(kinds), random.randrange(10**9))

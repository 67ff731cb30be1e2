"""What the marks of earlier releases depend on. Nothing here changes when the course does.

The two tables say what a seed selected in work that has no record of it. The two functions read
what 0.9.0 and earlier stored in a directory of grades.

This is the one module of `_compat` that current code imports, so it imports nothing from labkit.
"""

from __future__ import annotations

import re
from typing import Any

__all__ = ["ASSIGNED_FAULTS", "VARIANTS_OF_0_8", "upgraded_reason", "upgraded_result"]

VARIANTS_OF_0_8 = {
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
"""Each incident's variants, for an exercise whose exercise.toml lists none, as in 0.8.0.

A seed selects a variant by its position, so a longer list would give students other faults.
"""

ASSIGNED_FAULTS = frozenset(
    """
    missing-variable flag-after-image quoted-env-file paused-container never-started
    read-only-root root-override no-restart-policy health-check-port add-health-check
    harden-container rotate-logs not-executable entrypoint-path shell-form-entrypoint
    cmd-replaced dockerignore user-before-run unknown-user stale-tag secret-in-layer
    secret-in-env volume-read-only volume-owner volume-target volume-name data-in-tmpfs
    data-outside-volume mount-hides-files share-read-only no-shared-network localhost-url
    loopback-bind wrong-api-port renamed-container stale-hosts-entry published-wrong-port
    expose-is-not-publish api-on-public-network compose-unset-variable compose-default-network
    compose-health-command compose-profile compose-secret-not-granted compose-stale-secret
    compose-override-file compose-entrypoint compose-indentation compose-undefined-volume
    compose-project-volume compose-api-published compose-scale compose-use-secret
    swarm-constraint swarm-reservation swarm-drained-node swarm-scaled-to-zero
    swarm-replicas-per-node swarm-no-restart swarm-missing-network swarm-secret-target
    swarm-half-rotated swarm-config-mode swarm-bad-release swarm-health-gate swarm-token-in-env
    swarm-safe-updates swarm-rotate-secret kube-image-tag kube-init-container kube-claim-name
    kube-storage-class kube-empty-dir kube-failed-job kube-cron-job kube-daemon-set kube-sidecar
    kube-bad-release kube-paused-rollout kube-scaled-to-zero kube-blue-green kube-node-selector
    kube-canary kube-update-strategy kube-autoscaler kube-readiness-path kube-liveness-port
    kube-crash-loop kube-args-without-command kube-loopback-bind kube-add-liveness
    kube-secret-key kube-missing-config-map kube-stale-environment kube-run-as-non-root
    kube-read-only-root kube-service-account kube-role-verb kube-binding-subject
    kube-cpu-request kube-quota kube-token-in-clear kube-harden kube-resources
    kube-custom-resource kube-service-selector kube-target-port kube-port-name
    kube-dns-namespace kube-policy-port kube-policy-dns kube-policy-selects-nothing
    kube-add-policy kube-add-ingress kube-node-port
    """.split()  # noqa: SIM905 - as a list, it would take a line for each name
)
"""The faults among which the seed of an assigned drill selects. Its notebook records only the seed.

They need neither nginx, which the grader lacks, nor memory limits, which some labs lack.
"""

_KINDS_BY_PHRASE = {
    "earns less than with labkit": "earlier_mark",
    "the same code, character for character": "same_code",
    "has the code of the exercise's own solution": "solution",
    "the receipt shows": "mismatch",
    "the saved %check shows": "mismatch",
}
_FALL = re.compile(r"earns less than with labkit 0.8.0, which gave (\S+) to the same files")


def upgraded_result(stored: dict[str, Any]) -> dict[str, Any]:
    """Return the fields of a stored `Result` as today's labkit would have written them."""
    fields = dict(stored)
    if "review_kinds" not in fields:
        fields["review_kinds"] = [_kind_of(reason) for reason in fields.get("review", ())]
    old, new = fields.pop("earlier_score", None), fields.get("score")
    if None not in (old, new) and old != new:
        fields["changes"] = [{"old": old, "new": new, "cause": "labkit was upgraded from 0.8.0"}]
    return fields


def _kind_of(reason: str) -> str:
    kinds = (kind for phrase, kind in _KINDS_BY_PHRASE.items() if phrase in reason)
    return next(kinds, "other")


def upgraded_reason(reviewed: str) -> str:
    """Return a reason that marks.json settles in today's words, so that it stays settled."""
    return _FALL.sub(r"the same files got \1 before", reviewed)

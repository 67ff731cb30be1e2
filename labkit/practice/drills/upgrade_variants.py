"""The variants of an exercise.toml of 0.8.0, which has no table `[variants]`."""

from __future__ import annotations

from labkit.practice.drills.model import Incident

_VARIANTS_OF_0_8 = {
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


def unlisted_variants(incident: Incident) -> tuple[str, ...]:
    """Return the variants of an exercise or a handout that lists none, as in 0.8.0.

    A seed selects a variant by its position, so a longer list would give students other faults.
    """
    return tuple(_VARIANTS_OF_0_8.get(incident.name, "").split() or incident.variants)

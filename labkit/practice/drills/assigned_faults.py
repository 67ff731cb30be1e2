"""The faults of assigned drills. Changing this set would give students other faults."""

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

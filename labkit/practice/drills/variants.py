"""The variants of an incident that an edition of an exercise offers, and each seed's."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random

from labkit.base.errors import InvalidParameter, NotFound
from labkit.coursefiles.incident_files import INCIDENTS_FILE, read_variant_lists, read_withdrawn
from labkit.lesson_labs.incident_records import VariantRecord
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident_file import load_incidents
from labkit.practice.drills.scene import Incident

__all__ = ["Offer", "find_offer"]

# The lists of 0.8.0, whose exercises have none. Marks depend on this table, so it never changes.
_FIRST_LISTS = {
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


@dataclass(frozen=True)
class Offer:
    """An incident, with the `names` of the variants among which a seed selects."""

    incident: Incident
    names: tuple[str, ...]
    folder: Path | None = None
    """The exercise that lists them, if any."""
    withdrawn: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The reason for each variant that only those keep who have it already."""

    @property
    def available(self) -> tuple[str, ...]:
        """The variants that a student can still get."""
        return tuple(name for name in self.names if name not in self.withdrawn)

    def selected(self, seed: int) -> VariantRecord:
        """Return the variant that a seed selects. Withdrawing one moves only its own seeds."""
        first = self._first_choice(seed)
        others = Random(f"instead of {first.name} {seed}").sample(self.names, len(self.names))  # noqa: S311
        name = next(name for name in (first.name, *others) if name not in self.withdrawn)
        return replace(first, name=name)

    def _first_choice(self, seed: int) -> VariantRecord:
        # With the name, students who share one exercise's variant do not share all the others.
        random = Random(f"incident {self.incident.name} {seed}")  # noqa: S311 - must be repeatable
        return VariantRecord(seed, random.choice(self.names), random.randrange(10**9))

    def seed_of(self, variant: str) -> int:
        """Return the lowest positive seed that has always selected an `available` variant."""
        assert variant in self.available
        return next(seed for seed in itertools.count(1) if self._first_choice(seed).name == variant)

    def drill(self, seed: int, recorded: VariantRecord | None = None) -> Drill:
        """Return a student's variant. A record counts if it is of this seed, and can be built."""
        if recorded == VariantRecord(seed):  # the work names none, and may predate a withdrawal
            recorded = self._first_choice(seed)
        if recorded is None or recorded.seed != seed or recorded.name not in self.incident.variants:
            recorded = self.selected(seed)
        incident = self.incident
        return Drill(recorded.values_seed, (recorded.name,), incident.suffix, declared_in=incident)

    def doubt_about(self, seed: int, recorded: VariantRecord | None) -> str:
        """Return why a hand-in's record cannot be believed, or "". A student can edit it."""
        selected = self.selected(seed)
        if recorded is None or not recorded.name or recorded.seed != seed or recorded == selected:
            return ""
        name, first = recorded.name, self._first_choice(seed)
        if (
            first.name in self.withdrawn
            and name in self.names
            and recorded == replace(first, name=name)
        ):
            return ""  # the seed's variant before or after a withdrawal
        if name not in self.incident.variants:
            problem = f"the unknown variant {name!r}, and is graded with {selected.name}"
        elif name == selected.name:
            problem = f"other values for {name} than its seed selects, and is graded with them"
        else:
            problem = (
                f"the variant {name}, and is graded with it, but its seed selects {selected.name}"
            )
        return f"the hand-in records {problem}; it was edited, or begun in another edition"


def find_offer(name: str, folder: Path | None = None) -> Offer:
    """Return an incident as the exercise in `folder` offers it. Raises LabkitError.

    The exercise's own incident comes first, so labkit can add one of the same name.
    """
    listed = read_variant_lists(folder).get(name) if folder else None
    own = load_incidents(folder / INCIDENTS_FILE) if folder and listed else {}
    incident = own.get(name) or INCIDENTS.get(name)
    if incident is None:
        raise NotFound(
            f"there is no incident {name!r}",
            hint=f"an exercise declares its own in {INCIDENTS_FILE}, and lists it under [variants] "
            f"in exercise.toml. labkit has: {', '.join(INCIDENTS)}",
        )
    for variant in listed or ():
        if variant not in incident.variants:
            raise NotFound(
                f"exercise.toml lists the variant {variant!r}, which the incident {name} lacks",
                hint=f"it has: {', '.join(incident.variants)}",
            )
    if not (listed and folder):
        return Offer(incident, tuple(_FIRST_LISTS.get(name, "").split() or incident.variants))
    offer = Offer(incident, listed, folder, read_withdrawn(folder))
    if not offer.available:
        raise InvalidParameter(
            f"exercise.toml withdraws every variant of {name}",
            hint="correct one of them, and take it out of [withdrawn]",
        )
    return offer

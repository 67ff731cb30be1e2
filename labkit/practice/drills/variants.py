"""The variants of an incident that an edition of an exercise offers, and each seed's."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random

from labkit.base.errors import InvalidParameter, NotFound
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident_file import load_incidents
from labkit.practice.drills.model import Incident
from labkit.practice.drills.upgrade_variants import unlisted_variants
from labkit.records.course.incident_files import INCIDENTS_FILE, read_variant_lists, read_withdrawn
from labkit.records.labs.incident_records import VariantRecord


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
        return Offer(incident, unlisted_variants(incident))
    offer = Offer(incident, listed, folder, read_withdrawn(folder))
    if not offer.available:
        raise InvalidParameter(
            f"exercise.toml withdraws every variant of {name}",
            hint="correct one of them, and take it out of [withdrawn]",
        )
    return offer

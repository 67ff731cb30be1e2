"""The values that an exercise's own incidents draw, which must not move once students have them."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator

from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.variants import Offer

_SAMPLE_SEEDS = range(1, 21)


def drawn_values(offer: Offer) -> dict[str, str]:
    """Return a digest of each placeholder's values for some seeds, by "VARIANT <NAME>"."""
    incident, digests = offer.incident, {}
    for variant in offer.available if incident.file else ():
        drills = [
            Drill(s, (variant,), incident.suffix, declared_in=incident) for s in _SAMPLE_SEEDS
        ]
        samples = [drill.values for drill in drills]
        for name in samples[0]:
            values = ascii([sample.get(name) for sample in samples])
            digests[f"{variant} <{name}>"] = hashlib.sha256(values.encode()).hexdigest()[:12]
    return digests


def moved_values(exercise: Exercise, offer: Offer) -> Iterator[str]:
    """Yield a sentence if a placeholder has other values than in a handout of this edition."""
    current, moved = drawn_values(offer), set()
    for handout in exercise.handouts:
        for key, digest in handout.values.get(offer.incident.name, {}).items():
            if current.get(key, digest) != digest:
                moved.add(key.partition(" ")[2])
    if moved:
        yield (
            f"students have got {offer.incident.name} with other values for "
            f"{', '.join(sorted(moved))}, and their evidence and repairs would no longer fit. "
            "Restore what `draw` returned, and draw new values after the old ones. To change "
            "them for the next class, restore it and run `labkit exercise edition` first"
        )

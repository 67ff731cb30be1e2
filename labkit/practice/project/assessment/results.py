"""What an assessment has found. These fields are also those of `project check --json`."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any, Literal

from labkit.base.types import JsonDict

Outcome = Literal["failed", "undecided", "untested", "passed"]
"""A requirement is `undecided` if labkit tried it and cannot tell. Nothing tried an `untested`."""
OUTCOMES: tuple[Outcome, ...] = ("failed", "undecided", "untested", "passed")


class Harm(StrEnum):
    """What a failure means for the application's users, the worst first."""

    BROKEN = "does not work"
    DATA = "loses data"
    REQUESTS = "fails requests"
    EXPOSURE = "is exposed"
    UPKEEP = "is hard to maintain"


@dataclass(frozen=True)
class Place:
    """A file of the project, and a line of it, or 0 if no line can be named."""

    file: str
    line: int = 0
    text: str = ""

    def __str__(self) -> str:
        return f"{self.file}:{self.line}" if self.line else self.file


@dataclass(frozen=True)
class Observation:
    """One comparison that has failed."""

    expected: str
    observed: str


@dataclass(frozen=True)
class Picture:
    """The timeline of a run of `load`, and the same as text."""

    svg: str
    text: str


@dataclass(frozen=True, kw_only=True)
class Result:
    """The outcome of one requirement in one area, such as Compose or Kubernetes."""

    area: str
    name: str
    title: str
    outcome: Outcome
    harm: Harm = Harm.UPKEEP
    chapter: str = ""
    reason: str = ""
    """Why it is undecided or untested."""
    observations: list[Observation] = field(default_factory=list)
    hints: list[str] = field(default_factory=list)
    places: list[Place] = field(default_factory=list)
    log: str = ""
    """The last commands that the check ran."""
    gaps: list[str] = field(default_factory=list)
    """What its test has left out."""
    picture: Picture | None = None
    seconds: float = 0.0

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Result:
        """Return the result of which `asdict` made `fields`."""
        parsed: dict[str, Any] = {
            "harm": Harm(fields["harm"]),
            "observations": [Observation(**item) for item in fields["observations"]],
            "places": [Place(**item) for item in fields["places"]],
            "picture": fields["picture"] and Picture(**fields["picture"]),
        }
        return cls(**fields | parsed)

    @property
    def key(self) -> tuple[str, str]:
        return self.area, self.name

    @property
    def rank(self) -> tuple[int, int]:
        """A key by which the worst comes first."""
        harm = list(Harm).index(self.harm) if self.outcome == "failed" else 0
        return OUTCOMES.index(self.outcome), harm


@dataclass(frozen=True, kw_only=True)
class Assessment:
    """The results for one project, in the order of its plan."""

    name: str
    version: str
    """The commit that was judged, or "" outside Git."""
    earlier: str
    """The commit over which it was released, or ""."""
    started_at: float
    seconds: float
    results: list[Result]

    def with_outcome(self, outcome: Outcome) -> list[Result]:
        """Return the results of one outcome, the worst first."""
        results = [result for result in self.results if result.outcome == outcome]
        return sorted(results, key=lambda result: result.rank)

    @property
    def verdict(self) -> Literal["failed", "undecided", "passed"]:
        if self.with_outcome("failed"):
            return "failed"
        is_decided = self.with_outcome("passed") and not self.with_outcome("undecided")
        return "passed" if is_decided else "undecided"

    def to_json(self) -> JsonDict:
        """Return the results with the worst first, and without their pictures."""
        results = [asdict(item) for outcome in OUTCOMES for item in self.with_outcome(outcome)]
        for result in results:
            del result["picture"]
        return {
            "name": self.name,
            "version": self.version,
            "earlier": self.earlier,
            "verdict": self.verdict,
            "counts": {outcome: len(self.with_outcome(outcome)) for outcome in OUTCOMES},
            "started_at": self.started_at,
            "seconds": self.seconds,
            "results": results,
        }

"""Attempts at the incidents' variants, which test_lazy_repairs.py runs.

A case is a variant and its steps. The variant is built once, and each step starts from what the
step before it has left. So a step takes back whatever of the earlier ones would be in its way.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, kw_only=True)
class Step:
    """What a student does: write `files`, make the `edits`, and run `script`.

    All texts may have placeholders. `edits` has a text and its replacement for a file's name. With
    `then_reference`, the variant's reference repair follows.
    """

    script: str = ""
    files: Mapping[str, str] = field(default_factory=dict)
    edits: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    then_reference: bool = False


@dataclass(frozen=True, kw_only=True)
class Right(Step):
    """A repair that earns the mark."""


@dataclass(frozen=True, kw_only=True)
class Lazy(Step):
    """An attempt that is refused with a message in which `reason` occurs.

    With `passed_before`, it meets every goal that has no `added_after`.
    """

    reason: str
    passed_before: bool = True


@dataclass(frozen=True, kw_only=True)
class Damage(Step):
    """An attempt after which the scenario's `loss` names what is `lost`, or else says nothing."""

    lost: str = ""


class Case:
    """One build of a variant. A `label` tells several cases of one variant apart."""

    def __init__(self, variant: str, *steps: Step, label: str = "") -> None:
        self.variant, self.steps = variant, steps
        self.id = f"{variant}-{label}" if label else variant


REFERENCE = Right(then_reference=True)

"""What each step of a build read, and which of that differs from the previous build. No I/O.

Values are recorded as hashes, because a build argument may be a secret.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from labkit.base.dockerapi.build_sources import FILES_MAX, list_changes


def hash_of(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()[:16]


@dataclass
class StepRecord:
    """The inputs of one instruction."""

    stage: str = ""
    line: int = 0
    keyword: str = ""
    instruction: str = ""
    """The hash of its text."""
    below: str = ""
    """The hash of the layers that it starts from."""
    settings: dict[str, str] = field(default_factory=dict)
    """The hashes of its other inputs, by a name such as `the build argument VERSION`."""
    files: dict[str, str] = field(default_factory=dict)
    """`MODE CONTENT` by path: relative in the context, and absolute in a stage or an image."""
    was_built: bool = False

    def add_file(self, path: str, signature: str) -> None:
        if len(self.files) < FILES_MAX:
            self.files[path] = signature


def cache_misses(steps: Iterable[StepRecord], previous: Sequence[StepRecord]) -> list[str]:
    """Return why the first rebuilt step of each stage missed the cache."""
    stages: dict[str, list[StepRecord]] = {}
    for step in sorted(steps, key=lambda step: step.line):
        stages.setdefault(step.stage, []).append(step)
    sentences = []
    for name, stage in stages.items():
        earlier = [step for step in previous if step.stage == name]
        built = [step for step in stage if step.was_built]
        if not built or not earlier:
            continue
        first = built[0]
        # A stage may have the same instruction several times.
        repeat = sum(step.instruction == first.instruction for step in stage[: stage.index(first)])
        matches = [step for step in earlier if step.instruction == first.instruction][repeat:]
        cause = _cause(first, matches[0]) if matches else "the instruction is new or has changed"
        sentence = f"{first.keyword} in line {first.line} missed the cache: {cause}"
        if built[1:]:
            sentence += f". {len(built) - 1} later step{'s' if built[2:] else ''} ran too"
        sentences.append(sentence)
    return sentences


def _cause(step: StepRecord, before: StepRecord) -> str:
    changes = [
        f"{name} changed"
        for name in step.settings | before.settings
        if step.settings.get(name) != before.settings.get(name)
    ]
    is_complete = max(len(step.files), len(before.files)) < FILES_MAX
    changes += _file_changes(step.files, before.files, is_complete=is_complete)
    if changes:
        return list_changes(changes)
    if step.below != before.below:
        return "the layers below it differ from those of the previous build"
    if not is_complete:
        return f"labkit compares only its first {FILES_MAX} files, and cannot tell why"
    return "its recorded inputs are unchanged, but the cache has no result, as after a prune"


def _file_changes(
    files: Mapping[str, str], before: Mapping[str, str], *, is_complete: bool
) -> list[str]:
    changes = []
    for path in sorted(files.keys() | before.keys()):
        if path not in files or path not in before:
            if is_complete:
                changes.append(f"{path or '.'} was {'added' if path in files else 'removed'}")
        elif files[path].partition(" ")[2] != before[path].partition(" ")[2]:
            changes.append(f"{path} changed")
        elif files[path] != before[path]:
            changes.append(f"the mode or owner of {path or '.'} changed")
    return changes

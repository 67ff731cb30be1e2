"""A why question: it asks for the cause of what an experiment has shown.

    %%why
    The container is gone. Why is its file still there?
    - [x] It was written to a volume
      `-v` mounted the volume at that path.
    - It was written to the image
      A second container of the image did not have the file.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from labkit.base.errors import InvalidParameter
from labkit.records.course.choices import ChoiceNames, name_choices

WHY = "%%why"
_CHOICE = re.compile(r"- +(?:\[([ xX])\] +)?(.+)")
_USAGE = (
    "write the question, then `- choice` for each answer with its feedback on the next line, and "
    "mark the right one as `- [x] choice`"
)


@dataclass(frozen=True, slots=True)
class Why:
    """A why question. `feedback` has the answer to each choice, in the order that is shown."""

    id: str
    source: str
    question: str
    expected: str
    feedback: Mapping[str, str] = field(hash=False)
    names: ChoiceNames
    needs: str = ""

    @property
    def choices(self) -> tuple[str, ...]:
        return tuple(self.feedback)

    @property
    def shown(self) -> str:
        """The cell's source in a learner's copy, which holds no answer."""
        return f"{WHY}\n{self.question}"

    @property
    def verdicts(self) -> dict[str, str]:
        """What a learner reads after each choice."""
        verdicts = {}
        for choice, text in self.feedback.items():
            verdict = "✓ Right." if choice == self.expected else "✗ Not this one."
            verdicts[choice] = f"{verdict} {text}"
        return verdicts


def shuffled(choices: Iterable[str], question_id: str) -> list[str]:
    """Return choices in an order that depends on the question's ID, not on its author."""
    return sorted(
        choices, key=lambda text: hashlib.sha256(f"{question_id}{text}".encode()).digest()
    )


def parse_why(
    source: str,
    cell_id: str = "",
    *,
    needs: str = "",
    is_ordered: bool = False,
    names: Mapping[str, Sequence[str]] | None = None,
) -> Why:
    """Parse a `%%why` cell without its marks, which give its `names`. Raises InvalidParameter."""
    wording: list[str] = []
    entries: list[tuple[str, list[str]]] = []
    right = []
    for line in source.removeprefix(WHY).splitlines():
        if match := _CHOICE.fullmatch(line.strip()):
            entries.append((match[2], []))
            if match[1] in ("x", "X"):
                right.append(match[2])
        elif entries:
            entries[-1][1].extend(line.split())
        else:
            wording.extend(line.split())

    question = " ".join(wording)
    feedback = {choice: " ".join(words) for choice, words in entries}
    problem = ""
    if not question or len(entries) < 2:
        problem = "it needs a question and two choices or more"
    elif len(feedback) < len(entries):
        problem = "two choices are the same"
    elif len(right) != 1:
        problem = "exactly one choice must have [x]"
    elif bare := [choice for choice, text in feedback.items() if not text]:
        problem = f"the choice {bare[0]!r} has no feedback"
    if problem:
        raise InvalidParameter(f"cannot read {WHY} {question[:60]!r}: {problem}", hint=_USAGE)

    if not is_ordered:
        feedback = {choice: feedback[choice] for choice in shuffled(feedback, cell_id)}
    choice_names = name_choices(feedback, names or {})
    return Why(cell_id, source.strip(), question, right[0], feedback, choice_names, needs)

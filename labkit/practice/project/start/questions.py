"""The conversation with the user. Without a terminal, every question stays unanswered."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from labkit.commands.grammar.tree import Call
from labkit.load.application import FILE
from labkit.practice.drills.session import program, say


@dataclass(frozen=True)
class User:
    """The person who has typed the command, if there is one."""

    call: Call

    @property
    def can_answer(self) -> bool:
        return self.call.surface.interactive

    @property
    def program(self) -> str:
        """`labkit` or `%lab`, whichever they are using."""
        return program(self.call)

    def say(self, *paragraphs: str) -> None:
        say(self.call, *paragraphs)

    def ask(self, prompt: str) -> str:
        """Return a line of input, or "" if there is none."""
        return self.call.surface.ask(f"{prompt} ", flag=FILE).strip() if self.can_answer else ""

    def choose(self, question: str, options: Sequence[str]) -> str | None:
        """Return the option that is named or numbered, or None for an empty answer."""
        if not (self.can_answer and options):
            return None
        numbered = {str(number): option for number, option in enumerate(options, 1)}
        self.say("", question, *(f"  {number}  {option}" for number, option in numbered.items()))
        while answer := self.ask("Type its number, or press Enter to leave that open:"):
            if answer in numbered or answer in options:
                return numbered.get(answer, answer)
        return None

    def choose_if_several(self, question: str, options: Sequence[str]) -> str | None:
        """Return the only option, or else the one that is chosen."""
        return options[0] if len(options) == 1 else self.choose(question, options)

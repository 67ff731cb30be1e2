"""The names of a question's choices, under which answers are stored and checks know them.

    - [x] only Ben {#only-ben}
    - [x] nur Ben {#only-ben}            the same choice, translated
    - [x] only Ben                       the same choice, named after its words
    - [x] nur Ben {#only-ben #just-ben}  a choice that also has the answers to an earlier one

A name may be spelled as the words that it was made from. So a check may return "only Ben", and the
answers of releases up to 0.11, which stored the words, need no translation.

Pure: nothing in here touches a kernel or a disk.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

_CHOICE = re.compile(
    r"^(?P<bullet>[ \t]*- +(?:\[[ xX]\] +)?)(?P<words>\S(?:.*?\S)??)"
    r"(?: +\{(?P<names>#[^\s{}]+(?: +#[^\s{}]+)*)\})?(?=[ \t\r]*$)",
    re.MULTILINE,
)
_MAX_WORDS, _WORDS_BEFORE_DIGEST = 6, 3


@dataclass(frozen=True, slots=True)
class ChoiceNames:
    """The names of each choice of one question, by its words. The first name is stored."""

    by_words: Mapping[str, Sequence[str]] = field(default_factory=dict, hash=False)

    def name_of(self, words: str) -> str:
        """Return the name under which an answer with these words is stored."""
        return self.by_words.get(words, [words])[0]

    def words_of(self, name: str) -> str | None:
        """Return the words of the choice that has this name, or None."""
        for spelling in _spellings(name):
            for words, names in self.by_words.items():
                if spelling in names:
                    return words
        return None

    def chosen(self, stored: object) -> str | None:
        """Return the words of the choice that a stored answer means, or None."""
        if not isinstance(stored, str):
            return None
        # The author may have named a choice only after it was answered.
        unnamed = (words for words in self.by_words if stored in _spellings(words))
        return self.words_of(stored) or next(unnamed, None)


def name_choices(choices: Iterable[str], written: Mapping[str, Sequence[str]]) -> ChoiceNames:
    """Return the names that are `written`, and for each other choice one made from its words."""
    names = {words: tuple(written.get(words) or [name_after(words)]) for words in choices}
    uses = Counter(name for own in names.values() for name in own)
    for words, (name, *_) in names.items():
        if uses[name] > 1 and not written.get(words):  # such as `-p 80` and `-P 80`
            names[words] = (_with_digest(words),)
    return ChoiceNames(names)


def _spellings(text: str) -> tuple[str, ...]:
    return text, _with_digest(text), name_after(text)


def name_after(words: str) -> str:
    """Return a choice's default name. Stored answers depend on it, so it must never change."""
    if re.fullmatch(r"[^\s{}]+", words):
        return words
    plain = _plain_words(words)
    return "-".join(plain) if 1 < len(plain) <= _MAX_WORDS else _with_digest(words)


def _with_digest(words: str) -> str:
    digest = hashlib.sha256(words.encode(errors="replace")).hexdigest()[:4]
    return "-".join([*_plain_words(words)[:_WORDS_BEFORE_DIGEST], digest])


def _plain_words(text: str) -> list[str]:
    return re.findall(r"\w+", text.lower().replace("'", ""))


def written_names(question: str) -> dict[str, list[str]]:
    """Return the names that a question's text gives each of its choices, by their words."""
    names = {}
    for choice in _CHOICE.finditer(question):
        names[choice["words"]] = [name[1:] for name in (choice["names"] or "").split()]
    return names


def without_names(question: str) -> str:
    """Return a question's text as students read it."""
    return _CHOICE.sub(r"\g<bullet>\g<words>", question)


def with_names(question: str) -> str:
    """Return a question's text with the name of every choice written out."""
    written = written_names(question)
    names = name_choices(written, written)

    def named(choice: re.Match[str]) -> str:
        if choice["names"]:
            return choice[0]
        return f"{choice[0]} {{#{names.name_of(choice['words'])}}}"

    return _CHOICE.sub(named, question)

"""Go's regular expressions, as Docker's name filters use them."""

import random
import re

import pytest

from labkit.base.errors import InvalidParameter
from labkit.base.go.regexp import PatternSet


def test_the_common_syntax_agrees_with_python() -> None:
    rng = random.Random(1)

    def pattern(depth: int) -> str:
        parts = []
        for _ in range(rng.randint(0, 3)):
            atom = rng.choice(["a", "b", "-", ".", "[a-b]", "[^a]", r"\d", r"\W", "("])
            if atom == "(":
                atom = f"({pattern(depth - 1)}|{pattern(depth - 1)})" if depth else "1"
            parts.append(atom + rng.choice(["", "", "*", "+", "?", "{2}", "{1,2}", "{2,}", "*?"]))
            parts.append(rng.choice([""] * 9 + ["^", "$", r"\b"]))
        return "".join(parts)

    for _ in range(500):
        source = rng.choice(["{}", "^{}$"]).format(pattern(1))
        patterns = PatternSet([source])
        for _ in range(8):
            text = "".join(rng.choices("ab1-", k=rng.randint(1, 5)))
            assert patterns.search(text) == bool(re.search(source, text)), (source, text)


@pytest.mark.parametrize(
    ("pattern", "text", "expected"),
    [
        ("^[[:alpha:]]+[[:digit:]]$", "web1", True),
        ("[[:^alnum:]]", "web1", False),
        (r"\Aweb\z", "web", True),
        ("w(?i)EB", "web", True),
        ("(?i:W)EB", "web", False),
        (r"^\Qa.b\E$", "a-b", False),
        (r"^\pL\p{Lu}\x31(?P<n>x)[]a-]$", "aB1x-", True),
    ],
)
def test_go_specific_syntax_is_supported(pattern: str, text: str, expected: bool) -> None:
    assert PatternSet([pattern]).search(text) is expected


@pytest.mark.parametrize(
    "pattern",
    [
        *("(a", "a)", "[a", "*a", "a**", "a\\", "(?=a)", r"(a)\1", "a{1,1001}", "[b-a]|a"),
        *("((a{999}){999}){999}", "(" * 500, "\ud800"),
    ],
    ids=lambda pattern: ascii(pattern[:20]),
)
def test_a_pattern_that_go_rejects_matches_nothing(pattern: str) -> None:
    assert not PatternSet([pattern]).search("aa")
    assert PatternSet([pattern, "a"]).search("aa")


@pytest.mark.parametrize("pattern", ["(.*)*x", "^(a+)+x", "(a|aa)*x", "a*" * 200 + "x"])
def test_patterns_that_would_backtrack_forever_finish(pattern: str) -> None:
    assert not PatternSet([pattern]).search("a" * 255)


@pytest.mark.parametrize("pattern", ["a{999}" * 1000, r"\pL{999}", "a" * 20_000], ids=len)
def test_an_oversized_pattern_is_refused(pattern: str) -> None:
    with pytest.raises(InvalidParameter, match="too complex"):
        PatternSet([pattern])

"""Variables in words, .dockerignore's patterns, and what history says."""

from __future__ import annotations

import shutil
import subprocess
from itertools import product
from unittest.mock import Mock

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labkit.base.dockerapi import dockerignore
from labkit.base.dockerapi.dockerignore import IgnoreRules, pattern_to_regex
from labkit.base.errors import InvalidParameter
from labkit.host.image.builder import image_config as words
from labkit.host.image.builder.dockerfile.expand import expand, expand_words
from labkit.host.image.builder.dockerfile.instructions import CommandLine, Healthcheck

VARIABLES = {"x": "1", "two": "a b", "empty": ""}


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("$x", "1"),
        ("${x}y", "1y"),
        ("$xy", ""),
        ("${empty:-d}", "d"),
        ("${empty-d}", ""),
        ("${unset-d}", "d"),
        ("${unset:-${x}${two}}", "1a b"),
        ("${x:+yes}", "yes"),
        ("${empty:+yes}", ""),
        ("${empty+yes}", "yes"),
        ("\\$x", "$x"),
        ("'$x'", "$x"),
        ('"$two"', "a b"),
        ("a\\ b", "a b"),
        ('"a\\b \\" \\$x"', 'a\\b " $x'),
        ("$", "$"),
        ("it costs 5$", "it costs 5$"),
    ],
)
def test_variables_and_their_defaults_are_expanded(text: str, result: str) -> None:
    assert expand(text, VARIABLES) == result


def test_unquoted_variables_are_split_into_words_and_quoted_ones_are_not() -> None:
    assert expand_words('$two "$two" c$two', VARIABLES) == ["a", "b", "a b", "ca", "b"]
    assert expand_words("$unset", VARIABLES) == []


@pytest.mark.parametrize(
    "text", ["'open", '"open', "${x", "${x!y}", "${x%y", "${", "${x:?}${unset:?no}"]
)
def test_a_bad_expansion_is_an_invalid_parameter(text: str) -> None:
    with pytest.raises(InvalidParameter):
        expand(text, VARIABLES)


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("${path#*/}", "srv/app.tar.gz"),
        ("${path##*/}", "app.tar.gz"),
        ("${path%.*}", "/srv/app.tar"),
        ("${path%%.*}", "/srv/app"),
        ("${path/app/web}", "/srv/web.tar.gz"),
        ("${path//./-}", "/srv/app-tar-gz"),
        ("${path//\\//_}", "_srv_app.tar.gz"),
        ("${path%$end}", "/srv/app.tar"),
        ("${path/tar*}", "/srv/app."),
        ("${star#\\*}", "!"),
        ("${unset#x}", ""),
    ],
)
def test_parts_of_a_variable_can_be_cut_and_replaced(text: str, result: str) -> None:
    variables = {"path": "/srv/app.tar.gz", "end": ".gz", "star": "*!"}
    assert expand(text, variables) == result


@pytest.mark.skipif(shutil.which("bash") is None, reason="bash is not installed")
def test_pattern_substitution_agrees_with_bash() -> None:
    values = ["".join(letters) for size in (1, 3, 5) for letters in product("ab", repeat=size)]
    patterns = ["a", "a*", "*b", "?", "a?b", "*a*", "**b", "b*a", "aba"]
    signs = {"#": "", "##": "", "%": "", "%%": "", "/": "/x", "//": "/x"}
    forms = [f"{sign}{pattern}{rest}" for pattern in patterns for sign, rest in signs.items()]
    script = "".join(f'v={value}; echo "${{v{form}}}"\n' for value in values for form in forms)
    result = subprocess.run(["bash"], input=script, capture_output=True, text=True, check=True)
    ours = [expand(f"${{v{form}}}", {"v": value}) for value in values for form in forms]
    assert ours == result.stdout.split("\n")[:-1]


@settings(max_examples=300, deadline=None)
@given(st.text(alphabet="$x{}:-+?#%/*\\'\" ab", max_size=40))
def test_any_word_expands_or_is_refused(text: str) -> None:
    for act in (expand, expand_words):
        try:
            act(text, VARIABLES)
        except InvalidParameter:
            continue


@pytest.mark.parametrize(
    ("rules", "left_out", "included"),
    [
        ("*.log", ["a.log"], ["d/a.log", "a.log.txt"]),
        ("**/*.log", ["a.log", "d/e/a.log"], ["a.txt"]),
        ("build\n!build/keep", ["build", "build/x"], ["build/keep"]),
        ("*\n!src", ["a", "d/e"], ["src", "src/x/y"]),
        ("/abs/./x/", ["abs/x", "abs/x/y"], ["x"]),
        ("# comment\n\na?c\n[x-z]1", ["abc", "y1"], ["ac", "a/c", "w1"]),
        ("**/node_modules", ["node_modules/a", "p/node_modules/a/b"], ["node_modulesx"]),
        ("a/**/z", ["a/z", "a/b/c/z"], ["a/b"]),
        ("!x\nx", ["x"], []),
    ],
)
def test_dockerignore_rules_exclude_the_expected_paths(
    rules: str, left_out: list[str], included: list[str]
) -> None:
    ignore_rules = IgnoreRules(rules)
    assert [path for path in left_out if not ignore_rules.excludes(path)] == []
    assert [path for path in included if ignore_rules.excludes(path)] == []


@settings(max_examples=200, deadline=None)
@given(st.text(alphabet="*?[]^-\\/a.!#", max_size=20), st.text(alphabet="ab/.", max_size=10))
def test_any_pattern_matches_or_is_a_syntax_error(pattern: str, path: str) -> None:
    rules = IgnoreRules("")
    try:
        rules.add(pattern, negated=False)
    except InvalidParameter:
        return
    folders = [path[:end] for end in range(len(path) + 1) if path[end : end + 1] in ("", "/")]
    assert rules.excludes(path) == any(map(pattern_to_regex(pattern).match, folders))


def test_a_long_list_compiles_only_the_patterns_that_can_match(monkeypatch) -> None:
    compiled = Mock(wraps=pattern_to_regex)
    monkeypatch.setattr(dockerignore, "pattern_to_regex", compiled)
    rules = IgnoreRules("\n".join(f"**/cache-{number}-*" for number in range(1000)))
    assert rules.excludes("a/cache-7-b/c")
    assert not rules.excludes("a/cache")
    assert compiled.call_count == 1


def test_expensive_substitution_patterns_finish_or_are_refused() -> None:
    """The old way took minutes for the first, and gigabytes for the last."""
    hard = "a*" * 50 + "b"
    assert expand(f"${{x//{hard}/c}}", {"x": "a" * 400}) == "a" * 400
    for text in (f"${{x//{hard}/c}}", f"${{x##{hard}}}", f"${{x%{hard}}}"):
        with pytest.raises(InvalidParameter, match="too long for a value"):
            expand(text, {"x": "a" * 500_000})
    with pytest.raises(InvalidParameter, match="too long after the replacement"):
        expand("${x//a/$y}", {"x": "a" * 4000, "y": "b" * 1_000_000})


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("a${x:?no x}", 'failed to process "a${x:?no x}": x: no x'),
        ("${x", "failed to process \"${x\": syntax error: missing '}'"),
    ],
)
def test_an_expansion_error_names_the_word(text: str, sentence: str) -> None:
    with pytest.raises(InvalidParameter) as caught:
        expand(text, {})
    assert caught.value.message == sentence


def test_history_has_gos_formatting() -> None:
    assert words.nop({}, 'CMD ["a" "b c"]') == '/bin/sh -c #(nop)  CMD ["a" "b c"]'
    assert words.nop({"Shell": ["bash", "-c"]}, "WORKDIR /x", tight=True) == (
        "bash -c #(nop) WORKDIR /x"
    )
    assert words.go_list(["a", 'b"'], quoted=True) == '["a" "b\\""]'
    assert words.go_list(["/a", "/b"], quoted=False) == "[/a /b]"
    check = Healthcheck(1, "", ("CMD-SHELL", "x"), 90_000_000_000, 500_000_000, 0, 0, 3)
    assert words.healthcheck_config(check) == (
        {"Test": ["CMD-SHELL", "x"], "Interval": 90_000_000_000, "Timeout": 500_000_000,
         "Retries": 3},
        'HEALTHCHECK &{["CMD-SHELL" "x"] "1m30s" "500ms" "0s" "0s" \'\\x03\'}',
    )  # fmt: skip
    assert words.argument_prefix({"b": "2", "a": "1"}, {}) == "|2 a=1 b=2 "
    assert words.argument_prefix({}, {"http_proxy": "x"}) == "|0 "
    assert words.argument_prefix({}, {}) == ""


def test_expose_workdir_cmd_and_env_values_are_normalized() -> None:
    assert words.parse_exposed_ports(["80", "90-91/udp"]) == ["80/tcp", "90/udp", "91/udp"]
    with pytest.raises(InvalidParameter, match="invalid containerPort: 0"):
        words.parse_exposed_ports(["0"])
    assert words.workdir({}, "a") == "/a"
    assert words.workdir({"WorkingDir": "/a"}, "b/../c") == "/a/c"
    assert words.workdir({"WorkingDir": "/a"}, "/b") == "/b"
    assert words.command_argv({}, CommandLine(("x y",), True)) == ["/bin/sh", "-c", "x y"]
    assert words.set_environment({"Env": ["A=1", "B=2"]}, {"A": "3"})["Env"] == ["A=3", "B=2"]

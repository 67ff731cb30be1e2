"""YAML as Compose reads it: errors know their place, no text costs more than it weighs."""

from __future__ import annotations

import pytest

from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.nodes import ComposeFileError, Source, plain


def read(text: str) -> object:
    (document,) = parse(Source("f.yaml", text))
    return plain(document)


def refused(text: str) -> ComposeFileError:
    with pytest.raises(ComposeFileError) as caught:
        parse(Source("f.yaml", text))
    return caught.value


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("22:22", "22:22"),  # YAML 1.1 would make 1342 of it
        ("yes", "yes"),
        ("no", "no"),
        ("on", "on"),
        ("true", True),
        ("0644", 420),
        ("0o644", 420),
        ("0x1F", 31),
        ("1_000", 1000),
        ("08", 8.0),
        ("1.50", 1.5),
        ("1e3", 1000.0),
        ("0x_", "0x_"),
        ("~", None),
        ("2024-01-01", "2024-01-01"),
        ("'12'", "12"),
        ("!!str 12", "12"),
        ("1.2.3.4", "1.2.3.4"),
    ],
)
def test_scalars_are_typed_as_by_gos_yaml_parser(text: str, value: object) -> None:
    assert read(f"a: {text}") == {"a": value}


def test_every_value_has_its_line_and_column() -> None:
    (document,) = parse(Source("f.yaml", "a:\n  b: [1, two]\n"))
    second = document.value["a"].value["b"].value[1]
    assert str(second.mark) == "f.yaml:2:10"
    assert str(document.value["a"].value["b"].at()) == "f.yaml:2:3"


def test_explicit_keys_and_earlier_merge_keys_take_precedence() -> None:
    text = """
a: &a {x: 1, y: 1}
b: &b {y: 2, z: 2}
c: {<<: [*a, *b], z: 3}
d: {"<<": quoted}
"""
    document = read(text)
    assert document["c"] == {"x": 1, "y": 1, "z": 3}  # type: ignore[index]
    assert document["d"] == {"<<": "quoted"}  # type: ignore[index]


@pytest.mark.parametrize(
    ("text", "sentence", "location", "advice"),
    [
        ("a:\n\tb: 1\n", "cannot start any token", "2:1", "indent with spaces"),
        (
            "a: 1\nb: 2\na: 3\n",
            'mapping key "a" already defined at line 1',
            "3:1",
            "remove one of the two",
        ),
        ("a:\n  b: 1\n c: 2\n", "did not find expected key", "3:2", "indented differently"),
        ("a: b: c\n", "mapping values are not allowed in this context", "1:5", "quotes"),
        ("a: *nowhere\n", "unknown anchor 'nowhere' referenced", "1:4", ""),
        ("a: &a [*a]\n", "anchor 'a' value contains itself", "1:8", ""),
        ("a: {{ b }}\n", "mapping key has to be text", "1:5", "quotes"),
        ("a: {<<: 1}\n", "map merge requires map", "1:5", ""),
        ("a: [1, 2\nb: 3\n", "did not find expected ',' or ']'", "2:2", ""),
    ],
)
def test_a_syntax_error_names_place_and_remedy(
    text: str, sentence: str, location: str, advice: str
) -> None:
    error = refused(text)
    assert error.reason.startswith(f"yaml: line {location.split(':')[0]}: ")
    assert sentence in error.reason
    assert f"\nf.yaml:{location}" in error.message
    assert advice in error.message


def test_a_billion_laughs_are_stopped_by_counting() -> None:
    lines = ["a0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol]"]
    for level in range(1, 30):
        lines.append(f"a{level}: &a{level} [{', '.join([f'*a{level - 1}'] * 9)}]")
    assert "excessive aliasing" in refused("\n".join(lines)).reason


def test_many_aliases_of_a_long_string_are_excessive_aliasing() -> None:
    text = f"a: &a {'x' * 1_000_000}\nb: [{'*a, ' * 50}]\n"
    assert "excessive aliasing" in refused(text).message


def test_a_billion_laughs_through_merge_keys_is_refused() -> None:
    lines = ["a0: &a0 {" + ", ".join(f"k{n}: [1, 2, 3, 4]" for n in range(50)) + "}"]
    for level in range(1, 12):
        inner = ", ".join(f"m{level}_{n}: *a{level - 1}" for n in range(9))
        lines.append(f"a{level}: &a{level} {{<<: *a{level - 1}, {inner}}}")
    assert "excessive aliasing" in refused("\n".join(lines)).reason


@pytest.mark.parametrize("bracket", ["[", "{a: ", "- "])
def test_deep_nesting_is_refused_without_a_recursion_error(bracket: str) -> None:
    error = refused(bracket * 50_000)
    assert "exceeded max" in error.reason


def test_a_file_of_a_thousand_services_is_read() -> None:
    text = "\n".join(f"k{n}: {{image: x, ports: ['{n}']}}" for n in range(1000))
    assert len(read(text)) == 1000  # type: ignore[arg-type]
    assert "too many values" in refused(f"a: [{'1, ' * 100_000}]").reason

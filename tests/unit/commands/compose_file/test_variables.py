"""Variables in compose files and in `.env`."""

from __future__ import annotations

from pathlib import Path

import pytest

from labkit.commands.compose_file import load_uninterpolated, render_model, select
from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.interpolate import (
    InvalidTemplate,
    MissingVariable,
    substitute,
    variables,
)
from labkit.commands.compose_file.model import ProjectOptions
from labkit.commands.compose_file.nodes import ComposeFileError, Source
from tests.unit.commands.compose_file.file_kit import project, refusal, service, write

VALUES = {"SET": "value", "EMPTY": "", "OTHER": "o"}


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("$SET ${SET} $$SET $${SET}", "value value $SET ${SET}"),
        ("${SET:-d} ${EMPTY:-d} ${GONE:-d}", "value d d"),
        ("${SET-d} ${EMPTY-d} ${GONE-d}", "value  d"),
        ("${SET:+a} ${EMPTY:+a} ${GONE:+a}|", "a  |"),
        ("${SET+a} ${EMPTY+a} ${GONE+a}|", "a a |"),
        ("${GONE:-${OTHER}} ${GONE:-${GONE:-deep}}", "o deep"),
        ("${GONE:-a:b-c}", "a:b-c"),
        ("${GONE:-}", ""),
        ("${SET:?not needed} ${EMPTY?}", "value "),
        ("$SET_", ""),
        ("a$$", "a$"),
        ("{print $1} $ $(date) a$", "{print $1} $ $(date) a$"),
    ],
)
def test_variables_defaults_and_escapes_are_substituted(text: str, result: str) -> None:
    assert substitute(text, VALUES, lambda _: None) == result


@pytest.mark.parametrize("text", ["${", "${SET", "${SET!x}", "${}", "${ SET}", "${1}"])
def test_a_brace_that_holds_no_variable_is_an_error(text: str) -> None:
    with pytest.raises(InvalidTemplate):
        substitute(text, VALUES, lambda _: None)


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("${GONE:?say it}", "required variable GONE is missing a value: say it"),
        ("${EMPTY:?}", "required variable EMPTY is missing a value"),
        ("${GONE?with ${OTHER}}", "required variable GONE is missing a value: with o"),
    ],
)
def test_a_missing_required_variable_raises_its_custom_message(text: str, sentence: str) -> None:
    with pytest.raises(MissingVariable, match=sentence):
        substitute(text, VALUES, lambda _: None)


def test_a_template_that_doubles_itself_is_bounded() -> None:
    text = "$BIG" * 3000
    with pytest.raises(InvalidTemplate, match="too long"):
        substitute(text, {"BIG": "x" * 1000}, lambda _: None)


def test_the_variables_of_a_text_are_listed_with_their_defaults() -> None:
    assert variables("$A ${B:-b} ${C:?c} ${D+d} $$E ${F:-${G}}") == {
        "A": (False, "", ""),
        "B": (False, "b", ""),
        "C": (True, "", ""),
        "D": (False, "", "d"),
        "F": (False, "${G}", ""),
        "G": (False, "", ""),
    }


def test_a_missing_variable_is_empty_and_warned_about_once(tmp_path: Path) -> None:
    loaded = project(tmp_path, "services: {web: {image: 'x$TAG', hostname: 'h$TAG'}}")
    assert loaded.services["web"]["image"] == "x"
    assert loaded.warnings == ('The "TAG" variable is not set. Defaulting to a blank string.',)


def test_an_invalid_interpolation_is_reported_with_its_position(tmp_path: Path) -> None:
    error = refusal(tmp_path, "services:\n  web:\n    image: x\n    command: echo ${date\n")
    assert error.reason == (
        "invalid interpolation format for services.web.command.\n"
        "You may need to escape any $ with another $.\n${date"
    )
    assert str(error.mark) == "compose.yaml:4:14"


def test_a_variable_may_stand_for_a_number_or_a_flag(tmp_path: Path) -> None:
    parsed = service(
        tmp_path,
        "scale: ${N}\ntty: ${T}\nports: ['${P}:80']\nmem_limit: ${M}",
        environ={"N": "3", "T": "true", "P": "8080", "M": "1g"},
    )
    assert (parsed["scale"], parsed["tty"], parsed["mem_limit"]) == (3, True, "1073741824")
    assert parsed["ports"][0]["published"] == "8080"


# --- .env

ENV = """\
# comment
PLAIN=a value   # comment
export EXPORTED=e
COLON: c
  INDENTED = i
EMPTY=
HASH=a#b
SINGLE='as $is # "it"'
DOUBLE="x\\ty ${PLAIN} \\$no"
LINES="one
two"
USES=${PLAIN}-$OUTER
DEFAULT=${NIX:-d}
SHELL_WINS=file
DOT.KEY=1
BARE
UNKNOWN
URL=http://host/?a=b&c=d
"""


def test_every_dotenv_syntax_form_is_parsed() -> None:
    outer = {"OUTER": "out", "SHELL_WINS": "shell", "BARE": "from outside"}
    variables = read_variables(Source(".env", ENV), outer, lambda _: None)
    assert variables == {
        "PLAIN": "a value",
        "EXPORTED": "e",
        "COLON": "c",
        "INDENTED": "i",
        "EMPTY": "",
        "HASH": "a#b",
        "SINGLE": 'as $is # "it"',
        "DOUBLE": "x\ty a value $no",
        "LINES": "one\ntwo",
        "USES": "a value-out",
        "DEFAULT": "d",
        "SHELL_WINS": "file",
        "DOT.KEY": "1",
        "BARE": "from outside",
        "UNKNOWN": None,
        "URL": "http://host/?a=b&c=d",
    }


@pytest.mark.parametrize(
    ("text", "sentence", "location"),
    [
        ("A=1\nB C=2\n", 'unexpected character " " in variable name near "B C=2"', ":2:1"),
        ('A="never\n', "unterminated quoted value", ":1:3"),
        ("A=${X:?must}\n", "required variable X is missing a value: must", ":1:3"),
        ("\n\nA=${\n", "Invalid template", ":3:3"),
    ],
)
def test_a_broken_variable_file_says_where(text: str, sentence: str, location: str) -> None:
    with pytest.raises(ComposeFileError) as caught:
        read_variables(Source(".env", text), {}, lambda _: None)
    assert sentence in caught.value.reason
    assert str(caught.value.mark) == f".env{location}"


def test_the_shell_wins_over_dot_env_and_that_over_a_default(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("A=file\nB=file\n")
    text = "services: {web: {image: '${A:-x}${B:-x}${C:-x}'}}"
    loaded = project(tmp_path, text, environ={"A": "shell"})
    assert loaded.services["web"]["image"] == "shellfilex"


def test_named_env_files_replace_dot_env_and_the_later_wins(tmp_path: Path) -> None:
    write(tmp_path, a_env="A=1\nB=1\n", b_env="B=2\n")
    (tmp_path / ".env").write_text("A=no\nC=no\n")
    text = "services: {web: {image: 'x$A$B$C'}}"
    for more in (
        {"env_files": ["a.env", "b.env"]},
        {"environ": {"COMPOSE_ENV_FILES": "a.env,b.env"}},
    ):
        assert project(tmp_path, text, **more).services["web"]["image"] == "x12"
    assert "couldn't find env file" in refusal(tmp_path, env_files=["nix.env"]).reason


def test_environment_overrides_env_files_which_apply_in_order(tmp_path: Path) -> None:
    write(tmp_path, one_env="A=1\nB=1\nC=1\n", two_env="B=2\nR='$A'\n")
    parsed = service(
        tmp_path,
        """
        env_file:
          - one.env
          - path: two.env
            format: raw
          - {path: nix.env, required: false}
        environment:
          C: own
          HOME:
          GONE:
          N: 1.0
          T: true
        """,
        environ={"HOME": "/h"},
    )
    assert "env_file" not in parsed
    assert parsed["environment"] == {
        "A": "1",
        "B": "2",
        "C": "own",
        "GONE": None,
        "HOME": "/h",
        "N": "1",
        "R": "'$A'",
        "T": "true",
    }


def test_a_missing_env_file_is_named_with_its_place(tmp_path: Path) -> None:
    text = "services:\n  web:\n    image: x\n    env_file: [nix.env]\n  db:\n    image: x\n"
    loaded = project(tmp_path, text)
    assert list(select(loaded, ["db"]).services) == ["db"]  # nobody needs the file for that
    with pytest.raises(ComposeFileError) as caught:
        select(loaded, [])
    error = caught.value
    assert error.reason.startswith(f"env file {tmp_path}/nix.env not found")
    assert str(error.mark) == "compose.yaml:4:5"


def test_a_file_can_be_shown_with_its_variables_in_place(tmp_path: Path) -> None:
    write(
        tmp_path,
        compose_yaml="""
            services:
              web: {image: 'a:$TAG', ports: ['$P:80', '81:81'], scale: $N, volumes: ['$D:/d']}
            """,
    )
    model = load_uninterpolated(ProjectOptions(tmp_path, {}))
    web = model["services"]["web"]
    assert web["image"] == "a:$TAG"
    assert web["scale"] == "$N"
    assert web["ports"][0] == "$P:80"
    assert web["volumes"] == ["$D:/d"]
    assert "image: a:$TAG\n" in render_model(model, "yaml")
    assert sorted(variables(model)) == ["D", "N", "P", "TAG"]


def test_pwd_interpolates_to_the_project_directory(tmp_path: Path) -> None:
    text = "services: {web: {image: x, hostname: '$PWD'}}"
    loaded = project(tmp_path, text, environ={"PWD": "/elsewhere"})
    assert loaded.services["web"]["hostname"] == str(tmp_path)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("V=#hunter2", "#hunter2"),
        ("V= # a comment", ""),
        ("V=a#b #c", "a#b"),
        (r"V='it\'s me'", "it's me"),
        (r"V='a\b'", r"a\b"),
        ("V=cost$5", "cost$5"),
        ('V="$5 and $OTHER"', "$5 and o"),
    ],
)
def test_special_characters_in_dotenv_values_are_preserved(text: str, value: str) -> None:
    assert read_variables(Source(".env", text), VALUES, lambda _: None) == {"V": value}


def test_a_stack_files_default_is_literal() -> None:
    assert substitute("${HASH:-$2y$05$abc}", {}, print, nests=False) == "$2y$05$abc"

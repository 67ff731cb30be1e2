# ruff: noqa: E501  (lines of magics are quoted whole)
"""The grammar of a magic's line, piece by piece and against a real sh."""

from __future__ import annotations

import shlex
import subprocess
from pathlib import PurePath

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from labkit.jupyter.magics.grammar import MagicLine, parse, substitute_text
from labkit.jupyter.magics.quotes import GrammarError
from labkit.jupyter.magics.results import Lines


def parse_args(text: str, /, **names: object) -> list[str]:
    return list(parse(text, namespace=names, environ={"HOME": "/home/ada", "EMPTY": ""}).words)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            "run -d --name web busybox sleep 1d",
            ["run", "-d", "--name", "web", "busybox", "sleep", "1d"],
        ),
        ("", []),
        ("   ps   -a  ", ["ps", "-a"]),
        (
            "run busybox sh -c 'echo \"hi\" | cat; exit 3'",
            ["run", "busybox", "sh", "-c", 'echo "hi" | cat; exit 3'],
        ),
        ('run busybox sh -c "echo \\"hi\\""', ["run", "busybox", "sh", "-c", 'echo "hi"']),
        ("run -e A='b c'd busybox", ["run", "-e", "A=b cd", "busybox"]),
        ("run -e EMPTY='' busybox ''", ["run", "-e", "EMPTY=", "busybox", ""]),
        (r"echo a\ b \' \|", ["echo", "a b", "'", "|"]),
    ],
)
def test_quotes_are_parsed_as_in_sh(text: str, expected: list[str]) -> None:
    assert parse_args(text) == expected


def test_a_comment_needs_a_blank_before_it() -> None:
    assert parse_args("ps -a # all of them | even these") == ["ps", "-a"]
    assert parse_args("run busybox#1 x") == ["run", "busybox#1", "x"]
    assert parse_args("# nothing at all") == []


def test_a_backslash_continues_the_line() -> None:
    assert parse_args("run \\\n  -d \\\n  busybox") == ["run", "-d", "busybox"]
    assert parse_args("ps \\") == ["ps"]


def test_a_template_arrives_whole() -> None:
    assert parse_args("inspect -f '{{json .State}}' web", json=1) == [
        "inspect",
        "-f",
        "{{json .State}}",
        "web",
    ]
    assert parse_args("inspect -f {{json .State}} web", json=1) == [
        "inspect",
        "-f",
        "{{json .State}}",
        "web",
    ]
    assert parse_args('ps --format "{{.Names}}: {{.Status}}"') == [
        "ps",
        "--format",
        "{{.Names}}: {{.Status}}",
    ]
    assert (
        parse_args('ps -f "{{range $i, $e := .X}}{{$HOME}}{{end}}"')[-1]
        == "{{range $i, $e := .X}}{{$HOME}}{{end}}"
    )
    assert parse_args("ps --format {{.ID}}|{{.Names}}")[-1] == "{{.ID}}"  # the bare | is still sh's


def test_a_python_variable_is_replaced_only_where_it_is_one() -> None:
    assert parse_args("logs {name}", name="web") == ["logs", "web"]
    assert parse_args("logs {nobody}") == ["logs", "{nobody}"]
    assert parse_args("x '{name}' \"{name}\" a{name}b", name="w") == ["x", "{name}", "w", "awb"]
    assert parse_args("x {{name}} '{{name}}'", name="w") == ["x", "{{name}}", "{{name}}"]
    assert parse_args("x {a,b} {1} {} {nam.real}", a=1, b=2) == [
        "x",
        "{a,b}",
        "{1}",
        "{}",
        "{nam.real}",
    ]
    assert parse_args('x ${name} $name $nam "$name"', name="w") == [
        "x",
        "${name}",
        "w",
        "$nam",
        "w",
    ]
    assert parse_args("x '$name'", name="w") == ["x", "$name"]
    for script in ("for i in 1 2; do echo $i", "i=1; echo $i", "read -r i; echo $i"):
        assert parse_args(f'sh -c "{script}"', i="w") == ["sh", "-c", script]
    for text in ("i=$i", "--i=$i", "is i in $i", "a; --i=$i"):
        assert parse_args(f'x "{text}"', i="w") == ["x", text.replace("$i", "w")]
    assert parse_args('sh -c "$a in $i; i2=$i"', i="w", a=["b", "c"]) == [
        "sh",
        "-c",
        "b c in w; i2=w",
    ]
    assert parse_args("""x -d '{"name": 1}' {"name":2}""", name="w")[2] == '{"name": 1}'


def test_an_expression_is_filled_in_as_by_other_magics() -> None:
    names = {"images": ["busybox", "nginx"], "box": {"name": "a b"}, "n": 2, "i": 1}
    assert parse_args("run {images[0]}", **names) == ["run", "busybox"]
    assert parse_args("run {images[i]} {images}", **names) == ["run", "nginx", "busybox", "nginx"]
    assert parse_args('logs "{box["name"]}" {n.real} {len(images)}', **names)[1:] == [
        "a b",
        "2",
        "2",
    ]
    assert parse_args("run -p {8000 + n}:80 {n * 10}", **names)[2:] == ["8002:80", "20"]
    assert parse_args("x '{images[0]}' {{images}}", **names)[1:] == ["{images[0]}", "{{images}}"]
    assert substitute_text("ps | grep {images[0]}", names) == "ps | grep busybox"
    with pytest.raises(GrammarError, match=r"images\[7\]} cannot be filled in: IndexError"):
        parse_args("run {images[7]}", **names)


NAMES = {"n": 7, "share": 0.256, "tags": ["a", "b"], "name": "web", "path": PurePath("/a/b.txt")}


@pytest.mark.parametrize(
    "text",
    [
        "{2*n}", "{-n}", "{(n + 1) // 2}", "{ name }", "{60 * 60}", "{n > 3}", "{not n}",
        "{name if n else 0}", "{None or name}", '{",".join(tags)}', '{f"{name}-1"}',
        '{",".join(name + tag for tag in tags)}', "{sum(i for i in range(3))}", "{name[1:]}",
        "{n:03d}", "{share:.1f}", "{share:.0%}", "{n:x>3}", "{n:02}", "{name!r}", "$path.name",
    ],
)  # fmt: skip
def test_an_expression_has_the_value_that_it_has_after_an_exclamation_mark(text: str) -> None:
    expected = eval(f"f'''{text}'''", dict(NAMES)) if text[0] == "{" else "b.txt"
    assert parse_args(text, **NAMES) == [expected]


@pytest.mark.parametrize(
    "text",
    [
        "{n,name}",
        "{0-9}",
        "{3}",
        "{1..5}",
        "{n:1}",
        "{n: 1}",
        "{name: web}",
        "{n:}",
        "{.name}",
        "{}",
    ],
)
def test_the_braces_of_other_languages_stay(text: str) -> None:
    assert parse_args(f'"{text}"', **NAMES) == [text]


def test_a_suffix_after_a_variable_is_no_attribute() -> None:
    assert parse_args("$name.txt $name.title $path.parent.name.d", **NAMES) == [
        "web.txt", "web.title", "a.d",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "unfilled"),
    [
        ("sh -c 'sleep {n + 1}'", "{n + 1}"),
        ("ps | grep '{name}'", "{name}"),
        ("sh -c 'echo ${name} {{name}} {other} {exit}'", ""),
        ("python -c 'print(f\"{n}\")'", ""),
    ],
)
def test_an_expression_in_single_quotes_is_noticed(text: str, unfilled: str) -> None:
    assert parse(text, namespace={**NAMES, "exit": print}).unfilled == unfilled


def test_a_value_is_split_like_a_shell_variable_and_never_read_again() -> None:
    assert parse_args("run {options} x", options="-d --rm") == ["run", "-d", "--rm", "x"]
    assert parse_args('echo "{text}"', text="a  b") == ["echo", "a  b"]
    assert parse_args("echo {text}", text="$HOME; rm 'x' # | `y`") == [
        "echo",
        "$HOME;",
        "rm",
        "'x'",
        "#",
        "|",
        "`y`",
    ]
    assert parse_args("rm {ids} -f", ids=["a", "b c"]) == ["rm", "a", "b c", "-f"]
    assert parse_args("rm {ids}", ids=[]) == ["rm"]
    assert parse_args("rm x{ids}y", ids=["1", "2"]) == ["rm", "x1", "2y"]
    assert parse_args("sleep {seconds}", seconds=5) == ["sleep", "5"]
    assert parse_args("x {blank}", blank="  ") == ["x"]
    assert parse_args("x a{v}b", v=" 1 ") == ["x", "a", "1", "b"]


def test_the_environment_is_used_where_it_has_the_name() -> None:
    assert parse_args("-v $HOME/a:/a ${HOME} '$HOME' \"$HOME\"") == [
        "-v",
        "/home/ada/a:/a",
        "/home/ada",
        "$HOME",
        "/home/ada",
    ]
    assert (
        parse_args('sh -c "for i in 1; do echo $i $? $$; done"')[-1]
        == "for i in 1; do echo $i $? $$; done"
    )
    assert parse_args("x $EMPTY y") == ["x", "y"]


def test_a_tilde_is_home_at_the_beginning_of_a_word(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/ada")
    assert parse_args("-v ~/data:/data ~ a~ '~' ~x") == [
        "-v",
        "/home/ada/data:/data",
        "/home/ada",
        "a~",
        "~",
        "~x",
    ]


def test_command_substitution_is_handed_out_and_split() -> None:
    commands: list[str] = []

    def run(command: str) -> str:
        commands.append(command)
        return "one\ntwo three\n\n"

    line = parse("""rm -f $(docker ps -aq) "$(pwd)/x" '$(no)' `docker ps`""", run=run)
    assert line.words == (
        "rm",
        "-f",
        "one",
        "two",
        "three",
        "one\ntwo three/x",
        "$(no)",
        "one",
        "two",
        "three",
    )
    assert commands == ["docker ps -aq", "pwd", "docker ps"]


def test_command_substitution_nests_and_holds_quotes() -> None:
    commands: list[str] = []
    parse("""x $(a "$(b ')')" \\) c) y""", run=lambda command: commands.append(command) or "")
    assert commands == ["""a "$(b ')')" \\) c"""]


@pytest.mark.parametrize(
    ("text", "head", "tail"),
    [
        ("ps -a | grep -A7 Exited", ["ps", "-a"], "| grep -A7 Exited"),
        ("ps -q|wc -l # count", ["ps", "-q"], "|wc -l"),
        ("logs web > out.txt", ["logs", "web"], "> out.txt"),
        ("logs web >> out.txt 2>&1", ["logs", "web"], ">> out.txt 2>&1"),
        ("logs web 2>&1 | tail", ["logs", "web"], "2>&1 | tail"),
        ("logs web &> all", ["logs", "web"], "&> all"),
        ("exec -i web cat < in.txt", ["exec", "-i", "web", "cat"], "< in.txt"),
        ("stop web && docker rm web", ["stop", "web"], "&& docker rm web"),
        ("stop web || echo no", ["stop", "web"], "|| echo no"),
        ("stop web; docker rm web", ["stop", "web"], "; docker rm web"),
        ("stop web;", ["stop", "web"], ""),
        ("echo '2'> x", ["echo", "2"], "> x"),
        ("stop web\ndocker rm web", ["stop", "web"], "\ndocker rm web"),
    ],
)
def test_operators_hand_the_rest_to_sh(text: str, head: list[str], tail: str) -> None:
    line = parse(text)
    assert (list(line.words), line.tail, line.background) == (head, tail, False)


def test_variables_in_the_tail_are_replaced_and_quoted() -> None:
    line = parse(
        """ps | grep {name} "{name}" '{name}' ${name} {{name}} {{a b}} $(echo {name}) "$(echo {name})" """,
        namespace={"name": "a$b c"},
    )
    assert line.tail == (
        """| grep 'a$b' c "a\\$b c" '{name}' ${name} '{{name}}' '{{a b}}' """
        """$(echo 'a$b' c) "$(echo 'a$b' c)\""""
    )


def test_a_final_ampersand_means_background() -> None:
    assert parse("logs -f web &") == MagicLine(("logs", "-f", "web"), background=True)
    assert parse("logs -f web & # watch it") == MagicLine(("logs", "-f", "web"), background=True)
    assert parse("logs -f web | grep x &") == MagicLine(("logs", "-f", "web"), "| grep x", True)
    assert parse("logs web 2>&1 | cat").background is False
    assert parse("run x sh -c 'sleep 1 &'").background is False
    with pytest.raises(GrammarError, match="at the end of the line"):
        parse("run a & run b")


@pytest.mark.parametrize(
    "text", ["run 'x", 'run "x', "run $(x", "run `x", "ps | grep 'x", "x $(a 'b)"]
)
def test_an_open_quotation_is_named(text: str) -> None:
    with pytest.raises(GrammarError, match="unexpected end of the line") as caught:
        parse(text, run=lambda _: "")
    assert caught.value.hint


def test_the_whole_line_can_be_given_to_sh() -> None:
    line = parse("run x sh -c 'a b' | wc -l")
    assert line.script(["docker"]) == "docker run x sh -c 'a b' | wc -l"


def test_substitution_in_sh_text_keeps_comments_and_operators() -> None:
    text = "ps -ef | grep {name} & # {name}"
    assert substitute_text(text, {"name": "web"}) == "ps -ef | grep web & # web"


@given(
    st.lists(
        st.text(st.characters(exclude_characters="\x00", exclude_categories=["Cs"]), max_size=12)
    )
)
def test_quoted_words_come_back_as_they_were(parts: list[str]) -> None:
    assert list(parse(" ".join(shlex.quote(part) for part in parts)).words) == parts


@settings(max_examples=60, deadline=None)
@given(st.text(alphabet="ab '\"\\#$", max_size=14))
@example("a\\")
@example('"a\\b\\"c"')
def test_quoting_agrees_with_a_real_sh(text: str) -> None:
    shell = subprocess.run(
        ["sh", "-c", f"printf '%s\\0' x {text}\n"],
        capture_output=True,
        env={},
        check=False,
        timeout=60,
    )
    try:
        ours = list(parse(f"x {text}", environ={}).words)
    except GrammarError:
        assert shell.returncode != 0
        return
    if "$" in text or text.endswith("\\"):
        return  # $a is deliberately kept where the environment has no such name
    assert shell.returncode == 0
    assert ours == shell.stdout.decode().split("\0")[:-1]


@given(st.text(alphabet="ab{} '\"|&;<>$()`\\#\n", max_size=30))
def test_any_line_parses_or_raises_grammar_error(text: str) -> None:
    try:
        line = parse(text, namespace={"a": "1", "b": ["2", "3"]}, run=lambda _: "out")
    except GrammarError as error:
        message = error.message
    else:
        message = "read"
        assert isinstance(line, MagicLine)
    assert message


def test_captured_output_is_substituted_without_its_padding() -> None:
    parent = Lines("  812\n")
    assert parse_args("ps -p {parent} -p $parent", parent=parent) == [
        "ps",
        "-p",
        "812",
        "-p",
        "812",
    ]

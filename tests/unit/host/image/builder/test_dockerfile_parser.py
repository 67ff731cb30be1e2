"""Dockerfiles become instructions; mistakes become one sentence with a line."""

from __future__ import annotations

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from labkit.host.image.builder.dockerfile.instructions import (
    Add,
    Arg,
    Cmd,
    CommandLine,
    Copy,
    CopyFlags,
    Env,
    From,
    Healthcheck,
    Label,
    OnBuild,
    Run,
    Shell,
    Volume,
    Workdir,
)
from labkit.host.image.builder.dockerfile.lexer import DockerfileError, lex
from labkit.host.image.builder.dockerfile.parser import parse


def steps(text: str) -> tuple[object, ...]:
    return parse(f"FROM x\n{text}").stages[0].steps


def only(text: str) -> object:
    (step,) = steps(text)
    return step


def test_stages_have_numbers_and_names() -> None:
    dockerfile = parse("FROM --platform=linux/arm64 a:1 AS One\nRUN x\nfrom b\nfrom c as two\n")
    assert [(stage.number, stage.name) for stage in dockerfile.stages] == [
        (0, "one"),
        (1, "1"),
        (2, "two"),
    ]
    assert dockerfile.stages[0].base == From(
        1, "FROM --platform=linux/arm64 a:1 AS One", "a:1", "one", "linux/arm64"
    )


def test_arguments_may_stand_above_from() -> None:
    dockerfile = parse("ARG A=1 B\nFROM x:$A\n")
    assert dockerfile.arguments[0].pairs == (("A", "1"), ("B", None))


def test_continuations_skip_comments_and_blank_lines() -> None:
    step = only("RUN a && \\\n  # why\n\n  b \\\n  c")
    assert isinstance(step, Run)
    assert step.line == 2
    assert step.command.words == ("a &&   b   c",)


def test_a_double_escape_at_the_end_continues_nothing() -> None:
    run, env = steps("RUN echo \\\\\nENV X=1\n")
    assert isinstance(run, Run)
    assert isinstance(env, Env)


def test_the_escape_directive_changes_the_continuation_character() -> None:
    dockerfile = parse("# escape=`\nFROM x\nRUN dir c:\\`\n  more\n")
    assert dockerfile.escape == "`"
    run = dockerfile.stages[0].steps[0]
    assert isinstance(run, Run)
    assert run.command.words == ("dir c:\\  more",)


def test_a_directive_below_an_instruction_is_a_comment() -> None:
    assert parse("FROM x\n# escape=`\n").escape == "\\"
    assert lex("# syntax=docker/dockerfile:1\nFROM x\n").syntax == "docker/dockerfile:1"


@pytest.mark.parametrize(
    ("text", "args", "is_shell"),
    [
        ('CMD ["a", "b c"]', ("a", "b c"), False),
        ("CMD a b", ("a b",), True),
        ("CMD ['a', 'b']", ("['a', 'b']",), True),
        ('CMD ["a", 1]', ('["a", 1]',), True),
        ('CMD ["a"', ('["a"',), True),
        ("CMD []", (), False),
    ],
)
def test_exec_form_is_json_and_everything_else_is_shell(
    text: str, args: tuple[str, ...], is_shell: bool
) -> None:
    assert only(text) == Cmd(2, text, CommandLine(args, is_shell))


def test_run_and_copy_heredocs_are_parsed() -> None:
    run, copy = steps(
        'RUN <<EOF cat > /x\n  two words\nEOF\nCOPY <<-"ONE" <<TWO /d/\n\ta $b\n\tONE\nTWO\n'
    )
    assert isinstance(run, Run)
    assert (run.heredocs[0].content, run.heredocs[0].expand) == ("  two words\n", True)
    assert isinstance(copy, Copy)
    assert [(heredoc.name, heredoc.content, heredoc.expand) for heredoc in copy.heredocs] == [
        ("ONE", "a $b\n", False),
        ("TWO", "", True),
    ]


def test_an_unterminated_heredoc_names_its_first_line() -> None:
    with pytest.raises(DockerfileError, match="on line 3: unterminated heredoc: EOF"):
        parse("FROM x\nRUN a\nRUN <<EOF\nb\n")


def test_env_label_and_arg_are_parsed_into_pairs() -> None:
    assert only('ENV a=1 b="x y" c=p\\ q').pairs == (("a", "1"), ("b", '"x y"'), ("c", "p\\ q"))
    assert only("ENV old the rest  of it").pairs == (("old", "the rest  of it"),)
    assert only("LABEL x.y=1") == Label(2, "LABEL x.y=1", (("x.y", "1"),))
    assert only("ARG n").pairs == (("n", None),)
    assert isinstance(only("ARG n"), Arg)


def test_copy_add_and_run_flags_are_parsed() -> None:
    text = "COPY --from=a --chown=1:2 --chmod=755 --link --exclude=*.md --exclude=b x y /z/"
    flags = CopyFlags("a", "1:2", "755", exclude=("*.md", "b"), link=True)
    assert only(text) == Copy(2, text, ("x", "y"), "/z/", (), flags)
    parents = only("COPY --parents --link=false x /z/")
    assert isinstance(parents, Copy)
    assert (parents.flags.parents, parents.flags.link) == (True, False)
    for wrong in ("COPY --parents=maybe x /z/", "ADD --checksum=md5:1 x /z/", "ADD --parents x /"):
        with pytest.raises(DockerfileError, match="on line 2"):
            only(wrong)
    add = only('ADD ["a b", "/c"]')
    assert isinstance(add, Add)
    assert (add.sources, add.destination) == (("a b",), "/c")
    run = only(
        "RUN --mount=type=cache,target=/c,id=x --mount=type=tmpfs,dst=/t,size=1m --network=none y"
    )
    assert isinstance(run, Run)
    assert [(mount.kind, mount.target, mount.id) for mount in run.mounts] == [
        ("cache", "/c", "x"),
        ("tmpfs", "/t", ""),
    ]
    assert (run.network, run.mounts[1].size_bytes) == ("none", 1 << 20)


def test_healthcheck_options_are_parsed() -> None:
    assert only("HEALTHCHECK NONE") == Healthcheck(2, "HEALTHCHECK NONE", ("NONE",))
    step = only('HEALTHCHECK --interval=1m --timeout=3s --retries=4 CMD ["a"]')
    assert isinstance(step, Healthcheck)
    assert (step.test, step.interval_ns, step.timeout_ns, step.retries) == (
        ("CMD", "a"), 60_000_000_000, 3_000_000_000, 4,
    )  # fmt: skip


def test_workdir_shell_and_onbuild_are_parsed() -> None:
    assert only("WORKDIR /a b") == Workdir(2, "WORKDIR /a b", "/a b")
    assert only('SHELL ["bash", "-c"]') == Shell(2, 'SHELL ["bash", "-c"]', ("bash", "-c"))
    assert only("onbuild run echo x") == OnBuild(2, "onbuild run echo x", "run echo x")


def test_a_volume_with_a_comma_is_taken_as_written_with_a_warning() -> None:
    dockerfile = parse("FROM x\nVOLUME /a, /b\n")
    assert dockerfile.stages[0].steps == (Volume(2, "VOLUME /a, /b", ("/a,", "/b")),)
    assert "called /a, (with the comma)" in dockerfile.warnings[0]


@pytest.mark.parametrize(
    ("text", "line", "reason"),
    [
        ("FROM x\n\nRNU y\n", 3, "unknown instruction: RNU"),
        ("FROM x\nRUN a &&\n  apk add b\n", 3, "unknown instruction: apk"),
        ("RUN x\n", 1, "no build stage in current context"),
        ("# only a comment\n", 1, "file with no instructions"),
        ("FROM\n", 1, "FROM requires either one or three arguments"),
        ("FROM a AS 1x\n", 1, 'invalid name for build stage: "1x"'),
        ("FROM x\nCOPY a\n", 2, "COPY requires at least two arguments"),
        ("FROM x\nRUN\n", 2, "RUN requires at least one argument"),
        ("FROM x\nENV a\n", 2, "ENV must have two arguments"),
        ("FROM x\nENV a=1 b\n", 2, 'Syntax error - can\'t find = in "b"'),
        ("FROM x\nSHELL bash\n", 2, "SHELL requires the arguments to be in JSON form"),
        ("FROM x\nCOPY --frm=a b c\n", 2, "unknown flag: --frm"),
        ("FROM x\nONBUILD FROM y\n", 2, "FROM isn't allowed as an ONBUILD trigger"),
        ("FROM x\nONBUILD ONBUILD RUN y\n", 2, "Chaining ONBUILD"),
        ("FROM x\nHEALTHCHECK CMD\n", 2, "Missing command after HEALTHCHECK CMD"),
        ("FROM x\nRUN --mount=type=floppy,target=/x y\n", 2, "unsupported mount type"),
        ("# escape=x\nFROM y\n", 1, "invalid escape token 'x'"),
    ],
)
def test_a_parse_error_gives_its_line_and_reason(text: str, line: int, reason: str) -> None:
    with pytest.raises(DockerfileError) as caught:
        parse(text)
    assert str(caught.value).startswith(f"dockerfile parse error on line {line}: {reason}")


@pytest.mark.parametrize("command", ["echo hello", "apt-get update", "npm ci"])
def test_a_shell_command_is_not_taken_for_a_misspelt_instruction(command: str) -> None:
    with pytest.raises(DockerfileError) as caught:
        parse(f"FROM x\n{command}\n")
    assert caught.value.hint == "a shell command needs RUN before it"


def test_hints_name_the_nearest_word_and_the_forgotten_backslash() -> None:
    with pytest.raises(DockerfileError) as caught:
        parse("FROM x\nRNU y\n")
    assert caught.value.hint == "did you mean RUN?"
    with pytest.raises(DockerfileError) as caught:
        parse("FROM x\nRUN a &&\n  apk add b\n")
    assert caught.value.hint is not None
    assert "line 2 ends with &&" in caught.value.hint


_INSTRUCTIONS = (
    "FROM RUN COPY ADD ENV ARG LABEL CMD ENTRYPOINT SHELL HEALTHCHECK ONBUILD VOLUME EXPOSE AS"
)
_PIECES = (
    "--from=a --mount=type=cache,target=/x --mount= -- \\ ` # <<EOF <<-E EOF E [ ] \" ' = $ ${x:-y}"
    ' , a b x=1 ["a"] # escape=` --interval=1s NONE'
)
_WORDS = st.sampled_from([*_INSTRUCTIONS.split(), *_PIECES.split(), "\n", "\n\n", "\t"])
_TEXTS = st.lists(_WORDS, max_size=40).map(" ".join)


@settings(max_examples=300, deadline=None)
@given(st.one_of(_TEXTS, st.text(max_size=300), st.binary(max_size=300)))
@example('FROM x\nRUN --mount="')
@example("FROM x\nONBUILD RUN <<EOF\nEOF")
def test_any_text_parses_or_raises_dockerfile_error(text: str | bytes) -> None:
    try:
        dockerfile = parse(text)
    except DockerfileError:
        return
    assert dockerfile.stages


def test_copy_keeps_a_unicode_space_in_a_file_name() -> None:
    (copy,) = steps("COPY 9.41\u202fAM.png /shots/")
    assert isinstance(copy, Copy)
    assert copy.sources == ("9.41\u202fAM.png",)

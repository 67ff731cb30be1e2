"""The Dockerfile parser, which turns logical lines into instructions through `_PARSERS`.

Error messages match Docker's (`dockerfile parse error on line 3: unknown instruction: RNU`). The
hint suggests the nearest instruction, or a missing line continuation.
"""

from __future__ import annotations

import difflib
import json
import re
import unicodedata
from collections.abc import Callable, Mapping

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.base.errors import InvalidParameter
from labkit.host.image.builder.dockerfile.chmod import check_mode
from labkit.host.image.builder.dockerfile.instruction_line import (
    InstructionLine,
    instruction_word,
    json_words,
    split_words,
)
from labkit.host.image.builder.dockerfile.instructions import (
    Add,
    Arg,
    Cmd,
    CommandLine,
    Copy,
    CopyFlags,
    Dockerfile,
    Entrypoint,
    Env,
    Expose,
    From,
    Healthcheck,
    Instruction,
    Label,
    Maintainer,
    OnBuild,
    Run,
    Shell,
    Stage,
    StopSignal,
    User,
    Volume,
    Workdir,
)
from labkit.host.image.builder.dockerfile.lexer import DockerfileError, LogicalLine, lex
from labkit.host.image.builder.dockerfile.mount_flag import parse_mount

_COMMON = ("chown", "chmod")
_REPEATABLE = ("exclude",)
_FROM_HINT = "put the ARG before the first FROM, add `FROM $NAME AS source`, and use that stage"
# A value with a variable is known only when the step runs.
_CHECKSUM = re.compile(r"sha256:[0-9a-f]{64}|.*\$.*")


def _flags(line: InstructionLine) -> CopyFlags:
    if line.word == "ADD":
        flags = line.parse_flags(
            *_COMMON, "checksum", several=_REPEATABLE, switches=("link", "keep-git-dir", "unpack")
        )
    else:
        flags = line.parse_flags(
            *_COMMON, "from", several=_REPEATABLE, switches=("link", "parents")
        )
    chmod, checksum = flags.get("chmod", ""), flags.get("checksum", "")
    if chmod and "$" not in chmod:
        try:
            check_mode(chmod)
        except InvalidParameter as error:
            raise line.fail(error.message, hint=error.hint) from None
    if checksum and not _CHECKSUM.fullmatch(checksum):
        raise line.fail(
            f"invalid checksum: {checksum}", hint="write --checksum=sha256: and 64 digits"
        )
    if "$" in flags.get("from", ""):
        raise line.fail("variable expansion is not supported for --from", hint=_FROM_HINT)
    return CopyFlags(
        origin=flags.get("from", ""),
        chown=flags.get("chown", ""),
        chmod=chmod,
        checksum=checksum,
        exclude=line.flag_values("exclude"),
        parents=line.bool_flag("parents", flags),
        link=line.bool_flag("link", flags),
        keep_git=line.bool_flag("keep-git-dir", flags),
        unpack=line.bool_flag("unpack", flags) if "unpack" in flags else None,
    )


def parse_copy(line: InstructionLine) -> Copy:
    """Parse an ADD or COPY instruction. Raises DockerfileError."""
    flags = _flags(line)
    # Quotes do not protect spaces here; only the JSON form can name such a file. Only ASCII
    # white space separates: a screenshot's name may hold a narrow no-break space.
    words = json_words(line.rest) or tuple(re.findall(r"\S+", line.rest, re.ASCII))
    if not words:
        raise line.fail(f"{line.word} requires at least two arguments")
    if len(words) == 1:
        raise line.fail(
            f"{line.word} requires at least two arguments, but only one was provided. "
            "Destination could not be determined"
        )
    *sources, destination = words
    heredocs = line.heredocs
    if heredocs and destination.startswith("<<"):
        raise line.fail(f"{line.word} cannot accept a heredoc as a destination")
    if sum(source.startswith("<<") for source in sources) != len(heredocs):
        raise line.fail(f"{line.word}: a heredoc has no name")
    kind = Add if line.word == "ADD" else Copy
    return kind(line.number, line.source, tuple(sources), destination, heredocs, flags)


_NAME = re.compile(r"[a-z][a-z0-9._-]*\Z")
_TRIGGERS_REFUSED = frozenset({"ONBUILD", "FROM", "MAINTAINER"})
_MAX_STAGES = 256


def _command(line: InstructionLine, *, empty: bool = True) -> CommandLine:
    words = json_words(line.rest)
    if words is not None:
        return CommandLine(words, False)
    if not line.rest and not empty:
        raise line.fail(f"{line.word} requires at least one argument")
    return CommandLine((line.rest,) if line.rest else (), True)


def _single(line: InstructionLine) -> str:
    if not line.rest:
        raise line.fail(f"{line.word} requires exactly one argument")
    return line.rest


def _from(line: InstructionLine) -> Instruction:
    flags = line.parse_flags("platform")
    words = line.rest.split()
    if len(words) == 3 and words[1].lower() == "as":
        name = words[2].lower()
        if not _NAME.match(name):
            raise line.fail(
                f"invalid name for build stage: {json.dumps(words[2])}, name can't start with a "
                "number or contain symbols"
            )
        return From(line.number, line.source, words[0], name, flags.get("platform", ""))
    if len(words) != 1:
        raise line.fail("FROM requires either one or three arguments")
    return From(line.number, line.source, words[0], "", flags.get("platform", ""))


def _run(line: InstructionLine) -> Instruction:
    flags = line.parse_flags("network", "security", several=("mount",))
    security = flags.get("security", "sandbox")
    if security not in ("sandbox", "insecure"):
        raise line.fail(f"security {json.dumps(security)} is not valid")
    network = flags.get("network", "")
    if network not in ("", "default", "none", "host"):
        raise line.fail(f"unsupported network mode {json.dumps(network)}")
    mounts = []
    for name, value in line.flags:
        if name == "mount":
            try:
                mounts.append(parse_mount(value))
            except InvalidParameter as error:
                raise line.fail(error.message, hint=error.hint) from None
    if any("$" in mount.origin for mount in mounts):
        raise line.fail("'from' doesn't support variable expansion", hint=_FROM_HINT)
    command = _command(line, empty=False)
    if not command.words or not any(command.words):
        raise line.fail("RUN requires at least one argument")
    heredocs = line.heredocs if command.is_shell else ()
    is_insecure = security == "insecure"
    return Run(line.number, line.source, command, tuple(mounts), network, heredocs, is_insecure)


def _pairs(line: InstructionLine) -> tuple[tuple[str, str], ...]:
    """Parse `KEY=VALUE …`, or the legacy form `KEY value`."""
    words = split_words(line.rest, line.escape)
    if not words:
        raise line.fail(f"{line.word} requires at least one argument")
    if "=" not in words[0]:
        parts = line.rest.split(None, 1)
        if len(parts) < 2:
            raise line.fail(
                f"{line.word} must have two arguments", hint=f"write {line.word} {parts[0]}=value"
            )
        return ((parts[0], parts[1]),)
    pairs = []
    for word in words:
        name, equals, value = word.partition("=")
        if not equals:
            raise line.fail(
                f"Syntax error - can't find = in {json.dumps(word)}. Must be of the form: "
                "name=value"
            )
        if not name:
            raise line.fail(f"{line.word} names can not be blank")
        pairs.append((name, value))
    return tuple(pairs)


def _arg(line: InstructionLine) -> Instruction:
    words = split_words(line.rest, line.escape)
    if not words:
        raise line.fail("ARG requires at least one argument")
    pairs: list[tuple[str, str | None]] = []
    for word in words:
        name, equals, value = word.partition("=")
        if not name:
            raise line.fail("ARG names can not be blank")
        pairs.append((name, value if equals else None))
    return Arg(line.number, line.source, tuple(pairs))


def _expose(line: InstructionLine) -> Instruction:
    words = line.rest.split()
    if not words:
        raise line.fail("EXPOSE requires at least one argument")
    return Expose(line.number, line.source, tuple(words))


def _volume(line: InstructionLine) -> Instruction:
    words = json_words(line.rest) or tuple(line.rest.split())
    if not words:
        raise line.fail("VOLUME requires at least one argument")
    if not all(words):
        raise line.fail("VOLUME specified can not be an empty string")
    return Volume(line.number, line.source, words)


def _shell(line: InstructionLine) -> Instruction:
    words = json_words(line.rest)
    if words is None:
        raise line.fail(f"SHELL requires the arguments to be in JSON form: {line.rest}")
    if not words:
        raise line.fail("SHELL requires at least one argument")
    return Shell(line.number, line.source, words)


def _onbuild(line: InstructionLine) -> Instruction:
    trigger = line.rest
    if not trigger:
        raise line.fail("ONBUILD requires at least one argument")
    word = trigger.split(None, 1)[0].upper()
    if word == "ONBUILD":
        raise line.fail("Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed")
    if word in _TRIGGERS_REFUSED:
        raise line.fail(f"{word} isn't allowed as an ONBUILD trigger")
    for heredoc in line.heredocs:
        trigger += f"\n{heredoc.content}{heredoc.name}"
    # Only to validate it: a mistake is reported now, not in the build of a derived image.
    parse_trigger(trigger, line.number, line.escape)
    return OnBuild(line.number, line.source, trigger)


def _healthcheck(line: InstructionLine) -> Instruction:
    names = ("interval", "timeout", "start-period", "start-interval", "retries")
    flags = line.parse_flags(*names)
    word, _, rest = line.rest.partition(" ")
    kind = word.upper()
    if kind == "NONE":
        if rest.strip() or flags:
            raise line.fail("HEALTHCHECK NONE takes no arguments")
        return Healthcheck(line.number, line.source, ("NONE",))
    if kind != "CMD":
        if not word:
            raise line.fail("HEALTHCHECK requires at least one argument")
        raise line.fail(f"Unknown type {json.dumps(kind)} in HEALTHCHECK (try CMD)")
    words = json_words(rest.strip())
    if words is None and rest.strip():
        test: tuple[str, ...] = ("CMD-SHELL", rest.strip())
    elif words:
        test = ("CMD", *words)
    else:
        raise line.fail("Missing command after HEALTHCHECK CMD")
    interval, timeout, start_period, start_interval = (
        _duration(line, name, flags.get(name)) for name in names[:4]
    )
    retries = flags.get("retries", "0")
    if not re.fullmatch(r"[0-9]{1,9}", retries):
        raise line.fail(f"--retries must be at least 1 (not {retries})")
    return Healthcheck(
        line.number,
        line.source,
        test,
        interval,
        timeout,
        start_period,
        start_interval,
        int(retries),
    )


def _duration(line: InstructionLine, name: str, text: str | None) -> int:
    if text is None:
        return 0
    try:
        duration_ns = parse_duration_ns(text)
    except InvalidParameter as error:
        raise line.fail(error.message) from None
    if 0 < duration_ns < 1_000_000 or duration_ns < 0:
        raise line.fail(f"Interval {json.dumps(name)} cannot be less than 1ms")
    return duration_ns


_PARSERS: Mapping[str, Callable[[InstructionLine], Instruction]] = {
    "ADD": parse_copy,
    "ARG": _arg,
    "CMD": lambda line: Cmd(line.number, line.source, _command(line)),
    "COPY": parse_copy,
    "ENTRYPOINT": lambda line: Entrypoint(line.number, line.source, _command(line)),
    "ENV": lambda line: Env(line.number, line.source, _pairs(line)),
    "EXPOSE": _expose,
    "FROM": _from,
    "HEALTHCHECK": _healthcheck,
    "LABEL": lambda line: Label(line.number, line.source, _pairs(line)),
    "MAINTAINER": lambda line: Maintainer(line.number, line.source, _single(line)),
    "ONBUILD": _onbuild,
    "RUN": _run,
    "SHELL": _shell,
    "STOPSIGNAL": lambda line: StopSignal(line.number, line.source, _single(line)),
    "USER": lambda line: User(line.number, line.source, _single(line)),
    "VOLUME": _volume,
    "WORKDIR": lambda line: Workdir(line.number, line.source, _single(line)),
}
_WITH_FLAGS = frozenset({"ADD", "COPY", "FROM", "HEALTHCHECK", "RUN"})


def _invisible_character_hint(word: str) -> str | None:
    """Return a hint about an invisible or space-like character, as pasted text may contain."""
    for character in word:
        if character.isspace() or unicodedata.category(character) in ("Cf", "Cc"):
            name = unicodedata.name(character, "a control character").lower()
            return f"it contains a {name} (U+{ord(character):04X}): type an ordinary space there"
    return None


def _instruction(line: LogicalLine, escape: str, previous: LogicalLine | None) -> Instruction:
    word, _ = instruction_word(line.text)
    parser = _PARSERS.get(word.upper())
    if parser is None:
        matches = difflib.get_close_matches(word.upper(), _PARSERS, 1, 0.6)
        hint: str | None = _invisible_character_hint(word) or (
            f"did you mean {matches[0]}?" if matches else "a shell command needs RUN before it"
        )
        if previous is not None and previous.text.endswith(("&&", "||", "|", ";")):
            hint = (
                f"line {previous.end} ends with {previous.text.split()[-1][-2:]}: put a {escape} "
                "after it to continue the command on the next line"
            )
        raise DockerfileError(line.number, f"unknown instruction: {word}", hint=hint)
    parsed = InstructionLine(line, escape)
    if parsed.word not in _WITH_FLAGS and parsed.flags:
        hint = None
        if parsed.word in ("CMD", "ENTRYPOINT"):
            hint = (
                f'put the program and its options in a list: {parsed.word} ["program", "--option"]'
            )
        raise parsed.fail(f"unknown flag: --{parsed.flags[0][0]}", hint=hint)
    return parser(parsed)


def parse_trigger(text: str, line: int = 1, escape: str = "\\") -> Instruction:
    """Parse an ONBUILD trigger, which runs in builds based on the image. Raises DockerfileError."""
    lines = lex(text).lines
    if len(lines) != 1:
        raise DockerfileError(line, "onbuild trigger should be a single expression")
    try:
        return _instruction(lines[0], escape, None)
    except DockerfileError as error:
        raise DockerfileError(line, error.reason, hint=error.hint) from None


def parse(source: bytes | str) -> Dockerfile:
    """Parse a Dockerfile. Raises DockerfileError and nothing else."""
    lexed = lex(source)
    arguments: list[Arg] = []
    stages: list[tuple[From, list[Instruction]]] = []
    warnings: list[str] = []
    previous: LogicalLine | None = None
    for line in lexed.lines:
        instruction = _instruction(line, lexed.escape, previous)
        previous = line
        if line.has_blank:
            warnings.append(f"Empty continuation line found in: {line.text}")
        warnings += _warnings(instruction)
        if isinstance(instruction, From):
            stages.append((instruction, []))
        elif stages:
            stages[-1][1].append(instruction)
        elif isinstance(instruction, Arg):
            arguments.append(instruction)
        else:
            raise DockerfileError(
                line.number,
                "no build stage in current context",
                hint="a Dockerfile starts with FROM",
            )
    if not stages:
        raise DockerfileError(1, "file with no instructions")
    if len(stages) > _MAX_STAGES:
        raise DockerfileError(stages[_MAX_STAGES][0].line, f"more than {_MAX_STAGES} stages")
    return Dockerfile(
        tuple(Stage(number, base, tuple(steps)) for number, (base, steps) in enumerate(stages)),
        tuple(arguments),
        lexed.escape,
        tuple(warnings),
        lexed.check,
        tuple(line.end for line in lexed.lines if line.has_blank),
        tuple((line.number, line.end) for line in lexed.lines),
        tuple((line.number, line.comment) for line in lexed.lines if line.comment),
    )


def _warnings(instruction: Instruction) -> list[str]:
    """Return warnings about syntax that Docker accepts but that is probably a mistake."""
    if isinstance(instruction, Volume):
        return [
            f"line {instruction.line}: VOLUME creates a volume called {path} (with the comma); "
            "separate paths with spaces"
            for path in instruction.paths
            if path.endswith(",")
        ]
    if isinstance(instruction, Expose):
        return [
            f"line {instruction.line}: EXPOSE takes only container ports; the host port in {port} "
            f"has no effect, use docker run -p {port} to publish it"
            for port in instruction.ports
            if ":" in port and "$" not in port
        ]
    return []

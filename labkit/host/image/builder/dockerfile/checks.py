"""Docker's build checks: warnings about a Dockerfile that builds but is probably wrong.

The rule names and messages are those of Docker's reference, "Build checks". As in BuildKit, the
rules about the text apply to every stage, and the rules about instructions to the stages built.
"""

from __future__ import annotations

import difflib
import json
import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import islice

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.dockerapi.image_reference import parse as parse_reference
from labkit.base.errors import InvalidParameter
from labkit.host.image.builder.dockerfile import instructions as ins
from labkit.host.image.builder.dockerfile.expand import expand, variable_names

_SECRET = re.compile(
    r"(?i)(_|^)(apikey|auth|credentials?|key|passwd|password|pword|secret|token)(_|$)"
)
# Each undefined name is compared with the known ones, which would otherwise take quadratic time.
_MAX_CANDIDATES = 100
_EXPERIMENTAL = frozenset({"InvalidDefinitionDescription"})
_NOT_SECRET = re.compile(r"(?i)(_|^)(public|file|version)(_|$)")


@dataclass(frozen=True, slots=True)
class Finding:
    """A violation of one rule, by the instruction that starts at `line`."""

    line: int
    rule: str
    message: str


@dataclass(frozen=True, slots=True)
class CheckOptions:
    """The value of `# check=` or BUILDKIT_DOCKERFILE_CHECK, such as `skip=A,B;error=true`."""

    skipped: frozenset[str] = frozenset()
    is_error: bool = False
    experimental: frozenset[str] = frozenset()

    @classmethod
    def parse(cls, text: str) -> CheckOptions:
        """Parse the options. Raises InvalidParameter."""
        values = {"skip": "", "error": "false", "experimental": ""}
        for option in filter(None, text.strip().split(";")):
            key, equals, value = (part.strip() for part in option.partition("="))
            is_boolean = value.lower() in ("true", "false", "1", "0", "t", "f")
            if not equals or key not in values or (key == "error" and not is_boolean):
                raise InvalidParameter(
                    f"failed to parse check options: invalid check option {json.dumps(option)}",
                    hint="the form is # check=skip=RULE,RULE;error=true",
                )
            values[key] = value
        skipped, experimental = (
            frozenset(name.strip() for name in values[key].split(","))
            for key in ("skip", "experimental")
        )
        return cls(skipped, values["error"].lower() in ("true", "1", "t"), experimental)

    def is_enabled(self, rule: str) -> bool:
        """Return whether a rule applies. An experimental rule must be asked for."""
        if rule in _EXPERIMENTAL:
            return not self.experimental.isdisjoint(("all", rule))
        return self.skipped.isdisjoint(("all", rule))

    def select(self, findings: Iterable[Finding]) -> list[Finding]:
        """Return the findings that are not skipped, in the order of their lines."""
        selected = (f for f in dict.fromkeys(findings) if self.is_enabled(f.rule))
        return sorted(selected, key=lambda finding: finding.line)


@dataclass(slots=True)
class StageScope:
    """What the checks know about a stage so far. A stage built on it starts with a copy."""

    variables: set[str]
    has_shell: bool = False
    has_workdir: bool = False


def _keyword(step: ins.Instruction) -> str:
    return step.source.split(None, 1)[0]


def _suggestion(name: str, known: Iterable[str], prefix: str = "") -> str:
    matches = difflib.get_close_matches(name, islice(known, _MAX_CANDIDATES), 1, 0.7)
    return f" (did you mean {prefix}{matches[0]}?)" if matches else ""


def check_text(dockerfile: ins.Dockerfile, defaults: Mapping[str, str]) -> Iterator[Finding]:
    """Check all stages. `defaults` are the global arguments without any --build-arg."""
    for line in dockerfile.empty_continuations:
        yield Finding(line, "NoEmptyContinuation", "Empty continuation line")
    steps = [step for stage in dockerfile.stages for step in (stage.base, *stage.steps)]
    keywords = [_keyword(step) for step in steps]
    is_lower = sum(map(str.islower, keywords)) > sum(map(str.isupper, keywords))
    for step, keyword in zip(steps, keywords, strict=True):
        if not (keyword.islower() if is_lower else keyword.isupper()):
            case = "lowercase" if is_lower else "uppercase"
            message = f"Command '{keyword}' should match the case of the command majority ({case})"
            yield Finding(step.line, "ConsistentInstructionCasing", message)
        if isinstance(step, ins.Maintainer):
            message = "Maintainer instruction is deprecated in favor of using label"
            yield Finding(step.line, "MaintainerDeprecated", message)
    yield from _check_descriptions([*dockerfile.arguments, *steps], dict(dockerfile.comments))
    declared = {*defaults, *(name for step in dockerfile.arguments for name, _ in step.pairs)}
    names: set[str] = set()
    for stage in dockerfile.stages:
        rules = (
            *_check_stage_name(stage.base, names),
            *_check_base(stage.base, declared, defaults, dockerfile.escape),
        )
        yield from (Finding(stage.base.line, *rule) for rule in rules)
        names.add(stage.base.name)


def _check_descriptions(
    steps: Iterable[ins.Instruction], comments: Mapping[int, str]
) -> Iterator[Finding]:
    for step in steps:
        names = [step.name] if isinstance(step, ins.From) and step.name else []
        if isinstance(step, ins.Arg):
            names = [name for name, _ in step.pairs]
        if names and step.line in comments and comments[step.line].split(" ")[0] not in names:
            example = "<arg_key>" if names[1:] else names[0]
            message = f"Comment for {_keyword(step).upper()} should follow the format"
            yield Finding(
                step.line, "InvalidDefinitionDescription", f"{message}: `# {example} <description>`"
            )


def _check_stage_name(base: ins.From, earlier: set[str]) -> Iterator[tuple[str, str]]:
    if not base.name:
        return
    keyword, (word_as, name) = _keyword(base), base.source.split()[-2:]
    if name != base.name:
        yield "StageNameCasing", f"Stage name '{name}' should be lowercase"
    if (keyword.isupper() and word_as != "AS") or (keyword.islower() and word_as != "as"):
        yield "FromAsCasing", f"'{word_as}' and '{keyword}' keywords' casing do not match"
    if base.name in ("context", "scratch"):
        message = f'Stage name should not use the same name as reserved stage "{base.name}"'
        yield "ReservedStageName", message
    if base.name in earlier:
        message = f'Duplicate stage name "{base.name}", stage names should be unique'
        yield "DuplicateStageName", message


def _check_base(
    base: ins.From, declared: set[str], defaults: Mapping[str, str], escape: str
) -> Iterator[tuple[str, str]]:
    for text in (base.image, base.platform):
        for name in sorted(variable_names(text, escape) - declared):
            message = f"FROM argument '{name}' is not declared{_suggestion(name, declared)}"
            yield "UndefinedArgInFrom", message
    try:
        parse_reference(expand(base.image, defaults, escape))
    except InvalidParameter:
        message = f"Default value for ARG {base.image} results in empty or invalid base image name"
        yield "InvalidDefaultArgInFrom", message
    if base.platform in ("$TARGETPLATFORM", "${TARGETPLATFORM}"):
        message = f"Setting platform to predefined {base.platform} in FROM is redundant"
        yield "RedundantTargetPlatform", f"{message} as this is the default behavior"
    is_in_name = any(part in base.name for part in base.platform.split("/")[:2])
    if base.platform and "$" not in base.platform and not is_in_name:
        message = f'FROM --platform flag should not use constant value "{base.platform}"'
        yield "FromPlatformFlagConstDisallowed", message


def check_stage(stage: ins.Stage, scope: StageScope, escape: str) -> Iterator[Finding]:
    """Check the instructions of a stage that is built, and add their effect to `scope`."""
    previous: dict[type[ins.Instruction], int] = {}
    for step in stage.steps:
        if isinstance(step, ins.Cmd | ins.Entrypoint | ins.Healthcheck):
            if type(step) in previous:
                yield Finding(
                    previous[type(step)],
                    "MultipleInstructionsDisallowed",
                    f"Multiple {_keyword(step)} instructions should not be used in the same stage "
                    "because only the last one will be used",
                )
            previous[type(step)] = step.line
        rules = (*_check_variables(step, scope, escape), *_check_step(step, scope))
        yield from (Finding(step.line, *rule) for rule in rules)


def check_sources(stage: ins.Stage, ignored: IgnoreRules) -> Iterator[Finding]:
    """Check that a stage copies nothing that .dockerignore excludes.

    As in BuildKit, a file with `!` rules is not checked.
    """
    if ignored.has_exceptions:
        return
    for step in stage.steps:
        if not isinstance(step, ins.Copy) or step.flags.origin:
            continue
        for source in step.sources:
            path = posixpath.normpath(source)
            is_literal_path = not re.search(r"\$|^<<|://|^git@", source)
            if is_literal_path and path not in (".", "/") and ignored.excludes(path.lstrip("/")):
                message = f'Attempting to {step.word.capitalize()} file "{path}" that is excluded'
                yield Finding(step.line, "CopyIgnoredFile", f"{message} by .dockerignore")


def _check_variables(
    step: ins.Instruction, scope: StageScope, escape: str
) -> Iterator[tuple[str, str]]:
    texts: list[str] = []
    if isinstance(step, ins.Arg | ins.Env | ins.Label):
        texts = [value or "" for _, value in step.pairs]
    elif isinstance(step, ins.Copy | ins.Workdir | ins.User | ins.Volume | ins.StopSignal):
        texts = [step.source]
    elif isinstance(step, ins.Run):  # the shell expands the command itself
        texts = [mount.text for mount in step.mounts]
    if isinstance(step, ins.Arg):
        scope.variables.update(name for name, _ in step.pairs)
    for text in texts:
        for name in sorted(n for n in variable_names(text, escape) if n not in scope.variables):
            suggestion = _suggestion(name, scope.variables, "$")
            yield "UndefinedVar", f"Usage of undefined variable '${name}'{suggestion}"
    if isinstance(step, ins.Env):
        scope.variables.update(name for name, _ in step.pairs)


def _check_step(step: ins.Instruction, scope: StageScope) -> Iterator[tuple[str, str]]:
    keyword = _keyword(step)
    if isinstance(step, ins.Arg | ins.Env):
        for name, _ in step.pairs:
            if _SECRET.search(name) and not _NOT_SECRET.search(name):
                message = "Do not use ARG or ENV instructions for sensitive data"
                yield "SecretsUsedInArgOrEnv", f'{message} ({keyword.upper()} "{name}")'
    if isinstance(step, ins.Env | ins.Label):
        if not step.source[len(keyword) :].lstrip().startswith(f"{step.pairs[0][0]}="):
            message = f'"{keyword} key=value" should be used instead of legacy'
            yield "LegacyKeyValueFormat", f'{message} "{keyword} key value" format'
    elif isinstance(step, ins.Shell):
        scope.has_shell = True
    elif isinstance(step, ins.Cmd | ins.Entrypoint):
        if step.command.is_shell and not scope.has_shell:
            message = f"JSON arguments recommended for {keyword} to prevent unintended behavior"
            yield "JSONArgsRecommended", f"{message} related to OS signals"
    elif isinstance(step, ins.Workdir):
        if not scope.has_workdir and not step.path.lstrip("\"'").startswith(("/", "$")):
            message = f'Relative workdir "{step.path}" can have unexpected results'
            yield "WorkdirRelativePath", f"{message} if the base image changes"
        scope.has_workdir = True
    elif isinstance(step, ins.Expose):
        yield from _check_ports(step)


def _check_ports(step: ins.Expose) -> Iterator[tuple[str, str]]:
    for port in step.ports:
        if "$" in port:
            continue
        if ":" in port:
            message = "EXPOSE instruction should not define an IP address or host-port mapping"
            yield "ExposeInvalidFormat", f"{message}, found '{port}'"
        protocol = port.partition("/")[2]
        if protocol != protocol.lower():
            message = f"Defined protocol '{port}' in EXPOSE instruction should be lowercase"
            yield "ExposeProtoCasing", message

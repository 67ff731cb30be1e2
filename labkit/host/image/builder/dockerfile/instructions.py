"""The instructions and stages of a parsed Dockerfile.

Fields hold unexpanded text, because a variable's value is known only after the previous step has
run.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from labkit.host.image.builder.dockerfile.lexer import Heredoc


@dataclass(frozen=True, slots=True)
class Instruction:
    """An instruction, with its first `line` and its `source` text as `Step 1/3 : …` shows it."""

    line: int
    source: str


@dataclass(frozen=True, slots=True)
class CommandLine:
    """A command; `words` is one string in shell form, and an argument vector in exec form."""

    words: tuple[str, ...]
    is_shell: bool


@dataclass(frozen=True, slots=True)
class From(Instruction):
    image: str
    name: str = ""
    platform: str = ""


@dataclass(frozen=True, slots=True)
class RunMount:
    """One `--mount=` of RUN."""

    kind: str
    target: str = ""
    source: str = ""
    origin: str = ""
    """`from=`: a stage or an image. If empty, the context (bind) or an empty directory (cache)."""
    id: str = ""
    readonly: bool = False
    required: bool = False
    sharing: str = "shared"
    mode: int | None = None
    uid: int = 0
    gid: int = 0
    size_bytes: int = 0
    env: str = ""
    """`env=`: the variable that receives a secret; a file is mounted too only with a target."""
    text: str = ""


@dataclass(frozen=True, slots=True)
class Run(Instruction):
    command: CommandLine
    mounts: tuple[RunMount, ...] = ()
    network: str = ""
    heredocs: tuple[Heredoc, ...] = ()
    is_insecure: bool = False


@dataclass(frozen=True, slots=True)
class CopyFlags:
    """The flags of a COPY or ADD instruction."""

    origin: str = ""
    """The stage or image that `--from=` names."""
    chown: str = ""
    chmod: str = ""
    checksum: str = ""
    exclude: tuple[str, ...] = ()
    """Patterns as in .dockerignore, relative to each source."""
    parents: bool = False
    link: bool = False
    keep_git: bool = False
    unpack: bool | None = None
    """ADD's `--unpack`; by default local archives are unpacked and downloads are not."""


@dataclass(frozen=True, slots=True)
class Copy(Instruction):
    """A COPY instruction, and the base class of ADD."""

    sources: tuple[str, ...]
    destination: str
    heredocs: tuple[Heredoc, ...] = ()
    """The heredocs, in the order of their `<<NAME` sources."""
    flags: CopyFlags = CopyFlags()

    @property
    def word(self) -> str:
        return "COPY"


@dataclass(frozen=True, slots=True)
class Add(Copy):
    @property
    def word(self) -> str:
        return "ADD"


@dataclass(frozen=True, slots=True)
class Cmd(Instruction):
    command: CommandLine


@dataclass(frozen=True, slots=True)
class Entrypoint(Instruction):
    command: CommandLine


@dataclass(frozen=True, slots=True)
class Shell(Instruction):
    words: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Env(Instruction):
    pairs: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Label(Instruction):
    pairs: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Arg(Instruction):
    """An ARG instruction: names with their defaults, or None for no default."""

    pairs: tuple[tuple[str, str | None], ...]


@dataclass(frozen=True, slots=True)
class Expose(Instruction):
    ports: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Volume(Instruction):
    paths: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class User(Instruction):
    user: str


@dataclass(frozen=True, slots=True)
class Workdir(Instruction):
    path: str


@dataclass(frozen=True, slots=True)
class StopSignal(Instruction):
    signal: str


@dataclass(frozen=True, slots=True)
class Maintainer(Instruction):
    name: str


@dataclass(frozen=True, slots=True)
class OnBuild(Instruction):
    trigger: str


@dataclass(frozen=True, slots=True)
class Healthcheck(Instruction):
    """A HEALTHCHECK; `test` is ["NONE"], ["CMD", …] or ["CMD-SHELL", text], as in Docker's API."""

    test: tuple[str, ...]
    interval_ns: int = 0
    timeout_ns: int = 0
    start_period_ns: int = 0
    start_interval_ns: int = 0
    retries: int = 0


@dataclass(frozen=True, slots=True)
class Stage:
    """A build stage: a FROM and its steps. `name` is in lower case, or the stage's number."""

    number: int
    base: From
    steps: tuple[Instruction, ...]

    @property
    def name(self) -> str:
        return self.base.name or str(self.number)


@dataclass(frozen=True, slots=True)
class Dockerfile:
    """A parsed Dockerfile: the ARGs before the first FROM, and the stages."""

    stages: tuple[Stage, ...]
    arguments: tuple[Arg, ...] = ()
    escape: str = "\\"
    warnings: tuple[str, ...] = field(default=())
    check: str = ""
    """The value of the `# check=` directive."""
    empty_continuations: tuple[int, ...] = ()
    """The last line of each instruction that continues across an empty line."""
    spans: tuple[tuple[int, int], ...] = ()
    """The first and last line of each instruction."""
    comments: tuple[tuple[int, str], ...] = ()
    """The first line of each instruction that has a comment above it, and the comment."""


def origins_of(step: Instruction) -> list[str]:
    """Return the stages and images that an instruction copies or mounts files from."""
    if isinstance(step, Copy) and step.flags.origin:
        return [step.flags.origin]
    return [mount.origin for mount in step.mounts if mount.origin] if isinstance(step, Run) else []

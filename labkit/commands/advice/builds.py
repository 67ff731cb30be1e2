"""Why a build failed, from the step's output, the Dockerfile and the build context."""

from __future__ import annotations

import contextlib
import posixpath
import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, islice
from pathlib import Path
from shlex import quote

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import decode
from labkit.client.diagnosis.cache_mounts import (
    STAGE_START,
    explain_cache_mount,
    explain_cached_paths,
    step_mounts,
)
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.mounts import path_errors
from labkit.client.diagnosis.packages import explain_offline_package
from labkit.client.diagnosis.patterns import closest
from labkit.client.diagnosis.processes import Process, explain_failure, missing_program
from labkit.commands.advice.typed_line import TypedLine

_FILES_MAX = 5000
_STEPS_MAX = 100
_BYTES_MAX = 1 << 16
_SECRET_FILE = re.compile(r"\.(env|npmrc|netrc|pypirc|pem|key)$|^id_(rsa|ecdsa|ed25519)$")
_SECRET_WORD = re.compile(
    r"(?i)(?<![a-z])(pass(word|wd|phrase)?|secret|token|credential|(api)?key|auth)s?(?![a-z])"
)
_MISSING_FILE = re.compile(
    r"No such file or directory: '(.+?)'|ENOENT: .*open '(.+?)'"
    r"|(?:'([^'\n]+)'|(?<!\S)([\w./-]+)): (?:\[Errno 2\] )?No such file(?! or directory: ')"
)


@dataclass
class Build:
    """A failed build. `dockerfile` is "" and `context` is None if they are not known."""

    output: str
    engine: EngineEvidence
    dockerfile: str = ""
    context: Path | None = None
    secrets: Sequence[str] | None = None
    """The values of `--secret`, or None if Compose has started the build."""

    @cached_property
    def step(self) -> str:
        """The instruction that failed."""
        quoted = re.findall(r"(?m)^ *\d+ \| >>> (.*)", self.output)
        return " ".join(quoted or re.findall(r"(?m)^Step \d+/\d+ : (.*)", self.output)[-1:])

    @cached_property
    def preceding(self) -> str:
        """The lines before the failed step, or "" if they are not known."""
        number = re.search(r"(?m)^ *(\d+) \| >>> ", self.output)
        return "\n".join(self.dockerfile.splitlines()[: int(number[1]) - 1] if number else [])

    @cached_property
    def earlier(self) -> str:
        """Those of them that belong to the failed step's stage."""
        return STAGE_START.split(self.preceding)[-1]

    @cached_property
    def step_output(self) -> str:
        """The output without that of the steps that succeeded."""
        return re.split(r"(?m)^(?:------\n > |Step \d+/).*", self.output)[-1]

    @cached_property
    def files(self) -> list[str]:
        """The paths in the first three levels of the context."""
        if self.context is None:
            return []
        paths = chain.from_iterable(map(self.context.glob, ("*", "*/*", "*/*/*")))
        return [str(path.relative_to(self.context)) for path in islice(paths, _FILES_MAX)]

    def offline_managers(self) -> list[str]:
        with Facts(self.engine.client.selection, self.engine.client) as facts:
            return facts.offline_managers()

    def setting(self, keyword: str) -> str:
        """Return the argument of the last such instruction before the failed step, or ""."""
        return "".join(re.findall(rf"(?mi)^ *{keyword} +(\S+)", self.earlier)[-1:])


def read_build(line: TypedLine, output: str, stdin: str, engine: EngineEvidence) -> Build:
    """Return the build of a `docker build` line that has one operand."""
    build = Build(output, engine, stdin, secrets=line.flags["secret"])
    if line.operands[0] != "-":
        build.context = Path(line.operands[0])
        if line.flags["file"] != "-":
            build.dockerfile = read_start(Path(line.flags["file"] or build.context / "Dockerfile"))
    return build


def read_start(path: Path) -> str:
    """Return the start of a text file, or "" if it cannot be read."""
    with contextlib.suppress(OSError, LabkitError):
        if path.is_file():
            with path.open("rb") as file:
                return decode(file.read(_BYTES_MAX), path.name)
    return ""


def explain_build(build: Build) -> str | None:
    """Return the cause of a failed build, or None."""
    rules = _continuation, _global_argument, _stage, _copy_source, _packages
    for rule in (*rules, _secret_mount, _cache_mount, _file_of_run):
        if advice := rule(build):
            return advice
    if not build.step.upper().startswith("RUN") or "/" in missing_program(build.step_output)[:2]:
        return None
    user, workdir = build.setting("USER"), build.setting("WORKDIR")
    process = Process(
        (),
        build.step_output,
        "a list after RUN",
        user,
        workdir,
        offline_managers=build.offline_managers,
    )
    return explain_failure(process)


def _continuation(build: Build) -> str | None:
    unknown = re.search(r"unknown instruction: (\S+)", build.output)
    if unknown and unknown[1].startswith("//"):
        return "a comment in a Dockerfile begins with #"
    if joined := re.search(r"unknown instruction: ([A-Z]{3,})[\[:./]", build.output):
        return f"only a space may follow {joined[1]}, and then its arguments"
    is_open = build.earlier.rstrip().endswith("&&") or build.step.startswith((" ", "\t"))
    if unknown and not unknown[1].isupper() and (is_open or unknown[1][0] in "&|-"):
        return "this line continues the one above, which must then end with a backslash (\\)"
    swallowed = re.search(r"\\\s+(RUN|COPY|CMD|WORKDIR|EXPOSE|ENV|USER) ", build.step)
    if swallowed:
        return f"the line before {swallowed[1]} ends with a backslash, which joins them: remove it"
    if "/bin/sh" in missing_program(build.output) and build.setting("FROM") == "scratch":
        return "`scratch` is empty, so RUN has no shell: run it in an earlier stage, and COPY"
    return None


def _stage(build: Build) -> str | None:
    source = re.search(r"--from=([\w.-]+)\s", build.step)
    if not source or not re.search(r"cannot pull|pull access denied", build.output):
        return None
    stages = re.findall(r"(?mi)^ *FROM .* AS +(\S+)", build.dockerfile)
    fix = f"the stages are {', '.join(stages)}" if stages else f"write `FROM … AS {source[1]}`"
    return f"no stage is named {source[1]}, so it was taken for an image: {fix}"


def _copy_source(build: Build) -> str | None:
    missing = re.search(r"(?:COPY|ADD) failed: .*stat (.+?): file does not exist", build.output)
    if missing is None or missing[1].startswith(".."):
        return None
    name = posixpath.normpath(missing[1]).lstrip("/")
    if "--from=" in build.step:
        return _missing_in_stage(build, name, is_absolute=missing[1].startswith("/"))
    stages = re.findall(r"(?mi)^ *FROM +(?:--\S+ +)*\S+(?: +AS +(\S+))?", build.preceding)
    is_local = any(posixpath.basename(path) == Path(name).name for path in build.files)
    if stages[1:] and missing[1].startswith("/") and not is_local:
        return (
            f"without `--from`, COPY reads the build context, which has no {name}: for a file of "
            f"the stage before, write `COPY --from={stages[-2] or len(stages) - 2}`"
        )
    if " #" in build.step:
        return "a comment needs a line of its own: here its words were read as files to copy"
    if build.context is None and build.dockerfile:
        return "`-` as the last argument sends no files to copy: write `-f - .` instead"
    if build.context is None or not build.context.is_dir():
        return None
    if name in build.files:
        is_ignored = "CopyIgnoredFile" in build.output
        return f"{name} exists, but .dockerignore excludes it" if is_ignored else None
    namesakes = [path for path in build.files if posixpath.basename(path) == Path(name).name]
    similar = namesakes[0] if namesakes else closest(name, build.files)
    advice = (
        f"sources are relative to the build context, {build.context.resolve()}, which has no {name}"
    )
    return f"{advice}: did you mean {similar}?" if similar else advice


def _missing_in_stage(build: Build, name: str, *, is_absolute: bool) -> str:
    advice = f"that stage has no /{name}"
    for stage in STAGE_START.split(build.preceding)[:-1]:
        if cause := explain_cached_paths(stage, [f"/{name}"]):
            return f"{advice}: {cause}"
    if re.search(rf'(?mi)^ *RUN +\[.*">>?", *"/?{re.escape(name)}"', build.preceding):
        return (
            f"{advice}: no shell runs a RUN in brackets, so `>` was an argument and wrote no file"
        )
    if not is_absolute:
        return f"{advice}: the source of `--from` starts at /, not at its WORKDIR"
    return f"{advice}: build it alone with `--target`, and look where its steps put the file"


def _global_argument(build: Build) -> str | None:
    return _undeclared_argument(build.preceding, build.step)


def _undeclared_argument(preceding: str, step: str) -> str | None:
    """Explain a step's use of an ARG that is declared only before the first FROM."""
    header, *stages = STAGE_START.split(preceding)
    if not stages or re.match(r"(?i)\s*(FROM|CMD|ENTRYPOINT|HEALTHCHECK|#)", step):
        return None
    for name in re.findall(r"(?mi)^ *ARG +(\w+)", header):
        is_set = re.search(rf"(?i:ARG|ENV) +{name}\b|\b{name}=(?![\"{{]*\$)", "".join(stages))
        if not is_set and re.search(rf"\$\{{?{name}\b", step):
            return (
                f"an ARG before the first FROM gives its value only to FROM lines: repeat "
                f"`ARG {name}` in the stage that uses it"
            )
    return None


def remark_on_dockerfile(dockerfile: str) -> str | None:
    """Return a mistake in a Dockerfile that builds, or None."""
    if spaced := re.search(r"(?mi)^ *ENV +(\w+) +=", dockerfile):
        return f"with a space before it, the `=` is part of the value: write `ENV {spaced[1]}=…`"
    for step in islice(re.finditer(r"(?m)^.*\$.*", dockerfile), _STEPS_MAX):
        if advice := _undeclared_argument(dockerfile[: step.start()], step[0]):
            return advice
    return None


def _packages(build: Build) -> str | None:
    if "apk install" in build.step and not missing_program(build.step_output):
        return "apk’s command for that is `apk add PACKAGE`"
    package = re.search(r"Unable to locate package (\S+)|'(\S+)' has no installation", build.output)
    if package is None or re.search(r"Failed to fetch|Temporary failure", build.output):
        return None
    before_install = build.earlier + build.step.partition(" install")[0]
    if re.search(r"apt(-get)? (-\S+ )*update", before_install.rpartition("/var/lib/apt/lists")[2]):
        name = package[1] or package[2]
        return explain_offline_package(build.output, build.offline_managers) or (
            f"apt’s lists have no package {name}: `apt-cache search WORD` finds the right name"
        )
    return (
        "images come without package lists, so fetch them in the same step: "
        "`RUN apt-get update && apt-get install -y …`"
    )


def _secret_mount(build: Build) -> str | None:
    """Explain a secret that a RUN does not get, or may not read."""
    mounts = {}
    for mount in step_mounts(build.step, "secret"):
        name = mount.get("id") or posixpath.basename(mount["target"]) or mount.get("env", "")
        mounts[mount["target"] or f"/run/secrets/{name}"] = name, mount
    for error in path_errors(build.step_output, build.setting("WORKDIR")):
        name, mount = mounts.get(error.path, ("", {}))
        if error.kind == "denied" and mount:
            return _secret_owner(build.setting("USER").partition(":")[0])
        if error.kind == "missing" and mount and "env" not in mount:
            return _pass_secret(build, name)
        if error.kind == "missing" and error.path.startswith("/run/secrets/"):
            option = f"--mount=type=secret,id={posixpath.basename(error.path)}"
            return f"a secret is a file only in the RUN that mounts it: `RUN {option} …`"
    if build.secrets is not None:
        passed = re.findall(r"(?:^|,)id=([^,]+)", ",".join(build.secrets))
        for name, _ in mounts.values():
            if name not in passed:
                return _pass_secret(build, name)
    return None


def _pass_secret(build: Build, name: str) -> str:
    lead = f"the step mounts the secret {name}, which the build did not get"
    if build.secrets is None:
        return f"{lead}: list it in `secrets:` under `build:`"
    return f"{lead}: add `--secret {quote(f'id={name},src=FILE')}`"


def _secret_owner(user: str) -> str:
    lead = "only its owner may read a mounted secret, and that is root unless the mount says so"
    if user.isdecimal():
        return f"{lead}: add `,uid={user}` to `--mount`"
    return f"{lead}: add `,uid=` with the number of the step’s user to `--mount`"


def _cache_mount(build: Build) -> str | None:
    stage = f"{build.earlier}\n{build.step}"
    return explain_cache_mount(stage, build.step_output, build.setting("WORKDIR"))


def _is_secret(build: Build, name: str) -> bool:
    """Return whether a file of the context is passed as a secret, or is named like one."""
    sources = re.findall(r"(?:src|source)=([^,]+)", ",".join(build.secrets or ()))
    is_data = Path(name).suffix in ("", ".txt", ".json")
    is_named_so = _SECRET_FILE.search(name) or (is_data and _SECRET_WORD.search(name))
    return bool(is_named_so) or name in map(posixpath.basename, sources)


def _file_of_run(build: Build) -> str | None:
    """Explain a file that a RUN does not find."""
    if not build.earlier or re.search(r"mkdir: |env: |(?:not|'t) create", build.step_output):
        return None
    program = missing_program(build.step_output)
    missing = _MISSING_FILE.search(build.step_output)
    if missing is None and "/" not in program:
        return None
    path = "".join(missing.groups("")) if missing else program
    name = posixpath.basename(path)
    copies = re.findall(r"(?mi)^ *(?:COPY|ADD) +(?:--\S+ +)*(.+) +(\S+) *$", build.earlier)
    targets = [target for sources, target in copies if _may_copy(sources, name)]
    if name in build.files and not targets:
        return _bring_file(build, name)
    changed = re.findall(r"(?mi)^ *RUN (?:.*&& *)?cd +(\S+) *$", build.earlier)
    if changed:
        return f"`cd` lasts only for its own RUN: `WORKDIR {changed[-1]}` lasts"
    if name not in build.files or build.context is None:
        return None
    workdir = posixpath.join("/", build.setting("WORKDIR"))
    wanted = Path(workdir, path.replace("//", "/"))
    if Path(workdir, targets[-1]) not in (wanted, wanted.parent):
        return (
            f"{name} was copied to {targets[-1]}, not to {wanted.parent}: set WORKDIR before COPY"
        )
    with (build.context / name).open("rb") as file:
        first_line = file.readline(200)
    if program and first_line.endswith(b"\r\n"):
        return f"{name} has Windows line endings (CRLF), which break its #! line: save it with LF"
    if program and first_line.startswith(b"#!/bin/bash"):
        return (
            f"{name} begins with `#!/bin/bash`, and sh reports a missing interpreter as “not "
            f"found”: install bash, or write `#!/bin/sh` or `RUN sh {quote(path)}`"
        )
    return None


def _bring_file(build: Build, name: str) -> str:
    lead = f"RUN sees only the image, and {name} is not in it yet"
    if not _is_secret(build, name):
        return f"{lead}: COPY it before this line"
    return (
        f"{lead}. A secret must stay out of the image: pass it with `--secret id=ID,src=FILE`, "
        "and write `RUN --mount=type=secret,id=ID,target=PATH …`"
    )


def _may_copy(sources: str, name: str) -> bool:
    return name in sources or "*" in sources or not {".", "./"}.isdisjoint(sources.split())

"""The commands of a trial, which run in the project's directory and are recorded as evidence."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import tempfile
from functools import cached_property, partial
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import strip_ansi
from labkit.client import LabClient
from labkit.client.disposable_lab import isolated_environment
from labkit.client.selection import Selection
from labkit.grading.sandbox.plan import LAB_HOME
from labkit.lessons.checks.error_excerpt import error_excerpt
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.errors import CannotJudge, Missing
from labkit.lessons.checks.state.world import World
from labkit.records.grader_mode import is_grading

TIMED_OUT = 124
"""The status of a command that was ended, as with timeout(1)."""
COMMAND_S = 240.0
_SUCCESS = "the last command below succeeds"


class Unmet(Missing):
    """The reason why a trial cannot continue, if the project is at fault."""

    def __init__(self, problem: str = "", expected: str = "a project that runs") -> None:
        super().__init__(expected, found=problem)

    @property
    def reason(self) -> str:
        """The problem as a clause, for a reader who does not see the commands."""
        if self.expected == _SUCCESS:
            return f"a command has failed: {self.found}"
        return f"expected {self.expected}; {self.found}"


def require(condition: object, problem: str, expected: str = "a project that runs") -> None:
    """Raise Unmet with `problem` unless the condition holds."""
    if not condition:
        raise Unmet(problem, expected)


def tail(text: str, count: int = 6) -> str:
    """Return the last lines of a command's output that are not blank, without colours."""
    lines = strip_ansi(text).splitlines()
    return "\n".join([line for line in lines if line.strip()][-count:])


def is_lab_disposable() -> bool:
    """Return whether this process runs in the grader's sandbox."""
    return is_grading() and os.getenv("LABKIT_HOME") == LAB_HOME


def stdout_of(result: ExecResult) -> str:
    """Return what a command has printed. Raises Unmet if it has failed."""
    if result.exit_code:
        has_timed_out = result.exit_code == TIMED_OUT
        error = "" if has_timed_out else error_excerpt(result.output)
        problem = error or ("it did not end" if has_timed_out else "it failed")
        unmet = Unmet(problem, _SUCCESS)
        unmet.is_error = bool(error)
        raise unmet
    return result.stdout


class Runner:
    """Runs commands on a project. Only `render` works outside the sandbox."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    @cached_property
    def paths(self) -> LabPaths:
        """The lab in which the project runs, which is never the learner's."""
        if not is_lab_disposable():
            raise CannotJudge("a project runs only in a disposable lab")
        return LabPaths.from_environment()  # noqa: TID251 - the lab of the sandbox that runs this

    @cached_property
    def world(self) -> World:
        return World(
            BoundedHttpClient(partial(connect_unix, self.paths.docker_socket)),
            BoundedHttpClient(partial(connect_unix, self.paths.lab_socket)),
        )

    def lab_client(self) -> LabClient:
        return LabClient(Selection.isolated(self.paths), timeout_s=None)

    @cached_property
    def scratch(self) -> Path:
        """A directory beside the project, which goes with the sandbox."""
        return Path(tempfile.mkdtemp(dir=self.directory.parent))

    def attempt(
        self, line: str, stdin: str = "", *, program: str = "", timeout_s: float = COMMAND_S
    ) -> ExecResult:
        """Run a labkit command, or `program`, in the project's directory."""
        return self._execute(self.paths, line, stdin, program, timeout_s)

    def run(self, line: str, stdin: str = "", *, program: str = "") -> str:
        """Run a command that must succeed, and return its stdout."""
        return stdout_of(self.attempt(line, stdin, program=program))

    def render(self, line: str, *, program: str = "") -> str:
        """Run a command that only prints what the project's files describe."""
        return stdout_of(self._execute(LabPaths.from_environment(), line, "", program, COMMAND_S))  # noqa: TID251 - the lab of the sandbox that runs this

    def set_up(self, line: str, stdin: str = "") -> str:
        """Run a command that does not depend on the project, so its failure is the lab's."""
        with recording():
            result = self.attempt(line, stdin)
        if result.exit_code:
            raise CannotJudge(f"`{line}` failed: {tail(result.output, 2)}", hint="labkit doctor")
        return result.stdout

    def environment(self, lab: LabPaths) -> dict[str, str]:
        """Return the environment of the commands."""
        return isolated_environment(Selection.isolated(lab))

    def _execute(
        self, lab: LabPaths, line: str, stdin: str, program: str, timeout_s: float
    ) -> ExecResult:
        prefix = [program] if program else [sys.executable, "-P", "-m", "labkit.cli"]
        try:
            process = subprocess.run(
                [*prefix, *shlex.split(line)],
                input=stdin.encode(),
                cwd=self.directory,
                env=self.environment(lab),
                capture_output=True,
                timeout=timeout_s,
                check=False,
            )
            status, stdout, stderr = process.returncode, process.stdout, process.stderr
        except subprocess.TimeoutExpired as error:
            status, stdout, stderr = TIMED_OUT, error.stdout or b"", error.stderr or b""
            stderr += f"\n(stopped after {timeout_s:.0f} s)".encode()
        result = ExecResult(
            status, stdout.decode(errors="replace"), stderr.decode(errors="replace")
        )
        output = tail(result.output, 20).replace(f"{self.directory}/", "") if status else ""
        record_command(f"{Path(program).name} {line}".strip(), status, output)
        if status and "no space left on device" in result.output.lower():
            raise CannotJudge("the disposable lab's disk is full", hint="build a smaller image")
        return result

    def require_file(self, name: str, alternative: str = "") -> None:
        """Raise Unmet unless the project has this file or directory."""
        path = self.directory / name
        if not path.exists():
            stem = path.stem.lower()
            similar = [p.name for p in path.parent.glob("*") if p.stem.lower() == stem]
            advice = "create it, and save it"
            if similar:
                advice = f"rename {similar[0]}"
            elif name == "Dockerfile":
                advice = "`touch Dockerfile` creates it"
            advice += f", or {alternative}" if alternative else ""
            raise Unmet(f"there is no {name}; {advice}", f"{name} in the project's folder")

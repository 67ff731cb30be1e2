"""The `world` of a chapter's checks: the lab, the notebook, and what one run of a cell did."""

from __future__ import annotations

import json
import re
import shlex
import sys
import uuid
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.client.selection import Selection
from labkit.client.targets.selection import selected_engine
from labkit.lessons.cells.execution import evaluate, extension_of, hidden
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.commands import record_command
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.errors import CannotJudge, Missing
from labkit.lessons.checks.state.selected_api import SelectedApi
from labkit.lessons.checks.state.world import World

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_MAGICS = ("docker", "compose", "kubectl", "host", "lab", "swarm")
# These lines name objects and states, but are no evidence of what a command printed.
_REMARK = re.compile(
    r"^(try next: |\(sent to |\(\w+ in line \d+ missed the cache).*\n?", re.MULTILINE
)
_CONNECT_TIMEOUT_S = 10
_CONTAINER_TIMEOUT_S = 20
_TIMED_OUT = 124  # as timeout(1) reports it


class Attempt(World):
    """One run of a chapter's cell, and the selected engine and cluster after it.

    `typed` is the learner's answer, `output` all text that the cell showed, stderr included, and
    `statuses` its commands with their exit statuses.
    """

    def __init__(
        self,
        shell: InteractiveShell,
        *,
        typed: str = "",
        output: str = "",
        statuses: Sequence[tuple[str, int]] = (),
    ) -> None:
        self.selection = Selection.from_environment()  # noqa: TID251 - an entrance
        """The lab, engine and cluster that the cell has left selected, for the whole check."""
        engine = selected_engine(self.selection)
        docker = BoundedHttpClient(partial(engine.client.dial, _CONNECT_TIMEOUT_S))
        super().__init__(docker, SelectedApi(engine))
        self.shell = shell
        self.typed = typed
        self._output = _REMARK.sub("", output)
        self.statuses = statuses
        self.was_output_read = False
        self.last_error = ""
        """The whole output of the check's last command, if that has failed."""
        self.succeeded: list[str] = []
        """The commands that the check has run successfully."""

    @property
    def output(self) -> str:
        """All text that the cell showed. It is empty for an answer in a terminal."""
        self.was_output_read = True
        return self._output

    @output.setter
    def output(self, text: str) -> None:
        self._output = text

    @property
    def variables(self) -> dict[str, Any]:
        """The notebook's variables."""
        names: dict[str, Any] = self.shell.user_ns
        return names

    def variable(self, name: str) -> Any:
        """Return a variable that the learner was asked to set. The check fails if there is none."""
        if name not in self.variables:
            raise Missing(f"`{name}` in the notebook", found="it is not defined")
        return self.variables[name]

    def call(self, name: str, *args: object) -> Any:
        """Call a function of the learner's. The check fails if it is missing or raises."""
        function = self.variable(name)
        try:
            return function(*args)
        except Exception as error:
            call = f"{name}({', '.join(map(repr, args))})"
            found = f"{type(error).__name__}: {error}"
            raise Missing(f"a result from `{call}`", found=found) from error

    def search(self, pattern: str, flags: int = 0) -> re.Match[str]:
        """Return the first match in the cell's output. The check fails if there is none."""
        match = re.search(pattern, self.output, flags)
        if match is None:
            raise Missing(f"output that matches `{pattern}`", found=self.output or "no output")
        return match

    def require_engine(self) -> None:
        """Raise Unavailable if the engine does not answer."""
        self._docker.get("/version")

    def run(self, command: str) -> ExecResult:
        """Run a command out of sight. The learner sees it and its output if the check fails.

        Write it as in a cell, with `{variables}` but without the `%` or `!`.
        """
        result = self._execute(command)
        self.last_error = result.output if result.exit_code else ""
        record_command(command, result.exit_code, result.output)
        return result

    def read(self, command: str) -> str:
        """Return the stripped stdout of a command that works whatever the learner answered.

        If it fails, the requirement could not be judged.
        """
        result = self._execute(command)
        if result.exit_code:
            raise CannotJudge(f"`{command}` failed: {result.output.strip()}")
        return result.stdout.strip()

    def rows(self, command: str) -> list[dict[str, Any]]:
        """Return the rows of a magic's table, such as that of `lab raft`. It fails like `read`."""
        table, status = self._call_magic(command)
        if status:
            raise CannotJudge(f"`{command}` exited with status {status}")
        return list(table)

    def details(self, kind: str, name: str) -> dict[str, Any]:
        """Return the result of `docker KIND inspect NAME`. The check fails if there is none."""
        result = self._execute(f"docker {kind} inspect {name}")
        if result.exit_code:
            found = result.stderr.strip()
            raise Missing(f"the {kind} {name}", found=found, look=f"docker {kind} ls")
        return dict(json.loads(result.stdout)[0])

    def run_image(self, image: str) -> ExecResult:
        """Run the default command of the learner's image, and stop it if it does not end."""
        self.image(image)
        name = f"labkit-check-{uuid.uuid4().hex[:8]}"

        def has_ended() -> Verdict:
            return expect(not self.container(name).running, expected="exited", found="running")

        try:
            started = self._execute(f"docker run -d --name {name} {image}")
            if started.exit_code:
                result = ExecResult(started.exit_code, "", started.stderr)
            elif eventually(has_ended, _CONTAINER_TIMEOUT_S).passed:
                log = self._execute(f"docker logs {name}")
                result = ExecResult(self.container(name).exit_code, log.stdout, log.stderr)
            else:
                remark = f"(stopped by the check after {_CONTAINER_TIMEOUT_S} s)"
                result = ExecResult(_TIMED_OUT, self.logs(name), remark)
        finally:
            self._execute(f"docker rm -f -v {name}")
        record_command(f"docker run --rm {image}", result.exit_code, result.output)
        return result

    def _execute(self, command: str) -> ExecResult:
        result = self._result_of(command)
        if not result.exit_code:
            self.succeeded.append(command)
        return result

    def _result_of(self, command: str) -> ExecResult:
        program, _, arguments = command.partition(" ")
        if program == "helm":  # as `%helm`: the one on PATH would use the learner's own cluster
            command = f"{shlex.quote(sys.executable)} -m labkit.client.ownership.helm {arguments}"
        if program not in _MAGICS:
            status, output = extension_of(self.shell).run_shell(command)
            return ExecResult(status, output, "")
        value, status = self._call_magic(command)
        # A table has no stderr, and a view no text.
        return ExecResult(status, getattr(value, "text", ""), getattr(value, "stderr", ""))

    def _call_magic(self, command: str) -> tuple[Any, int]:
        learners_status = self.variables.get("_exit_code", 0)
        with hidden(self.shell) as recording:
            value = evaluate(self.shell, f"_ = %{command}\n_")
        self.variables["_exit_code"] = learners_status
        return value, recording.statuses[-1][1]

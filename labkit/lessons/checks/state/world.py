"""The `world` that checks receive: a read-only view of a lab from outside the student's kernel.

All state comes from the daemon's APIs, never from a notebook's output. The student's recorded
predictions and answers are read with `answer`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.commands import note_read
from labkit.lessons.checks.state.controller_proxy import Reconcile, missing
from labkit.lessons.checks.state.disturber import Disturber
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.errors import UNANSWERED, Missing, NotGradableHere
from labkit.lessons.checks.state.lab_view import LabView
from labkit.lessons.checks.state.program import Program
from labkit.lessons.checks.state.waiting import note_change
from labkit.records.labs.incident_records import VariantRecord

_UNSET: Any = object()
_OUTPUT_BYTES_MAX = 1 << 16
# It succeeds if it has neither a match nor an error to report. A layer that labs share is a link.
# A file with many names is busybox, which would be read hundreds of times.
_IS_ABSENT = """cd /var/lib/docker || exit
shared=$(find overlay2 -maxdepth 1 -type l | sed 's|$|/.|')
report=$(timeout 5 find volumes containers overlay2 $shared -type f -links -100 \\
    -exec grep -lF -e "$0" {} + 2>&1)
[ $? -le 1 ] && [ -z "$report" ]"""


class World(LabView):
    """A read-only view of a lab. `seed` is the notebook's parameter of that name.

    `docker` and `lab` are the two APIs; a lab on a real Docker Engine has no `lab`, and checks
    that need it end as not gradable here. `directory` has the student's files, as the lab sees
    them; by default it is the working directory. The grader gives the `variants` of the incidents,
    by name; without them, the selected lab's own records apply. `exercise` is the directory of the
    edition that is judged, if it is known. The grader sets `release` to the version of labkit with
    which the work was done.
    """

    def __init__(
        self,
        docker: BoundedHttpClient,
        lab: BoundedHttpClient | None = None,
        *,
        answers: Mapping[str, Any] | None = None,
        seed: int = 0,
        controller: Callable[[str], Reconcile] | None = None,
        directory: Path = Path(),
        variants: Mapping[str, VariantRecord] | None = None,
        exercise: Path | None = None,
    ) -> None:
        super().__init__(docker, lab)
        self._answers = dict(answers or {})
        self._controller = controller
        self._directory = directory
        self.seed = seed
        self.variants = variants
        self.exercise = exercise
        self.release = ""

    @property
    def disturber(self) -> Disturber:
        """The one way to change the lab, for checks that restart what they judge."""
        note_change()
        return Disturber(self._docker, self._lab)

    def on(self, machine: str) -> World:
        """Return this world with the containers, images and volumes of another node."""
        note_read(f"links on {machine}")
        engine = self._docker
        if machine != "default":
            if machine not in {
                node["name"] for node in self.machines() if node["status"] == "running"
            }:
                raise Missing(f"a machine named {machine}, running", look="%lab nodes")
            engine = self._lab().behind(f"/v1/engines/{machine}")
        return World(
            engine,
            self._lab_api,
            answers=self._answers,
            seed=self.seed,
            controller=self._controller,
            directory=self._directory,
            variants=self.variants,
            exercise=self.exercise,
        )

    def is_nowhere(self, text: str) -> bool:
        """Return whether no container, log, image or volume of any machine has `text`.

        It is False too if a machine could not be searched.
        """
        machines = self.machines()
        if any(machine["status"] != "running" for machine in machines):
            return False
        for name in (machine["name"] for machine in machines):
            engine = self.on(name)
            settings = [container.details["Config"] for container in engine.containers()]
            settings += [engine.image(image["Id"])["Config"] for image in engine.images()]
            if text in json.dumps(settings):
                return False
            if self._exit_code_on(name, ["sh", "-c", _IS_ABSENT, text]) != 0:
                return False
        return True

    def _exit_code_on(self, machine: str, argv: Sequence[str]) -> int | None:
        """Run a quiet command on a machine. Return its exit code, or None if that is unknown."""
        body = {"argv": argv, "node": "" if machine == "default" else machine}
        with suppress(OSError), self._lab().upgrade("/v1/host/exec", body) as connection:
            with connection.makefile("rb") as stream:
                frames = stream.read(_OUTPUT_BYTES_MAX)
            if outcome := re.search(rb'\{"exit_code": (\d+)\}$', frames):
                return int(outcome[1])
        return None

    def pod_exec(self, name: str, argv: Sequence[str], namespace: str = "default") -> ExecResult:
        """Run a command in a pod's first container. The check fails if that is not running."""
        pod = self.pod(name, namespace)
        self._require_lab_cluster()
        node, container = pod["spec"].get("nodeName"), pod["spec"]["containers"][0]["name"]
        if node:
            is_simulated = node in {machine["name"] for machine in self.machines()}
            engine = self.on(node) if is_simulated else self
            labels = [
                f"io.kubernetes.pod.uid={pod['metadata']['uid']}",
                f"io.kubernetes.container.name={container}",
            ]
            if running := engine.containers(all=False, label=labels):
                return engine.exec(running[0].id, argv)
        raise Missing(
            f"the pod {name} is running", found="it is not", look=f"%kubectl describe pod {name}"
        )

    # -- what the student wrote down --------------------------------------------------------
    @property
    def answers(self) -> dict[str, Any]:
        """Every answer and prediction recorded in the notebook."""
        return dict(self._answers)

    def answer(self, key: str, default: Any = _UNSET) -> Any:
        """Return the student's recorded answer.

        Without an answer or a default, the check's next verdict fails and the later ones still
        count. Outside a check, this raises Missing.
        """
        note_read(f"answer {key}")
        if key in self._answers:
            value = self._answers[key]  # 648.0 is the same answer as 648, also as text
            return int(value) if isinstance(value, float) and value.is_integer() else value
        if default is not _UNSET:
            return default
        look = f'answer("{key}", …)'
        blank = Missing(f"an answer for {key!r}", found="no answer recorded", look=look)
        if (unanswered := UNANSWERED.get()) is None:
            raise blank
        unanswered.append(blank)
        return blank.found

    def controller(self, name: str) -> Reconcile:
        """Return a proxy for a notebook function (view, key, now), for `labkit.controller.judge`.

        The check fails if it is not defined. It runs in the notebook's process, within the cell
        time limit, and cannot reach the judge or the checks.
        """
        if self._controller is None:
            raise missing(name)
        return self._controller(name)

    def start(self, file: str, *args: str, privileged: bool = False) -> Program:
        """Run `python FILE`, or `python ARGS` beside a copy of that file of the student's.

        It runs in throwaway namespaces, without a network or the student's other files, and is
        their root if `privileged`. Use the result in a `with` block. The check fails if the file
        is missing.
        """
        path = (self._directory / file).absolute()
        return Program(self._lab(), path, args or [path.name], privileged=privileged)

    def not_gradable(self, reason: str) -> NotGradableHere:
        """Return the error that marks a check as not gradable here: `raise
        world.not_gradable(…)`.
        """
        return NotGradableHere(reason)

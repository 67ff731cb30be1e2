"""A trial: a temporary instance of the learner's project, which a check may use and break.

Everything that it creates has a random name and is recorded for `OWNER`, so it neither collides
with the instance that the learner runs, nor can it change that one.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client.ownership.actor import OWNER_VARIABLE
from labkit.notebook.drills.model import Shell
from labkit.notebook.grading.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.notebook.grading.state.world import Container, ExecResult, World

__all__ = ["OWNER", "PORT", "START_S", "Trial", "Unmet", "require", "tail"]

OWNER = "project:check"
PORT = 5000
START_S = 60.0
"""How long the application may take to answer."""
_COMMAND_S = 180.0
_MAX_REFUSALS = 20
_TRAFFIC = """rm -f /tmp/stop /tmp/done
(until [ -e /tmp/stop ]; do
    timeout 10 wget -qO /dev/null {url} && echo answered || echo failed; sleep 0.1
done > /tmp/requests; touch /tmp/done) < /dev/null > /dev/null 2>&1 &"""


class Unmet(Exception):
    """The reason why the project does not meet a requirement."""


def require(condition: object, problem: str) -> None:
    """Raise Unmet with `problem` unless the condition holds."""
    if not condition:
        raise Unmet(problem)


def tail(text: str, count: int = 6) -> str:
    """Return the last lines of a command's output that are not blank, without colours."""
    lines = re.sub(r"\x1b\[[\d;]*m", "", text).splitlines()
    return "\n".join([line for line in lines if line.strip()][-count:])


class Trial:
    """The project's image, run as a single container. Subclasses deploy it in other ways.

    Methods raise Unmet if the project is at fault, and LabkitError if the lab is.
    """

    def __init__(self, directory: Path, scratch: Path, notify: Callable[[str], None]) -> None:
        self.directory = directory
        self.scratch = scratch
        self.notify = notify
        self.paths = LabPaths.from_environment()
        self.world = World(
            BoundedHttpClient(partial(connect_unix, self.paths.docker_socket)),
            BoundedHttpClient(partial(connect_unix, self.paths.lab_socket)),
        )
        self.name = f"check-{secrets.token_hex(4)}"
        self.image = f"{self.name}:1"
        self.url = ""

    def run(self, line: str, stdin: str = "", *, program: str = "") -> str:
        """Run a labkit command, or `program`, in the project's directory. Return its stdout."""
        # The learner's shell may select another engine, cluster or Compose project.
        env = {k: v for k, v in os.environ.items() if not k.startswith(("DOCKER_", "COMPOSE_"))}
        env["DOCKER_HOST"] = f"unix://{self.paths.docker_socket}"
        env["KUBECONFIG"] = str(self.paths.kubeconfig)
        env[OWNER_VARIABLE] = f"{OWNER}/"
        prefix = [program] if program else [sys.executable, "-P", "-m", "labkit.cli"]
        try:
            result = subprocess.run(
                [*prefix, *shlex.split(line)],
                input=stdin,
                cwd=self.directory,
                env=env,
                capture_output=True,
                encoding="utf-8",
                errors="replace",
                timeout=_COMMAND_S,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            command = " ".join(line.split()[:2])
            output = tail(((error.stdout or b"") + (error.stderr or b"")).decode(errors="replace"))
            raise Unmet(f"`{command}` did not end in {_COMMAND_S:.0f} s\n{output}") from None
        if result.returncode:
            raise Unmet(tail(result.stdout + result.stderr) or f"`{line}` failed")
        return result.stdout

    def set_up(self, line: str, stdin: str = "") -> str:
        """Run a command that does not depend on the project, so its failure is the lab's."""
        try:
            return self.run(line, stdin)
        except Unmet as error:
            raise CommandError(f"cannot check the project: {error}", hint="labkit doctor") from None

    def require_file(self, name: str) -> None:
        """Raise Unmet unless the project has this file or directory."""
        if not (self.directory / name).exists():
            stem = Path(name).stem.lower()
            similar = [p.name for p in self.directory.iterdir() if p.stem.lower() == stem]
            rename = f"; rename {similar[0]}" if similar else ""
            raise Unmet(f"there is no {name} in {self.directory}{rename}")

    def build(self, tag: str = "", context: Path | None = None) -> None:
        """Build the Dockerfile. The label makes the image differ from the learner's own."""
        self.require_file("Dockerfile")
        path = shlex.quote(str(context or self.directory))
        self.run(f"docker build --force-rm --label {self.name} -t {tag or self.image} {path}")

    def own_image(self, reference: str) -> str:
        """Return the trial's image in place of any version of `poll`, and others as they are."""
        return self.image if re.fullmatch(r"(.*/)?poll(:[^/]+)?", reference) else reference

    def deploy(self, options: str = "") -> None:
        """Start the application, in place of the trial's previous container."""
        if self.world.find(self.name):
            self.run(f"docker rm -f {self.name}")
        self.run(f"docker run -d --name {self.name} -p 127.0.0.1::{PORT} {options} {self.image}")

    def containers(self, service: str) -> list[Container]:  # noqa: ARG002 - there is only `web`
        """Return the containers of `web` or `redis`."""
        return [self.world.container(self.name)]

    def shells(self, service: str) -> list[Shell]:
        """Return a shell in each running instance of `web` or `redis`."""
        return [partial(self.world.exec, c.id) for c in self.containers(service) if c.running]

    def shell(self, service: str) -> Shell:
        """Return a shell in one running instance."""
        shells = self.shells(service)
        require(shells, f"{service} is not running")
        return shells[0]

    def address(self) -> str:
        """Return the host and port at which a visitor reaches `web`, or "" if there is none."""
        for container in self.containers("web"):
            ports = container.details["NetworkSettings"].get("Ports") or {}
            for binding in ports.get(f"{PORT}/tcp") or ():
                return f"127.0.0.1:{binding['HostPort']}"
        return ""

    def has_ended(self) -> bool:
        """Return whether it is pointless to wait for an answer."""
        return all(container.state == "exited" for container in self.containers("web"))

    def diagnosis(self) -> str:
        """Return the state and the last output of `web`."""
        return "".join(
            f"The container is {container.state}.\n{tail(self.world.logs(container.id), 4)}"
            for container in self.containers("web")[:1]
        )

    def visit(self, script: str) -> ExecResult:
        """Run a shell script where a visitor is: on the lab host's network."""
        visitor = f"{self.name}-visitor"
        if not self.world.find(visitor):
            self.set_up(f"docker run -d --name {visitor} --network host busybox sleep 1h")
        return self.world.exec(visitor, ["sh", "-c", script])

    def request(self, path: str = "/", options: str = "") -> ExecResult:
        """Send `web` one request."""
        if not (address := self.address()):
            return ExecResult(1, "", "")
        self.url = f"http://{address}"
        return self.visit(f"timeout 10 wget -qO- {options} {self.url}{path}")

    def page(self, path: str = "/") -> str:
        """Return a page, waiting for the application to start."""
        responses, refusals = [], []

        def is_settled() -> bool:
            responses.append(self.request(path))
            if " 503 " in responses[-1].stderr and self.shells("redis"):
                refusals.append(responses[-1])  # both run, so more waiting is unlikely to help
            return not responses[-1].exit_code or len(refusals) > _MAX_REFUSALS or self.has_ended()

        wait_until(is_settled, START_S, every_s=0.5)
        if responses[-1].exit_code:
            raise Unmet(f"{responses[-1].stderr}{self.diagnosis()}".strip() or "no answer")
        return responses[-1].stdout

    def votes(self) -> dict[str, int]:
        """Return the totals."""
        try:
            totals = {str(key): int(n) for key, n in json.loads(self.page("/votes")).items()}
        except (ValueError, TypeError, AttributeError):
            totals = {}
        require(totals, '/votes does not answer with totals such as {"tea": 0}')
        return totals

    def vote(self) -> dict[str, int]:
        """Vote, and return the new totals, which must include the vote."""
        before = self.votes()
        choice = next(iter(before))
        response = self.request("/", f"--post-data {shlex.quote(f'choice={choice}')}")
        if response.exit_code:
            raise Unmet(response.stderr + self.diagnosis())
        after = self.votes()
        require(after.get(choice) == before[choice] + 1, f"after a vote, the totals are {after}")
        return after

    @contextmanager
    def traffic(self) -> Iterator[None]:
        """Request the page continually during the block. Raises Unmet if any request failed."""
        self.page()
        self.visit(_TRAFFIC.format(url=self.url))
        try:
            yield
        finally:
            script = "touch /tmp/stop; until [ -e /tmp/done ]; do sleep 0.1; done"
            results = self.visit(f"{script}; cat /tmp/requests").stdout.split()
        require(set(results) == {"answered"}, f"{results.count('failed')} of {len(results)} failed")

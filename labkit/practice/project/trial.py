"""A trial: the learner's project, run unchanged in a disposable lab. It is a milestone's world."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import cached_property, partial
from pathlib import Path
from urllib.parse import urlencode

from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import strip_ansi
from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client import LabClient
from labkit.client.targets.running_load import RunningLoad
from labkit.grading.sandbox.plan import LAB_HOME
from labkit.grading.sandbox.temporary_lab import lab_environment
from labkit.lessons.checks.availability import REQUESTS, expect_available
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.error_excerpt import error_excerpt
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.engine_view import Container, ExecResult
from labkit.lessons.checks.state.errors import CannotJudge, Missing
from labkit.lessons.checks.state.images import image_ids
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.instances import Shell
from labkit.practice.project.builds import base_images, download_failure
from labkit.practice.project.second_lab import SecondLab
from labkit.records.grader_mode import is_grading

PORT = 5000
START_S = 60.0
"""How long the application may take to answer."""
TIMED_OUT = 124
"""The status of a command that was ended, as with timeout(1)."""
_COMMAND_S = 240.0
_MAX_REFUSALS = 30
_PAUSE_S, _REQUEST_S, _LOAD_S = 0.05, 10.0, 600.0
_TRAFFIC = """rm -f /tmp/stop /tmp/done
(sent=0; until [ -e /tmp/stop ] && [ $sent -ge {minimum} ]; do
    sent=$((sent + 1)); second=$(date +%s)
    if timeout 10 wget -qO /dev/null {url}; then echo $second answered
    else echo $second failed; sent={minimum}; fi; sleep 0.05
done > /tmp/requests; touch /tmp/done) < /dev/null > /dev/null 2>&1 &"""


class Unmet(Missing):
    """The reason why a trial cannot continue, if the project is at fault."""

    def __init__(
        self, problem: str = "", expected: str = "a project that runs", output: str = ""
    ) -> None:
        super().__init__(expected, found=problem)
        self.output = output

    def __str__(self) -> str:
        return self.output or self.found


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
    return is_grading() and os.environ.get("LABKIT_HOME") == LAB_HOME


class Trial:
    """The project's image, run as a single container. Subclasses deploy it in other ways.

    Methods raise Unmet if the project is at fault, and another LabkitError if the lab is. Outside
    the grader's sandbox, a trial starts a second lab when it first needs one.
    """

    unreachable_hint = f"The application must listen on 0.0.0.0, port {PORT}."

    def __init__(self, directory: Path, scratch: Path, notify: Callable[[str], None]) -> None:
        self.directory = directory
        self.scratch = scratch
        self.notify = notify
        self._second_lab: SecondLab | None = None
        self.name = "poll"
        self.image = "poll:1"
        self.url = ""

    @cached_property
    def paths(self) -> LabPaths:
        """The lab in which the project runs, which is never the learner's."""
        if is_lab_disposable():
            return LabPaths.from_environment()
        self._second_lab = SecondLab()
        return self._second_lab.paths

    @cached_property
    def world(self) -> World:
        return World(
            BoundedHttpClient(partial(connect_unix, self.paths.docker_socket)),
            BoundedHttpClient(partial(connect_unix, self.paths.lab_socket)),
        )

    def close(self) -> None:
        """Delete the lab that this trial started, if any."""
        if self._second_lab:
            self._second_lab.close()

    # -- commands --------------------------------------------------------------------------------

    def attempt(
        self, line: str, stdin: str = "", *, program: str = "", timeout_s: float = _COMMAND_S
    ) -> ExecResult:
        """Run a labkit command, or `program`, in the project's directory."""
        return self._execute(self.paths, line, stdin, program, timeout_s)

    def run(self, line: str, stdin: str = "", *, program: str = "") -> str:
        """Run a command that must succeed, and return its stdout."""
        return _stdout(self.attempt(line, stdin, program=program))

    def render(self, line: str, *, program: str = "") -> str:
        """Run a command that only prints what the project's files describe."""
        return _stdout(self._execute(LabPaths.from_environment(), line, "", program, _COMMAND_S))

    def set_up(self, line: str, stdin: str = "") -> str:
        """Run a command that does not depend on the project, so its failure is the lab's."""
        with recording():
            result = self.attempt(line, stdin)
        if result.exit_code:
            raise CannotJudge(f"`{line}` failed: {tail(result.output, 2)}", hint="labkit doctor")
        return result.stdout

    def environment(self, lab: LabPaths) -> dict[str, str]:
        """Return the environment of the commands."""
        return lab_environment(lab)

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

    # -- files and images ------------------------------------------------------------------------

    def require_file(self, name: str) -> None:
        """Raise Unmet unless the project has this file or directory."""
        if not (self.directory / name).exists():
            stem = Path(name).stem.lower()
            similar = [p.name for p in self.directory.iterdir() if p.stem.lower() == stem]
            advice = "create it, and save it"
            if similar:
                advice = f"rename {similar[0]}"
            elif name == "Dockerfile":
                advice = "`touch Dockerfile` creates it"
            raise Unmet(f"there is no {name}; {advice}", f"{name} in the project's folder")

    def load(self) -> None:
        """Read the files that describe the deployment. A single container has none."""

    def images(self) -> set[str]:
        """Return the images that the loaded files need."""
        return set()

    def own_image(self, reference: str) -> str:
        """Return the trial's image in place of any version of `poll`, and others as they are."""
        return self.image if re.fullmatch(r"(.*/)?poll(:[\w.-]+)?", reference) else reference

    def provide_images(self, references: Iterable[str]) -> None:
        """Tag the build as each version of `poll`, and raise CannotJudge if another is missing."""
        for reference in sorted(references):
            if image_ids(self.world, [reference]):
                continue
            if self.own_image(reference) == self.image:
                self.run(f"docker tag {self.image} {shlex.quote(reference)}")
            elif self._second_lab:
                self._second_lab.fetch(reference)
            else:
                raise CannotJudge(
                    f"the image {reference} is not available",
                    hint="is its name right? For grading, add it to `images` in exercise.toml",
                )

    def build(self, tag: str = "", context: Path | None = None) -> str:
        """Build the Dockerfile, and return the build's output."""
        self.require_file("Dockerfile")
        self.provide_images(base_images(self.directory / "Dockerfile"))
        path = shlex.quote(str(context or "."))
        return self.run_build(f"docker build -t {tag or self.image} {path}")

    def run_build(self, line: str) -> str:
        """Run a command that builds. Raises CannotJudge if it fails for want of a download."""
        result = self.attempt(line)
        if result.exit_code:
            reason = download_failure(result.output, is_stopped=result.exit_code == TIMED_OUT)
            if reason:
                raise CannotJudge(
                    f"the build could not download what it needs: {reason}",
                    hint="is its name right? Only pip, npm and apt can download, and in grading "
                    'only with "packages" among the `needs` in exercise.toml',
                )
        _stdout(result)
        return result.output

    # -- the running application -----------------------------------------------------------------

    def deploy(self, options: str = "") -> None:
        """Start the application, in place of the trial's previous container."""
        if self.world.find(self.name):
            self.run(f"docker rm -f {self.name}")
        line = f"docker run -d --name {self.name} -p 8000:{PORT} {options}"
        self.run(f"{line.strip()} {self.image}")

    @property
    def node(self) -> World:
        """The engine that runs the application's containers."""
        return self.world

    def containers(self, service: str) -> list[Container]:
        """Return the containers of `web` or `redis`."""
        return [self.world.container(self.name)] if service == "web" else []

    def running(self, service: str) -> list[Container]:
        """Return the running containers of a service, of which there must be one."""
        containers = [c for c in self.containers(service) if c.state == "running"]
        require(containers, "it is not running", f"a running container of {service}")
        return containers

    def shells(self, service: str) -> list[Shell]:
        """Return a shell in each running instance of `web` or `redis`."""
        return [partial(self.world.exec, c.id) for c in self.containers(service) if c.running]

    def shell(self, service: str) -> Shell:
        """Return a shell in one running instance."""
        shells = self.shells(service)
        require(shells, "it is not running", f"a running container of {service}")
        return shells[0]

    def address(self) -> str:
        """Return the host and port at which a visitor reaches `web`, or "" if there is none."""
        for container in self.containers("web"):
            settings = container.details["NetworkSettings"]
            # The port must be published, but a kernel without nftables cannot forward it.
            if (settings.get("Ports") or {}).get(f"{PORT}/tcp"):
                for network in settings["Networks"].values():
                    return f"{network['IPAddress']}:{PORT}"
        return ""

    def has_ended(self) -> bool:
        """Return whether it is pointless to wait for an answer."""
        return all(container.state == "exited" for container in self.containers("web"))

    def is_up(self) -> bool:
        """Return whether `web` runs, so that only the way to it can be wrong."""
        return any(c.state == "running" and not c.restart_count for c in self.containers("web"))

    def diagnosis(self) -> str:
        """Return the state and the last output of `web`."""
        containers = self.containers("web")
        if not containers:
            return ""
        web = containers[0]
        return f"The container is {web.state}.\n{tail(self.node.logs(web.id), 12)}"

    def on_host(self, script: str) -> ExecResult:
        """Run a shell script with the network and the processes of the disposable lab's host."""
        if not self.world.find("check-tools"):
            options = "--network host --pid host --cap-add SYS_PTRACE"
            self.set_up(f"docker run -d --name check-tools {options} busybox sleep 1h")
        with recording():
            return self.world.exec("check-tools", ["sh", "-c", script])

    def visit(self, script: str) -> ExecResult:
        """Run a shell script where a visitor is."""
        return self.on_host(script)

    def fetch(self, url: str, options: str = "") -> ExecResult:
        """Send one request as a visitor, and record it as evidence."""
        line = f"wget -qO- {options}".strip() + f" {url}"
        response = self.visit(f"timeout 10 {line}")
        record_command(line, response.exit_code, tail(response.output, 3))
        return response

    def request(self, path: str = "/", options: str = "") -> ExecResult:
        """Send `web` one request."""
        if not (address := self.address()):
            return ExecResult(1, "", "")
        self.url = f"http://{address}"
        return self.fetch(self.url + path, options)

    def response(self, path: str = "/") -> ExecResult:
        """Request a page until the application has started, and return the last response."""
        responses, refusals = [], []

        def has_answered() -> Verdict:
            response = self.request(path)
            responses.append(response)
            is_store_up = self.shells("redis") or type(self) is Trial
            if "server returned error" in response.stderr and is_store_up:
                refusals.append(response)  # everything runs, so more waiting is unlikely to help
            is_final = len(refusals) > _MAX_REFUSALS or self.has_ended()
            return expect(not response.exit_code, expected="", found="", final=is_final)

        eventually(has_answered, START_S)
        return responses[-1]

    def page(self, path: str = "/") -> str:
        """Return a page, waiting for the application to start."""
        response = self.response(path)
        if response.exit_code:
            raise Unmet(f"{response.stderr}{self.diagnosis()}", f"status 200 for GET {path}")
        return response.stdout

    def votes(self) -> dict[str, int]:
        """Return the totals."""
        page = self.page("/votes")
        try:
            return {str(choice): int(total) for choice, total in json.loads(page).items()}
        except (ValueError, TypeError, AttributeError, OverflowError):
            raise Unmet(page[:200], 'totals such as {"tea": 0} for GET /votes') from None

    def vote(self) -> dict[str, int]:
        """Vote, and return the new totals, which must include the vote."""
        before = self.votes()
        choice = next(iter(before), "tea")
        # After a redirect, BusyBox's wget posts again. So only the totals tell, and may grow more.
        self.request("/", f"--post-data {shlex.quote(urlencode({'choice': choice}))}")
        after = self.votes()
        if after.get(choice, 0) <= before.get(choice, 0):
            raise Unmet(f"the totals are {after}. {self.diagnosis()}", f"a new vote for {choice}")
        return after

    @contextmanager
    def measure(self, service: str, namespace: str = "default") -> Iterator[JsonDict]:
        """Run `labkit load` on a service during the block, and until enough requests were sent.

        The dictionary then has its result. About one request is in flight at a time, so that a
        server with one thread does not fail for the load itself.
        """
        with recording():
            self.page()
            started = time.monotonic()
            self.request()
        rate = 1 / (time.monotonic() - started + _PAUSE_S)
        body = {"service": service, "namespace": namespace, "rate": rate, "timeout": _REQUEST_S}
        result: JsonDict = {}
        with closing(LabClient(f"unix://{self.paths.lab_socket}", timeout_s=None)) as lab:
            identifier = lab.json("POST", "/v1/loads", {**body, "seconds": _LOAD_S})["id"]
            load = RunningLoad(lab, identifier, self.notify)

            def has_enough() -> bool:
                so_far = lab.json("GET", load.path)
                is_decided = so_far["failed"] or so_far["answered"] >= REQUESTS
                return bool(is_decided or not so_far["running"])

            try:
                load.wait_for_requests()
                yield result
                wait_until(has_enough, _LOAD_S, every_s=0.2)
            finally:
                result.update(lab.json("POST", f"{load.path}/stop"))

    @contextmanager
    def record_requests(self, url: str) -> Iterator[list[tuple[int, str]]]:
        """Request `url` during the block, and until enough were sent or one has failed.

        Unlike `measure`, it can address one Pod, also after that has left its Service.
        The list then has the Unix time at which each was sent, and `answered` or `failed`.
        """
        requests: list[tuple[int, str]] = []
        self.visit(_TRAFFIC.format(url=url, minimum=REQUESTS))
        try:
            yield requests
        finally:
            # The dots keep the connection from timing out while a slow page gets its requests.
            script = "touch /tmp/stop; until [ -e /tmp/done ]; do echo . >&2; sleep 0.1; done"
            for line in self.visit(f"{script}; cat /tmp/requests").stdout.splitlines():
                second, result = line.split()
                requests.append((int(second), result))

    def expect_available(self, arguments: str, hint: str) -> Verdict:
        """Return whether many requests in a row succeed, once all replicas could start."""

        def shell(argv: Sequence[str]) -> ExecResult:
            return self.visit(shlex.join(argv))

        return eventually(lambda: expect_available(shell, arguments, hint=hint), START_S / 2)


def _stdout(result: ExecResult) -> str:
    problem = "it did not end" if result.exit_code == TIMED_OUT else "it failed"
    if result.exit_code:
        error = "" if result.exit_code == TIMED_OUT else error_excerpt(result.output)
        unmet = Unmet(error or problem, "the last command below succeeds", tail(result.output))
        unmet.is_error = bool(error)
        raise unmet
    return result.stdout

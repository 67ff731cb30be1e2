"""A trial: the learner's project, run unchanged in a disposable lab. It is a milestone's world."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import LabkitError
from labkit.client.selection import Selection
from labkit.lessons.checks.availability import expect_available
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.engine_view import Container, ExecResult
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.checks.state.images import image_ids
from labkit.lessons.checks.state.world import World
from labkit.load.application import FILE, Application, Build
from labkit.load.exchange import Target
from labkit.load.results import LoadSummary
from labkit.practice.drills.instances import Shell
from labkit.practice.project.builds import base_images, build_steps, download_failure
from labkit.practice.project.members import Member, member_of_container
from labkit.practice.project.requirement import words
from labkit.practice.project.runner import TIMED_OUT, Runner, Unmet, require, stdout_of, tail

START_S = 60.0
"""How long the application may take to answer."""
REQUEST_S = 10.0
_MAX_REFUSALS = 30
_MAX_FINDINGS = 4
DOCKERFILE = "{dockerfile}"
"""The `service` of a setting whose keys are instructions of a Dockerfile."""


class Setting(NamedTuple):
    """A part of a service's definition, by the keys that may hold it, the most exact first."""

    service: str
    keys: tuple[str, ...]


class Trial(Runner):
    """The project's image, run as a single container. Subclasses deploy it in other ways.

    Methods raise Unmet if the project is at fault, and another LabkitError if the lab is. Outside
    the sandbox, only those that read files may be called.
    """

    def __init__(self, directory: Path, application: Application) -> None:
        super().__init__(directory)
        self.app = application
        self.words = words(application)
        self.name = application.image
        self.image = f"{application.image}:1"
        self.entry = application.service
        """The service that gets a visitor's requests in this kind of trial."""
        self.url = ""
        self.blamed: list[Setting] = []
        """The settings that requirements have found at fault, so that a report can show them."""
        self.loads: list[LoadSummary] = []
        """The results of the runs of `load` so far."""
        self.lost_writes = 0
        """How many confirmed writes were missing after them, if `load` could not tell."""

    def blame(self, services: Iterable[str], *keys: str) -> None:
        """Record that a setting of these services must change."""
        self.blamed += [Setting(service, keys) for service in services]

    def say(self, text: str) -> str:
        """Return a hint with the application's names in place of `{service}` and the like."""
        return text.format_map(self.words | {"entry": self.entry})

    @property
    def unreachable_hint(self) -> str:
        """What to try if everything runs, but no request arrives."""
        return f"The application must listen on 0.0.0.0, port {self.app.port}, as {FILE} says."

    # -- files and images ------------------------------------------------------------------------

    def load(self) -> None:
        """Read the files that describe the deployment. A single container has none."""

    def images(self) -> set[str]:
        """Return the images that the loaded files need."""
        return set()

    def build_images(self) -> set[str]:
        """Return the images from which the project's own are built."""
        return {
            name
            for build in self.app.builds.values()
            for name in base_images(self.directory / build.dockerfile, build.args, build.target)
        }

    def built_as(self, reference: str) -> str:
        """Return the trial's build for any version of the project's images, and "" for others."""
        match = re.fullmatch(r"(?:.*/)?([^/:@]+)(:[\w.-]+)?", reference)
        return f"{match[1]}:1" if match and match[1] in self.app.builds else ""

    def provide_images(self, references: Iterable[str]) -> None:
        """Tag a build as each of its versions, and raise CannotJudge if another is missing."""
        for reference in sorted(references):
            if image_ids(self.world, [reference]):
                continue
            if not (built := self.built_as(reference)):
                raise CannotJudge(
                    f"the image {reference} is not available",
                    hint="is its name right? For grading, add it to `images` in exercise.toml",
                )
            self.run(f"docker tag {built} {shlex.quote(reference)}")

    def start_ahead(self) -> None:
        """Begin whatever the deployment will need, so that it overlaps with the build."""

    def build_all(self) -> None:
        """Build each of the project's images."""
        for name, build in self.app.builds.items():
            self.build(build, f"{name}:1")

    def build(self, build: Build, tag: str, root: Path = Path()) -> str:
        """Build an image from the project, or from its copy at `root`. Return the output."""
        self.provide_images(
            base_images(self.directory / build.dockerfile, build.args, build.target)
        )
        options = ["-t", tag]
        if Path(build.dockerfile) != Path(build.context, "Dockerfile"):
            options += ["-f", str(root / build.dockerfile)]
        if build.target:
            options += ["--target", build.target]
        for name, value in build.args.items():
            options += ["--build-arg", f"{name}={value}"]
        return self.run_build(shlex.join(["docker", "build", *options, str(root / build.context)]))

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
            steps = build_steps(result.output)[-1:]
            self.blame([DOCKERFILE], *(step.instruction for step in steps))
        stdout_of(result)
        return result.output

    # -- the running application -----------------------------------------------------------------

    def deploy(self) -> None:
        """Start the application."""
        self.start_container()

    def remove(self) -> None:
        """Remove the application's containers, so that another trial can have its ports."""
        if self.world.find(self.name):
            self.run(f"docker rm -f {self.name}")

    def start_container(self, options: str = "") -> None:
        """Start the image, in place of the trial's previous container."""
        self.remove()
        line = f"docker run -d --name {self.name} -p 8000:{self.app.port} {options}"
        self.run(f"{line.strip()} {self.image}")

    @property
    def node(self) -> World:
        """The engine that runs the application's containers."""
        return self.world

    def containers(self, service: str) -> list[Container]:
        """Return the containers of a service."""
        return [self.world.container(self.name)] if service == self.app.service else []

    def members(self) -> list[Member]:
        """Return the state of everything that the application consists of."""
        return list(map(member_of_container, self.containers(self.app.service)))

    def running(self, service: str) -> list[Container]:
        """Return the running containers of a service, of which there must be one."""
        containers = [c for c in self.containers(service) if c.state == "running"]
        require(containers, "it is not running", f"a running container of {service}")
        return containers

    def shells(self, service: str) -> list[Shell]:
        """Return a shell in each running instance of a service."""
        return [partial(self.world.exec, c.id) for c in self.containers(service) if c.running]

    def shell(self, service: str) -> Shell:
        """Return a shell in one running instance."""
        shells = self.shells(service)
        require(shells, "it is not running", f"a running container of {service}")
        return shells[0]

    @property
    def entry_port(self) -> int:
        """The port on which the entry's containers listen."""
        return self.app.port

    def address(self) -> str:
        """Return the host and port at which a visitor reaches the entry, or "" if there is none."""
        # The address of a published port would not do: a kernel without nftables cannot forward it.
        for container in self.containers(self.entry):
            for network in container.details["NetworkSettings"]["Networks"].values():
                if network["IPAddress"]:
                    return f"{network['IPAddress']}:{self.entry_port}"
        return ""

    def target(self) -> Target:
        """Return where this process itself reaches the entry."""
        for container in self.running(self.entry):
            ports = container.details["NetworkSettings"].get("Ports") or {}
            for binding in ports.get(f"{self.entry_port}/tcp") or ():
                return Target("127.0.0.1", int(binding["HostPort"]), timeout_s=REQUEST_S)
        raise Unmet("it does not", f"{self.entry} publishes its port {self.entry_port}")

    def has_ended(self) -> bool:
        """Return whether it is pointless to wait for an answer."""
        return any(
            all(container.state == "exited" for container in self.containers(service))
            for service in {self.entry, self.app.service}
        )

    def is_up(self) -> bool:
        """Return whether the entry runs, so that only the way to it can be wrong."""
        containers = self.containers(self.entry)
        return any(c.state == "running" and not c.restart_count for c in containers)

    def diagnosis(self) -> str:
        """Return the state and the last output of the application's service."""
        containers = self.containers(self.app.service)
        if not containers:
            return ""
        first = containers[0]
        return f"The container is {first.state}.\n{tail(self.node.logs(first.id), 12)}"

    @property
    def namespaces(self) -> list[str]:
        """The application's namespaces in a cluster, or only "" outside one."""
        return [""]

    def explanation(self) -> str:
        """Return the faults that `explain` finds in the disposable lab."""
        from labkit.commands.explain.survey import explain_lab  # only a failure needs it

        try:
            selection = Selection.isolated(self.paths)
            reports = (explain_lab(name, selection=selection) for name in self.namespaces)
            findings = [item for report in reports for item in report.findings if item.is_fault]
        except LabkitError as error:
            return f"`explain` could not tell why: {error.message}"
        lines = (
            line for item in findings[:_MAX_FINDINGS] for line in (item.text, *item.evidence.output)
        )
        return "\n".join(lines)

    # -- requests --------------------------------------------------------------------------------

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
        line = f"wget -qO- {options}".strip() + f" {shlex.quote(url)}"
        response = self.visit(f"timeout {REQUEST_S:.0f} {line}")
        record_command(line, response.exit_code, tail(response.output, 3))
        return response

    @property
    def host(self) -> str:
        """The host name of the requests, on which a server may insist."""
        scenario = self.app.scenario
        return (scenario and scenario.write.request.header("host")) or "localhost"

    def request(self, path: str = "", options: str = "") -> ExecResult:
        """Send the entry one request."""
        if not (address := self.address()):
            return ExecResult(1, "", "")
        self.url = f"http://{address}"
        options = f"--header {shlex.quote(f'Host:{self.host}')} {options}"
        return self.fetch(self.url + (path or self.app.health or "/"), options)

    @property
    def accepts_refusal(self) -> bool:
        """Whether the health path may get a 4xx: there is none, or a proxy keeps it to itself."""
        return not self.app.health or self.entry != self.app.service

    def expected_answer(self, path: str = "") -> str:
        """Return what a request for the health path, or for another one, must get."""
        path = path or self.app.health
        return f"status 200 for GET {path}" if path else "a status below 500 for GET /"

    def is_answer(self, response: ExecResult) -> bool:
        """Return whether a response shows that the application serves."""
        status = re.search(r"server returned error: \S+ (\d)\d\d", response.stderr)
        if self.accepts_refusal and status and status[1] == "4":
            return True
        return not response.exit_code or bool(self.lacks_store and status and status[1] == "5")

    @property
    def lacks_store(self) -> bool:
        """Whether the application needs a store that this kind of trial does not run."""
        return bool(self.app.stores) and not (self.app.standalone or self.has_store())

    def has_store(self) -> bool:
        """Return whether this kind of trial runs the application's stores."""
        return False

    def response(self, path: str = "") -> ExecResult:
        """Request a page until the application has started, and return the last response."""
        responses, refusals = [], []

        def has_answered() -> Verdict:
            response = self.request(path)
            responses.append(response)
            # A status of 500 or above may last until a database has created its files.
            if " 404 " in response.stderr:
                refusals.append(response)
            is_answer = self.is_answer(response)
            is_final = not is_answer and (len(refusals) > _MAX_REFUSALS or self.has_ended())
            return expect(is_answer, expected="", found="", final=is_final)

        eventually(has_answered, START_S)
        return responses[-1]

    def page(self, path: str = "") -> str:
        """Return a page, waiting for the application to start."""
        response = self.response(path)
        if not self.is_answer(response):
            problem = f"{response.stderr}{self.diagnosis()}"
            raise Unmet(problem, self.expected_answer(path))
        return response.stdout

    def expect_available(self, arguments: str, hint: str) -> Verdict:
        """Return whether many requests in a row succeed, once all replicas could start."""

        def shell(argv: Sequence[str]) -> ExecResult:
            return self.visit(shlex.join(argv))

        return eventually(lambda: expect_available(shell, arguments, hint=hint), START_S / 2)

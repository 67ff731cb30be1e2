"""The proof that automatic advice says nothing about a fault that `explain` does not."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import closing
from unittest import mock

from labkit.base.errors import NotFound
from labkit.base.lab.paths import LabPaths
from labkit.client import Client
from labkit.client.diagnosis.findings import Finding, concealed
from labkit.client.selection import Selection
from labkit.commands import docker_cli, kubectl
from labkit.commands.advice.docker import advise_on_docker, remark_on_docker
from labkit.commands.explain.survey import explain_name
from labkit.commands.kubectl.suggestions import advise_on_kubectl
from labkit.commands.surface import BufferSurface
from labkit.practice.drills.runner import Runner
from labkit.records.help_policy import HelpPolicy

KINDS = "pods,services,endpoints,deployments,replicasets,statefulsets,daemonsets,jobs,pvc,ingresses"
POINTERS = re.compile(
    r"the events at the end give the reason|the program's output before it exited"
    r"|see Last State and Limits|the Service has no endpoints|if a pod is missing entirely"
    r"|the Pod has not started yet|exec needs a running container"
)
"""The advice that only leads from what a command has printed to the next command."""
PATIENCE_S = 20
"""A container that crashes again and again may be in another state by the time of the question."""


class Learner:
    """Types the usual commands on every object, and keeps the advice."""

    def __init__(self, runner: Runner, selection: Selection, engine: Client) -> None:
        self.runner, self.selection, self.engine = runner, selection, engine
        self.advice: list[str] = []

    def docker(self, line: str) -> str:
        argv, surface = line.split(), BufferSurface()
        code = docker_cli.main(argv, client=self.engine, surface=surface, cwd=self.runner.directory)
        output = surface.stdout + surface.stderr
        if code:
            advice = advise_on_docker(line, tuple(argv), output, lambda: self.engine, code=code)
        else:
            advice = remark_on_docker(argv, output, self.engine)
        self.advice += filter(None, [*surface.hints, advice])
        return surface.stdout

    def kubectl(self, line: str) -> None:
        code, surface = self.query(line.split())
        advice = advise_on_kubectl(
            line,
            tuple(line.split()),
            surface.stdout + surface.stderr,
            lambda argv: self.query(argv)[1].stdout,
            self.selection,
            has_failed=bool(code),
        )
        self.advice += filter(None, [*surface.hints, advice])

    def query(self, argv: list[str]) -> tuple[int, BufferSurface]:
        surface, cwd = BufferSurface(), self.runner.directory
        return kubectl.main(argv, surface=surface, cwd=cwd, selection=self.selection), surface

    def look_at_the_engine(self) -> None:
        self.docker("ps")
        self.docker("ps -a")
        names = self.docker("ps -a --format {{.Names}}").split()
        for name in names:
            self.docker(f"logs {name}")
            self.docker(f"inspect {name}")
        if list(self.runner.directory.glob("compose.y*ml")):
            self.docker("compose ps -a")
        if self.docker("info -f {{.Swarm.ControlAvailable}}").strip() == "true":
            self.docker("service ls")
            for name in self.docker("service ls --format {{.Name}}").split():
                self.docker(f"service ps {name}")
                self.docker(f"service inspect {name}")

    def look_at_the_cluster(self) -> None:
        columns = "custom-columns=K:.kind,NS:.metadata.namespace,N:.metadata.name"
        _, listing = self.query(["get", KINDS, "-A", "--no-headers", "-o", columns])
        assert listing.stdout, listing.stderr
        self.kubectl("get nodes")
        self.kubectl("describe nodes")
        for kind, namespace, name in map(str.split, listing.stdout.splitlines()):
            self.kubectl(f"-n {namespace} get {kind} {name}")
            self.kubectl(f"-n {namespace} describe {kind} {name}")
            if kind == "Pod":
                self.kubectl(f"-n {namespace} logs {name}")


def advice_and_findings(runner: Runner, selection: Selection) -> tuple[list[str], list[Finding]]:
    """Return what the usual commands advise, and every finding that they have got for that."""
    findings = []

    def record(finding: Finding, secrets: set[str]) -> Finding:
        findings.append(concealed(finding, secrets))
        return findings[-1]

    with (
        closing(Client.selected(selection)) as engine,
        mock.patch("labkit.commands.explain.named.concealed", record),
    ):
        learner = Learner(runner, selection, engine)
        if runner.drill.scene.platform == "kubernetes":
            learner.look_at_the_cluster()
        else:
            learner.look_at_the_engine()
    return learner.advice, findings


def disagreements(runner: Runner, selection: Selection) -> Iterator[str]:
    advice, findings = advice_and_findings(runner, selection)
    print(*advice, sep="\n")
    for text in advice:
        is_finding = any(words(finding.text) in words(text) for finding in findings)
        if not (is_finding or POINTERS.search(text)):
            yield f"no finding is behind this advice: {text}"
    for subject in {finding.subject for finding in findings}:
        try:
            report = explain_name(
                f"{subject.kind.lower()}/{subject.name}", subject.namespace, selection
            )
        except NotFound as error:
            yield error.message
            continue
        explained = {finding.kind for finding in report.findings if finding.subject == subject}
        for finding in findings:
            if finding.subject == subject and finding.kind not in explained:
                yield f"{finding.kind} of {subject} is not among {explained}: {finding.text}"


def words(text: str) -> str:
    """Return a sentence without what advice adds to its commands."""
    return re.sub(r"`%?(docker )?(kubectl -n \S+|kubectl)?", "`", text)


def assert_advice_agrees(runner: Runner) -> None:
    """Assert that advice on a built fault, if it were allowed, has only `explain`'s findings."""
    selection = Selection.isolated(LabPaths.from_environment())
    deadline = time.monotonic() + PATIENCE_S
    with mock.patch.object(HelpPolicy, "allows", return_value=True):
        while problems := list(disagreements(runner, selection)):
            assert time.monotonic() < deadline, "\n".join(problems)
            time.sleep(1)

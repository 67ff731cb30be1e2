"""The proof that automatic advice says nothing about a fault that `explain` does not."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from unittest import mock

from labkit.base.errors import NotFound
from labkit.client import Client
from labkit.client.diagnosis.findings import Finding, Subject, concealed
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
PATIENCE_S = 30
"""A container that crashes again and again may be in another state by the time of the question."""


def assert_advice_agrees(runner: Runner) -> None:
    """Assert that advice on a built fault, if it were allowed, has only `explain`'s findings."""
    selection = Selection.isolated(runner.paths)
    with (
        closing(Client.selected(selection)) as engine,
        mock.patch.object(HelpPolicy, "allows", return_value=True),
    ):
        learner = Learner(runner.directory, engine)
        is_kubernetes = runner.drill.scene.platform == "kubernetes"
        advise = learner.kubectl_advice if is_kubernetes else learner.docker_advice
        for line in learner.kubectl_lines() if is_kubernetes else learner.docker_lines():
            deadline = time.monotonic() + PATIENCE_S
            while problems := list(disagreements(partial(advise, line), selection)):
                print(line, *problems, sep="\n  ")
                assert time.monotonic() < deadline, "\n".join([line, *problems])
                time.sleep(0.5)


class Learner:
    """Types the usual commands on every object of a lab."""

    def __init__(self, directory: Path, engine: Client) -> None:
        self.directory, self.engine, self.selection = directory, engine, engine.selection

    def docker(self, line: str) -> tuple[int, BufferSurface]:
        surface = BufferSurface()
        code = docker_cli.main(
            line.split(), client=self.engine, surface=surface, cwd=self.directory
        )
        return code, surface

    def kubectl(self, argv: Sequence[str]) -> tuple[int, BufferSurface]:
        surface = BufferSurface()
        code = kubectl.main(argv, surface=surface, cwd=self.directory, selection=self.selection)
        return code, surface

    def docker_lines(self) -> Iterator[str]:
        yield from ("ps", "ps -a")
        for name in self.docker("ps -a --format {{.Names}}")[1].stdout.split():
            yield from (f"logs {name}", f"inspect {name}")
        if list(self.directory.glob("compose.y*ml")):
            yield "compose ps -a"
        for name in self.docker("service ls --format {{.Name}}")[1].stdout.split():
            yield from ("service ls", f"service ps {name}", f"service inspect {name}")

    def kubectl_lines(self) -> Iterator[str]:
        yield from ("get nodes", "describe nodes")
        columns = "custom-columns=K:.kind,NS:.metadata.namespace,N:.metadata.name"
        _, listing = self.kubectl(["get", KINDS, "-A", "--no-headers", "-o", columns])
        for kind, namespace, name in map(str.split, listing.stdout.splitlines()):
            yield from (f"-n {namespace} {verb} {kind} {name}" for verb in ("get", "describe"))
            if kind == "Pod":
                yield f"-n {namespace} logs {name}"

    def docker_advice(self, line: str) -> list[str]:
        code, surface = self.docker(line)
        argv, output = tuple(line.split()), surface.stdout + surface.stderr
        if "No such" in surface.stderr:  # Swarm has removed an old task's container meanwhile
            return []
        if code:
            advice = advise_on_docker(line, argv, output, lambda: self.engine, code=code)
        else:
            advice = remark_on_docker(argv, output, self.engine)
        return list(filter(None, [*surface.hints, advice]))

    def kubectl_advice(self, line: str) -> list[str]:
        code, surface = self.kubectl(line.split())
        if "(NotFound)" in surface.stderr:  # a controller has replaced the object meanwhile
            return []
        advice = advise_on_kubectl(
            line,
            tuple(line.split()),
            surface.stdout + surface.stderr,
            lambda argv: self.kubectl(argv)[1].stdout,
            self.selection,
            has_failed=bool(code),
        )
        return list(filter(None, [*surface.hints, advice]))


def disagreements(advise: Callable[[], list[str]], selection: Selection) -> Iterator[str]:
    """Yield the advice that no finding is behind, and its findings that `explain` lacks."""
    findings: list[Finding] = []

    def record(finding: Finding, secrets: set[str]) -> Finding:
        findings.append(concealed(finding, secrets))
        return findings[-1]

    with mock.patch("labkit.commands.explain.named.concealed", record):
        advice = advise()
    for text in advice:
        is_finding = any(words(finding.text) in words(text) for finding in findings)
        if not (is_finding or POINTERS.search(text)):
            yield f"no finding is behind this advice: {text}"
    for subject in {finding.subject for finding in findings}:
        explained = explained_kinds(subject, selection)
        for finding in findings:
            if finding.subject == subject and finding.kind not in explained:
                yield f"{finding.kind} of {subject} is not among {explained}: {finding.text}"


def explained_kinds(subject: Subject, selection: Selection) -> set[str]:
    """Return what `explain` finds on an object. It examines a task as a part of its service."""
    for name in (f"{subject.kind.lower()}/{subject.name}", f"service/{service_of(subject)}"):
        with suppress(NotFound):
            report = explain_name(name, subject.namespace, selection)
            return {str(item.kind) for item in report.findings if is_alike(item.subject, subject)}
    return set()


def service_of(subject: Subject) -> str:
    return subject.name.rpartition(".")[0] if subject.kind == "container" else ""


def is_alike(first: Subject, second: Subject) -> bool:
    """Return whether two subjects are the same, or replicas, of which `explain` shows only one."""
    return first == second or service_of(first) == service_of(second) != ""


def words(text: str) -> str:
    """Return a sentence without what advice adds to its commands."""
    return re.sub(r"`%?(docker )?(kubectl -n \S+|kubectl)?", "`", text)

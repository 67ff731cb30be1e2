"""Verdicts that many requirements share."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from labkit.judging.checks import Verdict, expect
from labkit.judging.state.world import ExecResult, World

__all__ = [
    "dig",
    "expect_command",
    "expect_equal",
    "expect_image",
    "expect_in",
    "expect_object",
    "expect_output",
    "expect_pod_running",
    "expect_running",
    "expect_service",
    "expect_tasks",
    "expect_template",
]

_LOG_LINES = 10
_SLEEP = re.compile(r"\bsleep (\d+)([smhd]?)$")
_SECONDS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}


def dig(document: Any, *path: str | int, default: Any = None) -> Any:
    """Return `document[path[0]][path[1]]…`, or `default` if the learner left any of it out."""
    for key in path:
        try:
            document = document[key]
        except (LookupError, TypeError):
            return default
    return default if document is None else document


def _in_words(value: object) -> str:
    if value is None:
        return "not set"
    if isinstance(value, set | frozenset):
        value = sorted(value, key=str)
    if isinstance(value, list | tuple):
        return ", ".join(map(_in_words, value)) or "none"
    return str(value).strip() or "nothing"


def expect_equal(
    found: object, expected: object, *, hint: str = "", look: str = "", final: bool = False
) -> Verdict:
    """Return a verdict that passes if `found == expected`."""
    return expect(
        found == expected,
        expected=_in_words(expected),
        found=_in_words(found),
        hint=hint,
        look=look,
        final=final,
    )


def expect_in(item: object, found: Any, *, hint: str = "", look: str = "") -> Verdict:
    """Return a verdict that passes if the text, list or set `found` contains `item`."""
    return expect(
        item in found, expected=_in_words(item), found=_in_words(found), hint=hint, look=look
    )


def expect_output(result: ExecResult, text: str = "", *, hint: str = "") -> Verdict:
    """Return a verdict that passes if a command succeeded, and its stdout contains `text`."""
    expected = f"output with `{text}`" if text else "exit status 0"
    if result.exit_code:
        return expect(False, expected=expected, found=f"exit status {result.exit_code}", hint=hint)
    found = result.stdout.strip() or "no output"
    if "\n" in found:
        found = "the output below"
    return expect(text in result.stdout, expected=expected, found=found, hint=hint)


def expect_running(world: World, name: str) -> Verdict:
    """Return a verdict on whether the container `name` runs, with its log if it has exited."""
    container = world.find(name)
    if container is None:
        found = "no container of that name"
        hint = "`--name`, before the image, names a container."
    elif container.state == "exited":
        log = world.logs(name).splitlines()[-_LOG_LINES:]
        found = "\n".join([f"it exited with status {container.exit_code}", *log])
        hint = "A container runs only as long as its command."
    elif container.state == "created":
        found, hint = "it was created, but never started", "`docker run` also starts a container."
    else:
        found, hint = container.state, ""
    return expect(
        found == "running",
        expected=f"`{name}` running",
        found=found,
        hint=hint,
        look="docker ps -a",
    )


def expect_image(reference: str, repository: str) -> Verdict:
    """Return a verdict on whether an image reference is any version of `repository`."""
    is_match = re.search(rf"(^|/){re.escape(repository)}($|[:@])", reference)
    return expect(is_match, expected=repository, found=reference)


def expect_service(world: World, name: str) -> Verdict:
    """Return a verdict on whether the swarm has the service `name`."""
    hint = f"Create it with `docker service create --name {name}`."
    if world.find(name):
        hint += " `docker run` starts only one container, which the swarm does not manage."
    return expect_in(name, [service.name for service in world.services()], hint=hint)


def expect_tasks(world: World, service: str, count: int) -> Verdict:
    """Return a verdict on whether `count` tasks of a service run, with the errors of the others."""
    tasks = world.tasks(service)
    running = sum(task.running for task in tasks)
    errors = sorted({task.details["Status"].get("Err", "") for task in tasks} - {""})
    return expect(
        running == count,
        expected=f"{count} running",
        found="; ".join([f"{running} running", *errors]),
        look=f"docker service ps --no-trunc {service}",
        final=any(re.search("scheduling constraints|max replicas", error) for error in errors),
    )


def expect_command(words: Sequence[str], command: str) -> Verdict:
    """Return a verdict on whether `words` end with `command`. `sleep` may use any unit."""

    def in_seconds(sleep: re.Match[str]) -> str:
        return f"sleep {int(sleep[1]) * _SECONDS[sleep[2]]}"

    found, hint = " ".join(words), ""
    if not words or any(word.startswith("--") for word in words):
        hint = "Options come before the image, and the command comes after it."
    return expect(
        _SLEEP.sub(in_seconds, found).endswith(_SLEEP.sub(in_seconds, command)),
        expected=command,
        found=found or "no command",
        hint=hint,
    )


def expect_template(world: World, service: str, image: str, command: str) -> Verdict:
    """Return a verdict on the image and the command of a service's tasks."""
    spec = world.service(service).details["Spec"]["TaskTemplate"]["ContainerSpec"]
    verdict = expect_image(spec["Image"], image)
    if not verdict.passed:
        return verdict
    return expect_command((spec.get("Command") or []) + (spec.get("Args") or []), command)


def expect_object(
    world: World, resource: str, name: str, namespace: str = "default", *, hint: str = ""
) -> Verdict:
    """Return a verdict on whether a Kubernetes object exists, with the names of those that do."""
    names = [item["metadata"]["name"] for item in world.objects(resource, namespace)]
    if name not in names and namespace not in ("", "default"):
        misplaced = [item["metadata"]["name"] for item in world.objects(resource)]
        if name in misplaced:
            hint = f"`{name}` is in the namespace `default`. Add `-n {namespace}`."
    return expect_in(name, names, hint=hint)


def expect_pod_running(world: World, name: str, namespace: str = "default") -> Verdict:
    """Return a verdict on whether a pod's first container runs, with the kubelet's reason."""
    pod = world.object("pods", name, namespace)
    state = dig(pod, "status", "containerStatuses", 0, "state", default={})
    problem = state.get("waiting") or state.get("terminated") or {}
    reason, message = problem.get("reason", "Pending"), problem.get("message", "")
    # After a change of the image, the status is about the earlier one for a moment.
    cannot_pull = f'"{pod["spec"]["containers"][0]["image"]}"' in message
    return expect(
        "running" in state,
        expected="Running",
        found=f"{reason} {message}".strip(),
        look=f"%kubectl -n {namespace} describe pod {name}",
        final=cannot_pull or reason in ("CrashLoopBackOff", "CreateContainerConfigError"),
    )

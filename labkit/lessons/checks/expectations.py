"""Verdicts that many requirements share. Each takes the `hint` and the `weight` of `expect`."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any

from labkit.base.kubeapi.crash_loop import is_crash_looping
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.error_excerpt import error_excerpt
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.world import World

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


def _with_type(value: object) -> str:
    return f"{value!r} ({type(value).__name__})"


def expect_equal(
    found: object,
    expected: object,
    *,
    hint: str = "",
    look: str = "",
    final: bool = False,
    weight: float = 1.0,
) -> Verdict:
    """Return a verdict that passes if `found == expected`."""
    is_equal = found == expected
    looks_equal = _in_words(found) == _in_words(expected)
    show = _with_type if looks_equal and not is_equal else _in_words
    return expect(
        is_equal,
        expected=show(expected),
        found=show(found),
        hint=hint,
        look=look,
        final=final,
        weight=weight,
    )


def expect_in(
    item: object, found: Any, *, hint: str = "", look: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict that passes if the text, list or set `found` contains `item`."""
    is_in = item in found
    looks_in = isinstance(found, Collection) and _in_words(item) in map(_in_words, found)
    show = _with_type if looks_in and not is_in else _in_words
    return expect(
        is_in, expected=show(item), found=show(found), hint=hint, look=look, weight=weight
    )


def expect_output(
    result: ExecResult, text: str = "", *, hint: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict that passes if a command succeeded, and its stdout contains `text`."""
    expected = f"output with `{text}`" if text else "the command succeeds"
    if result.exit_code:
        error = error_excerpt(result.output)
        message = error or f"it printed nothing, and exited with status {result.exit_code}"
        verdict = expect(False, expected=expected, found=message, hint=hint, weight=weight)
        return replace(verdict, is_error=verdict.found == error)
    output = result.stdout.strip() or "no output"
    if "\n" in output:
        output = "the output below"
    return expect(text in result.stdout, expected=expected, found=output, hint=hint, weight=weight)


def expect_running(world: World, name: str, *, hint: str = "", weight: float = 1.0) -> Verdict:
    """Return a verdict on whether the container `name` runs, with its log if it has exited."""
    container = world.find(name)
    if container is None:
        found = "no container of that name"
        advice = "`--name`, before the image, names a container."
    elif container.state == "exited":
        log = world.logs(name).splitlines()[-_LOG_LINES:]
        found = "\n".join([f"it exited with status {container.exit_code}", *log])
        advice = "" if container.exit_code else "A container runs only as long as its command."
    elif container.state == "created":
        found, advice = "it was created, but never started", "`docker run` also starts a container."
    else:
        found, advice = container.state, ""
    return expect(
        found == "running",
        expected=f"`{name}` running",
        found=found,
        hint=hint or advice,
        weight=weight,
        look="docker ps -a",
    )


def expect_image(
    reference: str, repository: str, *, hint: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict on whether an image reference is any version of `repository`."""
    is_match = re.search(rf"(^|/){re.escape(repository)}($|[:@])", reference)
    return expect(is_match, expected=repository, found=reference, hint=hint, weight=weight)


def expect_service(world: World, name: str, *, hint: str = "", weight: float = 1.0) -> Verdict:
    """Return a verdict on whether the swarm has the service `name`."""
    advice = f"Create it with `docker service create --name {name}`."
    if world.find(name):
        advice += " `docker run` starts only one container, which the swarm does not manage."
    return expect_in(
        name, [service.name for service in world.services()], hint=hint or advice, weight=weight
    )


def expect_tasks(
    world: World, service: str, count: int, *, hint: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict on whether `count` tasks of a service run, with the errors of the others."""
    tasks = world.tasks(service)
    running = sum(task.running for task in tasks)
    errors = sorted({task.details["Status"].get("Err", "") for task in tasks} - {""})
    return expect(
        running == count,
        expected=f"{count} running",
        found="; ".join([f"{running} running", *errors]),
        look=f"docker service ps --no-trunc {service}",
        hint=hint,
        weight=weight,
        final=any(re.search("scheduling constraints|max replicas", error) for error in errors),
    )


def expect_command(
    words: Sequence[str], command: str, *, hint: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict on whether `words` end with `command`. `sleep` may use any unit."""

    def in_seconds(sleep: re.Match[str]) -> str:
        return f"sleep {int(sleep[1]) * _SECONDS[sleep[2]]}"

    found, advice = " ".join(words), ""
    if not words or any(word.startswith("--") for word in words):
        advice = "Options come before the image, and the command comes after it."
    return expect(
        _SLEEP.sub(in_seconds, found).endswith(_SLEEP.sub(in_seconds, command)),
        expected=command,
        found=found or "no command",
        hint=hint or advice,
        weight=weight,
    )


def expect_template(
    world: World, service: str, image: str, command: str, *, hint: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict on the image and the command of a service's tasks."""
    spec = world.service(service).details["Spec"]["TaskTemplate"]["ContainerSpec"]
    words = (spec.get("Command") or []) + (spec.get("Args") or [])
    has_image = expect_image(spec["Image"], image, hint=hint, weight=weight)
    return has_image and expect_command(words, command, hint=hint, weight=weight)


def expect_object(
    world: World,
    resource: str,
    name: str,
    namespace: str = "default",
    *,
    hint: str = "",
    weight: float = 1.0,
) -> Verdict:
    """Return a verdict on whether a Kubernetes object exists, with the names of those that do."""
    names = [item["metadata"]["name"] for item in world.objects(resource, namespace)]
    if name not in names and namespace not in ("", "default"):
        misplaced = [item["metadata"]["name"] for item in world.objects(resource)]
        if name in misplaced:
            hint = f"`{name}` is in the namespace `default`. Add `-n {namespace}`."
    return expect_in(name, names, hint=hint, weight=weight)


def expect_pod_running(
    world: World, name: str, namespace: str = "default", *, hint: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict on whether a pod's first container runs, with the kubelet's reason."""
    pod = world.object("pods", name, namespace)
    status = dig(pod, "status", "containerStatuses", 0, default={})
    state = status.get("state", {})
    problem = state.get("waiting") or state.get("terminated") or {}
    reason, message = problem.get("reason", "Pending"), problem.get("message", "")
    # After a change of the image, the status is about the earlier one for a moment.
    cannot_pull = f'"{pod["spec"]["containers"][0]["image"]}"' in message
    return expect(
        "running" in state,
        expected="Running",
        found=f"{reason} {message}".strip(),
        look=f"%kubectl -n {namespace} describe pod {name}",
        hint=hint,
        weight=weight,
        final=cannot_pull or is_crash_looping(status) or reason == "CreateContainerConfigError",
    )

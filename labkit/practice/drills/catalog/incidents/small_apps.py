"""What the incidents with a small application of their own share.

Such an application runs as root, and its programs are in an image and in none of the learner's
files. A verdict on it says that a request fails, but not how: finding that out is the task.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from random import Random
from typing import Any

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import Container
from labkit.practice.drills.instances import compose_container
from labkit.practice.drills.model import App, Goal, fill

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_VARIABLE_WORDS = (
    ("SHOP", "STORE", "SALES", "TILL", "STOCK", "OFFICE", "BRANCH", "MARKET"),
    ("MAIN", "LOCAL", "DAILY", "SHARED", "PUBLIC", "PARTNER", "RETAIL", "ONLINE", "NEXT"),
)


def build_script(tag: str, programs: Mapping[str, str], *instructions: str) -> str:
    """Return the command that builds an image from busybox, with shell programs at these paths."""
    lines = [f"docker build -q -t {tag} - <<EOF", "FROM busybox"]
    for path, program in programs.items():
        lines.append(f"COPY --chmod=755 <<'END' {path}\n#!/bin/sh\n{program}END")
    return "\n".join([*lines, *instructions, "EOF\n"])


def draw_variable(random: Random, *nouns: str) -> str:
    """Return the name of an environment variable that ends with one of `nouns`."""
    return "_".join(random.choice(words) for words in (*_VARIABLE_WORDS, nouns))


def expect_printed(app: App, role: str, script: str, text: str, problem: str) -> Verdict:
    """Return whether a script prints `text` in each instance of a role. Its output is not shown."""
    with recording():
        results = app.run(role, script)
    is_printed = all(fill(text, app.values) in result.stdout for result in results)
    return expect(is_printed, expected="", found=problem)


def expect_original(app: App, container: Container, tag: str) -> Verdict:
    """Return whether a container runs the default command of an image."""
    image, config = app.world.image(fill(tag, app.values)), container.details["Config"]
    is_default = config["Cmd"] == image["Config"]["Cmd"] and not config.get("Entrypoint")
    return expect(
        container.details["Image"] == image["Id"] and is_default,
        expected=f"the default command of {tag}",
        found=f"{container.name} runs something else",
    )


def service_container(app: App, service: str) -> Container:
    """Return the container of a Compose service, even if it has exited. Raises Missing."""
    return compose_container(app.world, app["app"], app.fill(service))


def _deployment_of(app: App, role: str) -> dict[str, Any]:
    return app.world.object("deployments.apps", app[role], app["app"])


def pod_spec_of(app: App, role: str) -> dict[str, Any]:
    """Return the Pod template's spec of a role's Deployment. Raises Missing."""
    return dict(_deployment_of(app, role)["spec"]["template"]["spec"])


def expect_rolled_out(app: App, role: str, minimum: int = 1) -> Verdict:
    """Return whether a Deployment has at least so many ready Pods, and none of an old template."""
    deployment = _deployment_of(app, role)
    status = deployment.get("status", {})
    ready, updated = status.get("readyReplicas", 0), status.get("updatedReplicas", 0)
    is_observed = status.get("observedGeneration") == deployment["metadata"]["generation"]
    return expect(
        is_observed and ready >= minimum and updated == status.get("replicas"),
        expected=f"{minimum} ready, and all up to date",
        found=f"<{role}> has {ready} ready, and {updated} up to date",
    )


def _is_part_of(part: Any, whole: Any) -> bool:
    """Return whether `whole` is `part` with further keys, as the API server's defaults add them."""
    if isinstance(part, dict) and isinstance(whole, dict):
        # The API server rewrites quantities, such as 0.5 to 500m.
        keys = part.keys() - {"resources"}
        return all(_is_part_of(part[key], whole.get(key)) for key in keys)
    if isinstance(part, list) and isinstance(whole, list):
        return len(part) == len(whole) and all(map(_is_part_of, part, whole))
    return bool(part == whole or not (part or whole))


def _judge_applied(app: App) -> Iterator[Verdict]:
    annotation = dig(_deployment_of(app, "web"), "metadata", "annotations", LAST_APPLIED)
    yield expect(annotation, expected="it was applied", found="<web> was created in another way")
    applied, live = json.loads(annotation)["spec"]["template"]["spec"], pod_spec_of(app, "web")
    wanted, actual = applied["containers"][0], live["containers"][0]
    has_additions = any(actual.get(key) and not wanted.get(key) for key in ("env", "resources"))
    yield expect(
        _is_part_of(applied, live) and not has_additions,
        expected="the Pod template that was last applied",
        found="<web> has a change by hand, which the next `apply` undoes or overlooks",
    )


AS_APPLIED = Goal("<web> is as the files describe it", "", _judge_applied)

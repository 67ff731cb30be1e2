"""Experiments that show what a student's image or Pod does, however its files spell that.

Those on images run in a container of their own, so the student's containers stay as they are.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from labkit.base.polling import wait_until
from labkit.base.types import Json
from labkit.client.kube_api import KubeError
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import Missing, NotGradableHere
from labkit.lessons.checks.state.world import World

_START_S = 20.0
_LOG = "/dev/shm/trial.log"  # noqa: S108 - any user of any container can write there
_START = f'("$@"; echo "it exited with $?") < /dev/null > {_LOG} 2>&1 &'
_CONNECT = "import socket, sys; socket.create_connection(('localhost', int(sys.argv[1])))"
# 0A is the state LISTEN.
_LISTENS = "cat /proc/net/tcp /proc/net/tcp6 | grep -q ':0000 0A '"


@contextmanager
def trial_server(world: World, image: str, env: Sequence[str] = ()) -> Iterator[str]:
    """Run an image's default command in a new container, and yield its ID once it listens.

    `env` has further variables, as NAME=VALUE. The check fails if no TCP port is opened.
    """
    config = world.image(image)["Config"]
    command = [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]
    with world.disturber.trial_container(image, env=env, NetworkMode="bridge") as trial:

        def listens() -> bool:
            return world.exec(trial, ["sh", "-c", _LISTENS]).exit_code == 0

        def output() -> str:
            return world.exec(trial, ["tail", "-n", "5", _LOG]).stdout.strip()

        with recording():  # the student could not repeat them: the container is gone by then
            world.exec(trial, ["sh", "-c", _START, "sh", *command])
            wait_until(lambda: listens() or "it exited with" in output(), _START_S, every_s=0.2)
            if not listens():
                found = output() or "it opens no port"
                raise Missing("the image's default command starts a server", found=found)
        yield trial


def passes_health_check(
    world: World, container: str, test: Sequence[str], timeout_s: int = 10
) -> bool:
    """Run the `Test` of a health check once in a container. Without a check, every task passes."""
    kind, *words = test or ["NONE"]
    if kind == "NONE":
        return True
    argv = ["sh", "-c", *words] if kind == "CMD-SHELL" else words
    with recording():
        return world.exec(container, ["timeout", str(timeout_s), *argv]).exit_code == 0


def probe_command(container: Json, probe: Json) -> list[str]:
    """Return a command that does what the kubelet does for one of a container's probes.

    It needs wget and Python in the image, which the shop has.
    """
    if "exec" in probe:
        return list(probe["exec"]["command"])
    target = probe.get("httpGet") or probe.get("tcpSocket")
    if not target:
        return ["false"]  # gRPC
    numbers = {entry.get("name"): entry["containerPort"] for entry in container.get("ports", ())}
    port = numbers.get(target["port"], target["port"])
    if "httpGet" in probe:
        return ["wget", "-qO-", f"localhost:{port}/{target.get('path', '').lstrip('/')}"]
    return ["python", "-c", _CONNECT, str(port)]


def expect_failing_health_check(
    world: World,
    image: str,
    test: Sequence[str],
    faults: Mapping[str, Sequence[str]],
    *,
    env: Sequence[str] = (),
    weight: float = 1.0,
) -> Verdict:
    """Test that a health check fails before an image's server listens, and with each fault.

    `faults` has the variables that cause each, by its description: {"unready": ["FAULT=unready"]}.
    """
    with world.disturber.trial_container(image, env=env) as idle:
        missed = ["not listening"] if passes_health_check(world, idle, test) else []
    for description, variables in () if missed else faults.items():
        with trial_server(world, image, [*env, *variables]) as trial:
            if passes_health_check(world, trial, test):
                missed.append(description)
    has_check = list(test[:1]) not in ([], ["NONE"])
    return expect(
        not missed,
        expected="a health check that fails whenever the server cannot serve",
        found=f"it passes while the server is {' or '.join(missed)}" if has_check else "none",
        weight=weight,
    )


def expect_base(world: World, image: str, base: str) -> Verdict:
    """Test that an image begins with the layers of `base`."""
    layers = world.image(base)["RootFS"]["Layers"]
    has_base = world.image(image)["RootFS"]["Layers"][: len(layers)] == layers
    return expect(has_base, expected=f"an image from {base}", found="it has another base")


def dry_run(world: World, path: str, obj: Json) -> tuple[Json | None, str]:
    """Ask the API server to create an object in the collection at `path`, without storing it.

    Return the object with its defaults and "", or None and the reason for the refusal.
    """
    body = {"metadata": {"generateName": "check-"}, **obj}
    try:
        return world.kube_api().request("POST", path, {"dryRun": "All"}, body)[0], ""
    except KubeError as error:
        return None, error.said


def layer_of(world: World, image: str, path: str) -> int:
    """Return the number of the layer from which a container sees a file, or 0 if there is none."""
    directory, _, name = path.rpartition("/")
    directory = directory or "/"
    for entry in world.layers(image, directory)["folders"][directory]["entries"]:
        if entry["name"] == name:
            return int(entry["layer"])
    return 0


def runs_as_root(world: World, pod: Json) -> bool:
    """Return whether the first container of a running Pod has the user ID 0."""
    spec, metadata = pod["spec"], pod["metadata"]
    try:
        world.require_user_ids()
    except NotGradableHere:  # everything runs as root there, so only the manifest can tell
        of_pod = dig(spec, "securityContext", "runAsUser")
        return bool(dig(spec, "containers", 0, "securityContext", "runAsUser", default=of_pod) == 0)
    result = world.pod_exec(metadata["name"], ["id", "-u"], metadata["namespace"])
    return result.stdout.strip() == "0"


def expect_pods_of(workload: Json, replicas: int, image: str) -> Verdict:
    """Test that a Deployment or a StatefulSet asks for `replicas` Pods that run `image`."""
    spec = workload["spec"]
    names = [container["image"] for container in spec["template"]["spec"]["containers"]]
    images = [name.removeprefix("docker.io/").removeprefix("library/") for name in names]
    return expect(
        spec["replicas"] == replicas and image in images,
        expected=f"replicas: {replicas}, of {image}",
        found=f"replicas: {spec['replicas']}, of {', '.join(names)}",
    )

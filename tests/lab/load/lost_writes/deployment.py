"""The start and the removal of a case, in a lab or on another cluster."""

import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.lab.load.survival import LABKIT


def labkit(env, *args, check=True):
    """Run `labkit ARGS`."""
    result = subprocess.run([*LABKIT, *args], env=env, capture_output=True, text=True, check=False)
    assert not check or result.returncode == 0, result.stdout + result.stderr
    return result


def start_cluster(env, application):
    """Start what an application needs of the lab."""
    if application != "guestbook":
        labkit(env, "kube", "start", "--nodes", "2")
    if application == "notes":
        labkit(env, "kube", "gateway")


@contextmanager
def deployed(env, name, case):
    """Run a case with empty storage, as the Compose project or in the namespace `name`."""
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary)
        case.write(directory)
        if case.application == "guestbook":
            with _compose_project(env, name, directory):
                yield
            return
        labkit(env, "docker", "build", "-q", "-t", f"{name}:1", str(directory))
        with namespace(env, name, case, sorted(directory.glob("*.yaml"))):
            yield


@contextmanager
def _compose_project(env, name, directory):
    with socket.create_server(("127.0.0.1", 0)) as free:
        env = {**env, "PORT": str(free.getsockname()[1])}
    compose = ("docker", "compose", "-p", name, "-f", str(directory / "compose.yaml"))
    try:
        labkit(env, *compose, "up", "-d", "--build")
        yield
    finally:
        labkit(env, *compose, "down", "-v", "-t", "0")


@contextmanager
def namespace(env, name, case, manifests):
    """Apply manifests with the image `name:1` in a namespace of their own."""
    kubectl = ("kubectl", "-n", name)
    labkit(env, *kubectl, "create", "namespace", name)
    try:
        for path in manifests:
            path.write_text(path.read_text().replace(f"{case.application}:1", f"{name}:1"))
            labkit(env, *kubectl, "apply", "-f", str(path))
        listing = labkit(env, *kubectl, "get", "statefulsets,deployments", "-o", "name").stdout
        for workload in listing.split():
            labkit(env, *kubectl, "rollout", "status", workload, "--timeout=240s")
        yield
    finally:
        labkit(env, *kubectl, "delete", "namespace", name, "--wait=false")

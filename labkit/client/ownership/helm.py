"""Helm under the ownership rule: `python -m labkit.client.ownership.helm ARGUMENTS`.

Helm talks to the cluster itself. It stores each revision of a release in a Secret, and names the
release in an annotation of each object that it manages; what is new there afterwards is recorded.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Sequence
from contextlib import closing
from itertools import pairwise

from labkit.base.errors import CommandError, LabkitError
from labkit.base.kubeapi.programs import find_program
from labkit.client.actor import Actor
from labkit.client.kube_api import KubeApi
from labkit.client.kubeconfig import read_context
from labkit.client.ownership import record
from labkit.client.ownership.kube_guard import KubeGuard
from labkit.client.ownership.kube_objects import Object
from labkit.client.selection import Selection

_CHANGES = ("install", "upgrade", "rollback", "uninstall", "delete", "del", "un")


def main(arguments: Sequence[str]) -> int:
    """Run Helm on the lab's cluster, unless `--kubeconfig` names another, and return its status."""
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    try:
        program = find_program("helm")
        if program is None:
            raise CommandError("helm is not installed", hint="labkit tools install helm")
        config = _option(arguments, "--kubeconfig")
        command = [program, *arguments]
        if not config:
            config = str(selection.paths.kubeconfig)
            command[1:1] = ["--kubeconfig", config]
        actor = selection.actor
        if actor is None or not set(arguments) & set(_CHANGES):
            return subprocess.call(command)
        return _run_recorded(actor, command, config, selection)
    except LabkitError as error:
        print(
            error, *([f"try next: {error.hint}"] if error.hint else []), sep="\n", file=sys.stderr
        )
        return 1
    except KeyboardInterrupt:
        return 130


def _option(arguments: Sequence[str], *names: str) -> str:
    words = [part for word in arguments for part in word.split("=", 1)]
    return next((value for name, value in pairwise(words) if name in names), "")


def _run_recorded(actor: Actor, command: list[str], config: str, selection: Selection) -> int:
    context = read_context(selection, config=config, context=_option(command, "--kube-context"))
    namespace = _option(command, "--namespace", "-n") or context.namespace or "default"
    guard = KubeGuard(KubeApi(context), actor, selection)
    with closing(guard.cluster.client):
        before = list(guard.cluster.everything())
        for value in before:
            if value["kind"] == "Secret" and _release(value, namespace) in command:
                guard.require(value)
        guard.note_claims()
        try:
            return subprocess.call(command)
        finally:
            known = {value["metadata"]["uid"] for value in before}
            record.add(
                *(
                    guard.entry_for(value, guard.cluster.path_of(value).rpartition("/")[0])
                    for value in guard.cluster.everything()
                    if value["metadata"]["uid"] not in known
                    and not value["metadata"].get("ownerReferences")
                    and _release(value, namespace) in command
                ),
                paths=selection.paths,
            )


def _release(value: Object, namespace: str) -> str | None:
    """Return the release in `namespace` that an object belongs to."""
    metadata = value["metadata"]
    if value.get("type") == "helm.sh/release.v1" and metadata["namespace"] == namespace:
        return str(metadata["labels"]["name"])
    annotations = metadata.get("annotations") or {}
    if annotations.get("meta.helm.sh/release-namespace") == namespace:
        return str(annotations.get("meta.helm.sh/release-name"))
    return None


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

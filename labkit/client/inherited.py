"""The rule that a lesson inherits no engine and no cluster from the shell or the home.

Kernels, terminals, drills and exams all get their selection from `for_lesson`.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Collection, Mapping
from contextlib import closing
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT
from labkit.client.engine_api import LabApi
from labkit.client.node_contexts import node_contexts
from labkit.client.proxy_bypass import is_extended
from labkit.client.selection import CLUSTER_VARIABLES, ENGINE_VARIABLES, Selection, is_implicit
from labkit.client.spawn import ensure_daemon, is_daemon_running

SETTING = "LABKIT_LESSON_ENGINE"
DEFAULT_SOCKET = Path("/var/run/docker.sock")


def chosen_environment(variables: Mapping[str, str] = ENVIRONMENT) -> dict[str, str]:
    """Return an environment without implicit values, which must never be stored."""
    return {
        name: value
        for name, value in variables.items()
        if not (is_implicit(name, variables) or is_extended(name, variables))
    }


def for_lesson(
    selection: Selection, *, keep: Collection[str] = (), needs_lab: bool = False
) -> tuple[Selection, str]:
    """Return a selection that points all clients at its lab, and the settings that it sets aside.

    The variables in `keep` stay. Unless the lesson `needs_lab`, so does the engine if SETTING asks
    for that or the machine has no lab. Raises InvalidParameter.
    """
    engine, cluster = (
        [name for name in names if name not in keep and _leads_elsewhere(name, selection)]
        for names in (ENGINE_VARIABLES, CLUSTER_VARIABLES)
    )
    config = {} if selection.engine.defaults_to_lab else selection.engine.load_config()
    context = config.get("currentContext")
    contexts = [f"the Docker context {context}"] if context and context != "default" else []
    has_engine = bool(contexts or engine) or os.path.exists(DEFAULT_SOCKET)
    needs_lab = needs_lab or selection.is_isolated
    if not needs_lab and _keeps_engine(selection.paths, has_other_engine=has_engine):
        return selection.setting_aside(cluster, defaults_to_lab=False), ", ".join(cluster)
    settings = for_terminal(", ".join([*engine, *cluster, *contexts]))
    return selection.setting_aside([*engine, *cluster], defaults_to_lab=True), settings


def with_lab_cluster(selection: Selection) -> tuple[Selection, str]:
    """Like `for_lesson`, but leave the engine as it is."""
    names = [name for name in CLUSTER_VARIABLES if _leads_elsewhere(name, selection)]
    defaults_to_lab = selection.engine.defaults_to_lab
    return selection.setting_aside(names, defaults_to_lab=defaults_to_lab), ", ".join(names)


def notice(settings: str) -> str:
    """Return the sentence that reports the result of `for_lesson`."""
    return f"Set aside for this lesson, and unchanged everywhere else: {settings}."


def _leads_elsewhere(name: str, selection: Selection) -> bool:
    paths = selection.paths
    value = selection.engine.variables.get(name) or selection.cluster.get(name)
    if not value:
        return False
    if name == "DOCKER_HOST":
        socket = Path(value.removeprefix("unix://"))
        return socket != paths.docker_socket and not socket.is_relative_to(paths.run / "nodes")
    if name == "DOCKER_CONTEXT":
        return value not in ("default", *node_contexts(paths))
    return value != str(paths.kubeconfig)


def _keeps_engine(paths: LabPaths, *, has_other_engine: bool) -> bool:
    value = os.getenv(SETTING) or "lab"
    if value not in ("lab", "inherit"):
        raise InvalidParameter(f"invalid {SETTING}: {value!r}", hint="set it to lab or inherit")
    return value == "inherit" or sys.platform != "linux" or (has_other_engine and _is_hollow(paths))


def _is_hollow(paths: LabPaths) -> bool:
    """Return whether this machine's labs can run no containers."""
    try:
        paths = paths.own if is_daemon_running(paths.own) else ensure_daemon(paths)
        with closing(LabApi(Selection(paths))) as lab:
            return bool(lab.json("GET", "/v1/status")["mode"] == "hollow")
    except LabkitError:
        return False  # a lab that fails to start is no reason to enter another engine

"""The rule that a lesson inherits no engine and no cluster from the shell or the home.

Kernels, terminals, drills and exams all call `set_aside`. Its result is in the environment, so
it holds for their child processes too.

Unsetting a variable is not enough: Helm, docker-py and the like would fall back on ~/.kube/config
and /var/run/docker.sock. DOCKER_HOST and KUBECONFIG therefore name the lab. Such an *implicit*
value is repeated in a second variable, which tells it from one that the learner sets later.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Collection
from contextlib import closing, suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client.endpoint import (
    IMPLICIT_HOST_VARIABLE,
    LAB_ENGINE_VARIABLE,
    defaults_to_lab,
    load_config,
    resolve,
)
from labkit.client.engine_api import LabApi
from labkit.client.kubeconfig import IMPLICIT_KUBECONFIG_VARIABLE
from labkit.client.node_contexts import node_contexts
from labkit.client.proxy_bypass import bypass_proxy_for_lab, is_extended, undo_bypass
from labkit.client.spawn import ensure_daemon, is_daemon_running

SETTING = "LABKIT_LESSON_ENGINE"
DEFAULT_SOCKET = Path("/var/run/docker.sock")
_ENGINE_VARIABLES = (
    *("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH"),
    *("DOCKER_API_VERSION", "BUILDX_BUILDER"),
)
_CLUSTER_VARIABLES = (
    *("KUBECONFIG", "KUBERNETES_MASTER", "HELM_NAMESPACE", "HELM_DRIVER", "HELM_KUBEAPISERVER"),
    *("HELM_KUBECONTEXT", "HELM_KUBETOKEN", "HELM_KUBECAFILE", "HELM_KUBEASUSER"),
    *("HELM_KUBEASGROUPS", "HELM_KUBETLS_SERVER_NAME", "HELM_KUBEINSECURE_SKIP_TLS_VERIFY"),
    "KUBERNETES_SERVICE_HOST",  # in a pod, clients fall back on the cluster around it
)
TARGET_VARIABLES = (*_ENGINE_VARIABLES, *_CLUSTER_VARIABLES)
"""The variables that lead a client to an engine or a cluster."""
_IMPLICIT = {"DOCKER_HOST": IMPLICIT_HOST_VARIABLE, "KUBECONFIG": IMPLICIT_KUBECONFIG_VARIABLE}
# One may hold a token, and `labkit report` prints the variables that start with LABKIT_.
_SAVED = {name: f"SET_ASIDE_{name}" for name in TARGET_VARIABLES}
VARIABLES = (*TARGET_VARIABLES, *_SAVED.values(), *_IMPLICIT.values(), LAB_ENGINE_VARIABLE)
"""Every variable that this module changes, apart from those of `proxy_bypass`."""


def is_in_lesson() -> bool:
    """Return whether this process, or one that started it, has called `set_aside`."""
    return bool(os.environ.get(IMPLICIT_KUBECONFIG_VARIABLE))


def chosen_environment() -> dict[str, str]:
    """Return the environment without implicit values, which must never be stored."""
    return {
        name: value
        for name, value in os.environ.items()
        if not (_is_implicit(name) or is_extended(name))
    }


def set_aside(*, keep: Collection[str] = (), needs_lab: bool = False) -> str:
    """Point all clients at the selected lab, and name the settings that this replaces, if any.

    The variables in `keep` stay. Unless the lesson `needs_lab`, so does the engine if SETTING asks
    for that or the machine has no lab. Raises InvalidParameter.
    """
    names = [name for name in TARGET_VARIABLES if name not in keep and _leads_elsewhere(name)]
    context = "" if defaults_to_lab() else load_config().get("currentContext")
    contexts = [f"the Docker context {context}"] if context and context != "default" else []
    has_engine = bool(contexts or set(names) & set(_ENGINE_VARIABLES))
    if needs_lab or not _keeps_engine(has_engine or os.path.exists(DEFAULT_SOCKET)):
        os.environ[LAB_ENGINE_VARIABLE] = "1"
    else:
        os.environ.pop(LAB_ENGINE_VARIABLE, None)
        names, contexts = [name for name in names if name in _CLUSTER_VARIABLES], []
    _replace_with_lab(names)
    return for_terminal(", ".join([*names, *contexts]))


def set_aside_cluster() -> str:
    """Like `set_aside`, but leave the engine as it is."""
    names = [name for name in _CLUSTER_VARIABLES if _leads_elsewhere(name)]
    _replace_with_lab(names)
    return ", ".join(names)


def _replace_with_lab(names: Collection[str]) -> None:
    for name in names:
        os.environ[_SAVED[name]] = os.environ.pop(name)
    os.environ.setdefault(IMPLICIT_KUBECONFIG_VARIABLE, str(LabPaths.from_environment().kubeconfig))
    update_implicit_values()


def notice(settings: str) -> str:
    """Return the sentence that reports the result of `set_aside`."""
    return f"Set aside for this lesson, and unchanged everywhere else: {settings}."


def put_back() -> None:
    """Undo `set_aside`. A variable that the learner has set since then stays."""
    if not is_in_lesson():
        return
    undo_bypass()
    for name, repetition in _IMPLICIT.items():
        if _is_implicit(name):
            del os.environ[name]
        os.environ.pop(repetition, None)
    os.environ.pop(LAB_ENGINE_VARIABLE, None)
    for name, saved in _SAVED.items():
        if saved in os.environ:
            os.environ.setdefault(name, os.environ.pop(saved))


def update_implicit_values() -> None:
    """In a lesson, let other clients follow labkit's to the selected lab and context."""
    paths = LabPaths.from_environment()
    if is_in_lesson():
        _set_implicit("KUBECONFIG", str(paths.kubeconfig))
        bypass_proxy_for_lab()
    if defaults_to_lab():
        endpoint = None
        with suppress(LabkitError):  # the next command explains a missing context
            endpoint = resolve()
        address = endpoint.address if endpoint else f"unix://{paths.docker_socket}"
        _set_implicit("DOCKER_HOST", address)


def _is_implicit(name: str) -> bool:
    value = os.environ.get(name)
    return bool(value) and name in _IMPLICIT and value == os.environ.get(_IMPLICIT[name])


def _set_implicit(name: str, value: str) -> None:
    if _is_implicit(name) and os.environ[name] != value:
        os.environ[name] = ""  # a view's thread must not take the old value for a choice
    if not os.environ.get(name):
        os.environ[_IMPLICIT[name]] = os.environ[name] = value


def _leads_elsewhere(name: str) -> bool:
    value, paths = os.environ.get(name), LabPaths.from_environment()
    if not value or _is_implicit(name):
        return False
    if name == "DOCKER_HOST":
        socket = Path(value.removeprefix("unix://"))
        return socket != paths.docker_socket and not socket.is_relative_to(paths.run / "nodes")
    if name == "DOCKER_CONTEXT":
        return value not in ("default", *node_contexts())
    return value != str(paths.kubeconfig)


def _keeps_engine(has_other_engine: bool) -> bool:
    value = os.environ.get(SETTING) or "lab"
    if value not in ("lab", "inherit"):
        raise InvalidParameter(f"invalid {SETTING}: {value!r}", hint="set it to lab or inherit")
    return value == "inherit" or sys.platform != "linux" or (has_other_engine and _is_hollow())


def _is_hollow() -> bool:
    """Return whether this machine's labs can run no containers."""
    paths = LabPaths.from_environment()
    try:
        paths = paths.own if is_daemon_running(paths.own) else ensure_daemon(paths)
        with closing(LabApi(f"unix://{paths.lab_socket}")) as lab:
            return bool(lab.json("GET", "/v1/status")["mode"] == "hollow")
    except LabkitError:
        return False  # a lab that fails to start is no reason to enter another engine

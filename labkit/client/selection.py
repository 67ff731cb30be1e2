"""The lab, the engine and the cluster that a command or a cell works on.

An entrance, such as a process's `main` or the start of a cell, reads a `Selection` from the
environment once and passes it on, mostly as the `selection` of a client. `Selection.environment`
is the only way back to variables.

In a lesson, unsetting a variable is not enough: Helm, docker-py and the like would fall back on
~/.kube/config and /var/run/docker.sock. DOCKER_HOST and KUBECONFIG therefore name the lab. Such an
*implicit* value is repeated in a second variable, which tells it from one that the learner sets.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.variables import ENVIRONMENT
from labkit.client.actor import CHAPTER_VARIABLE, OWNER_VARIABLE, RUN_VARIABLE, Actor
from labkit.client.endpoint import Endpoint, EngineSettings

if TYPE_CHECKING:
    from labkit.records.help_policy import HelpPolicy

ENGINE_VARIABLES = (
    *("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH"),
    *("DOCKER_API_VERSION", "BUILDX_BUILDER"),
)
CLUSTER_VARIABLES = (
    *("KUBECONFIG", "KUBERNETES_MASTER", "HELM_NAMESPACE", "HELM_DRIVER", "HELM_KUBEAPISERVER"),
    *("HELM_KUBECONTEXT", "HELM_KUBETOKEN", "HELM_KUBECAFILE", "HELM_KUBEASUSER"),
    *("HELM_KUBEASGROUPS", "HELM_KUBETLS_SERVER_NAME", "HELM_KUBEINSECURE_SKIP_TLS_VERIFY"),
    "KUBERNETES_SERVICE_HOST",  # in a pod, clients fall back on the cluster around it
)
TARGET_VARIABLES = (*ENGINE_VARIABLES, *CLUSTER_VARIABLES)
"""The variables that lead a client to an engine or a cluster."""
IMPLICIT_HOST_VARIABLE = "LABKIT_IMPLICIT_HOST"
IMPLICIT_KUBECONFIG_VARIABLE = "LABKIT_IMPLICIT_KUBECONFIG"
LAB_ENGINE_VARIABLE = "LABKIT_DEFAULTS_TO_LAB"
_ISOLATED_VARIABLE = "LABKIT_ISOLATED"
_IMPLICIT = {"DOCKER_HOST": IMPLICIT_HOST_VARIABLE, "KUBECONFIG": IMPLICIT_KUBECONFIG_VARIABLE}
# One may hold a token, and `labkit report` prints the variables that start with LABKIT_.
_SAVED = {name: f"SET_ASIDE_{name}" for name in TARGET_VARIABLES}
VARIABLES = (*TARGET_VARIABLES, *_SAVED.values(), *_IMPLICIT.values(), LAB_ENGINE_VARIABLE)
"""The variables that entering or leaving a lesson changes, apart from those of `proxy_bypass`."""
_REPLACED = {
    *(*VARIABLES, "DOCKER_CONFIG", _ISOLATED_VARIABLE),
    *(OWNER_VARIABLE, CHAPTER_VARIABLE, RUN_VARIABLE),
}


@dataclass(frozen=True, slots=True)
class Selection:
    """A lab, the engine and the cluster that the user has chosen, and who acts on them.

    It holds no connection. What `docker context use` and `kubectl config use-context` store is read
    from their files when it is needed.
    """

    paths: LabPaths
    engine: EngineSettings = field(default_factory=EngineSettings)
    cluster: Mapping[str, str] = field(default_factory=dict, hash=False, repr=False)
    """The CLUSTER_VARIABLES that the user has set."""
    is_in_lesson: bool = False
    """Whether other programs, such as Helm, are led to the lab unless the user says otherwise."""
    is_isolated: bool = False
    """Whether that lasts: no setting and no end of a lesson brings back the user's defaults."""
    set_aside: Mapping[str, str] = field(default_factory=dict, hash=False, repr=False)
    """The shell's TARGET_VARIABLES, which a lesson does not use."""
    chapter: str = ""
    """The number of the open chapter."""
    owner: str | None = None
    """`OWNER/STEP`, or "" for the user, or None for the open chapter. See `actor`."""
    cell_run: str = ""
    """The ID of the lesson's cell or typed command that is running, and is recorded as a whole."""

    @classmethod
    def from_environment(cls, variables: Mapping[str, str] = ENVIRONMENT) -> Selection:
        """Read a selection. Only an entrance calls this."""
        chosen = _without_implicit(variables, (*TARGET_VARIABLES, "DOCKER_CONFIG"))
        cluster = {name: chosen.pop(name) for name in CLUSTER_VARIABLES if name in chosen}
        return cls(
            paths=LabPaths.from_environment(variables),  # noqa: TID251 - this is the reader
            engine=EngineSettings(chosen, defaults_to_lab=bool(variables.get(LAB_ENGINE_VARIABLE))),
            cluster=cluster,
            is_in_lesson=bool(variables.get(IMPLICIT_KUBECONFIG_VARIABLE)),
            is_isolated=bool(variables.get(_ISOLATED_VARIABLE)),
            set_aside={name: variables[key] for name, key in _SAVED.items() if key in variables},
            chapter=variables.get(CHAPTER_VARIABLE, ""),
            owner=variables.get(OWNER_VARIABLE),
            cell_run=variables.get(RUN_VARIABLE, ""),
        )

    @classmethod
    def isolated(cls, paths: LabPaths) -> Selection:
        """Return the selection of a lab that inherits no engine, context, cluster or owner."""
        return cls(paths, EngineSettings(defaults_to_lab=True), is_in_lesson=True, is_isolated=True)

    def environment(self, base: Mapping[str, str] = ENVIRONMENT) -> dict[str, str]:
        """Return the environment of a child: `base`, with this selection instead of its own."""
        from labkit.client.proxy_bypass import with_bypass, without_bypass

        variables = {name: value for name, value in base.items() if name not in _REPLACED}
        if LabPaths.from_environment(base) != self.paths:  # noqa: TID251 - this is the reader
            variables |= {"LABKIT_HOME": str(self.paths.home), "LABKIT_RUN": str(self.paths.run)}
        if self.is_in_lesson:
            variables = with_bypass(variables)
            variables |= dict.fromkeys(
                ("KUBECONFIG", IMPLICIT_KUBECONFIG_VARIABLE), str(self.paths.kubeconfig)
            )
        elif base.get(IMPLICIT_KUBECONFIG_VARIABLE):
            variables = without_bypass(variables)
        if self.engine.defaults_to_lab:
            variables[LAB_ENGINE_VARIABLE] = "1"
            if (address := self._implicit_host()) != self.engine.host:
                variables |= dict.fromkeys(("DOCKER_HOST", IMPLICIT_HOST_VARIABLE), address)
        variables |= {**self.engine.variables, **self.cluster}
        variables |= {_SAVED[name]: value for name, value in self.set_aside.items()}
        if self.is_isolated:
            variables[_ISOLATED_VARIABLE] = "1"
        if self.chapter:
            variables[CHAPTER_VARIABLE] = self.chapter
        if self.owner is not None:
            variables[OWNER_VARIABLE] = self.owner
        if self.cell_run:
            variables[RUN_VARIABLE] = self.cell_run
        return variables

    def _implicit_host(self) -> str:
        """Return the address of the engine that labkit's client uses without DOCKER_HOST."""
        with suppress(LabkitError):  # the next command explains a missing context
            if endpoint := self.without(["DOCKER_HOST"]).endpoint():
                return endpoint.address
        return f"unix://{self.paths.docker_socket}"

    @property
    def kubeconfig(self) -> str:
        """The KUBECONFIG that the user has set, or ""."""
        return self.cluster.get("KUBECONFIG", "")

    @property
    def actor(self) -> Actor | None:
        """The owner that requests are made for, or None for the user."""
        if self.owner is None:
            return Actor(f"chapter:{self.chapter}") if self.chapter else None
        owner, _, step = self.owner.partition("/")
        return Actor(owner, step) if owner else None

    @property
    def help(self) -> HelpPolicy:
        """The help that the user gets in this lab, from the current directory."""
        from labkit.records.help_policy import help_policy

        return help_policy(self.paths)

    def current_context(self) -> str:
        """Return the name of the Docker context that a variable or `docker context use` selects."""
        return self.engine.current_context(self.paths)

    def endpoint(self, *, host: str | None = None, context: str | None = None) -> Endpoint | None:
        """Return the engine that the arguments or else this selection name, or None for the lab's.

        Raises CommandError for a context that does not exist.
        """
        return self.engine.resolve(self.paths, host=host, context=context)

    def in_lab(self, paths: LabPaths) -> Selection:
        """Return the selection of another lab. An engine or a cluster outside this one stays."""
        if paths == self.paths:
            return self
        run = self.paths.run
        values = {"DOCKER_HOST": self.engine.host, "KUBECONFIG": self.kubeconfig}
        inside = [
            name
            for name, value in values.items()
            if Path(value.removeprefix("unix://")).is_relative_to(run)
        ]
        if self.engine.context and os.path.isdir(run / "nodes" / self.engine.context):
            inside.append("DOCKER_CONTEXT")
        return replace(self.without(inside), paths=paths)

    def acting_for(self, owner: str | None, step: str | None = None) -> Selection:
        """Return this selection for an owner such as `chapter:08`, or for the user with None."""
        return replace(self, owner=f"{owner}/{step or ''}" if owner else "")

    def with_variables(self, variables: Mapping[str, str]) -> Selection:
        """Return this selection as if the user had set TARGET_VARIABLES or DOCKER_CONFIG."""
        chosen = {**self.engine.variables, **self.cluster, **variables}
        cluster = {name: chosen.pop(name) for name in CLUSTER_VARIABLES if name in chosen}
        return replace(self, engine=replace(self.engine, variables=chosen), cluster=cluster)

    def without(self, names: Collection[str]) -> Selection:
        """Return this selection as if the user had unset TARGET_VARIABLES or DOCKER_CONFIG."""
        engine = {key: value for key, value in self.engine.variables.items() if key not in names}
        cluster = {key: value for key, value in self.cluster.items() if key not in names}
        return replace(self, engine=replace(self.engine, variables=engine), cluster=cluster)

    def setting_aside(self, names: Collection[str], *, defaults_to_lab: bool) -> Selection:
        """Return a lesson's selection without these variables. `inherited` chooses them."""
        chosen = {**self.engine.variables, **self.cluster}
        is_implicit = self.kubeconfig == str(self.paths.kubeconfig)
        remaining = self.without([*names, "KUBECONFIG"] if is_implicit else names)
        return replace(
            remaining,
            engine=replace(remaining.engine, defaults_to_lab=defaults_to_lab),
            is_in_lesson=True,
            set_aside={**self.set_aside, **{name: chosen[name] for name in names}},
        )

    def confined(self) -> Selection:
        """Return this selection with every client led to its lab host, and to the lab's cluster."""
        lesson = self.without(TARGET_VARIABLES).setting_aside((), defaults_to_lab=True)
        # This overrides `docker context use`, in the lab and in Docker's configuration.
        return lesson.with_variables({"DOCKER_CONTEXT": "default"})

    def outside_lesson(self) -> Selection:
        """Undo `setting_aside`. A variable that the learner has set since then stays."""
        if self.is_isolated or not self.is_in_lesson:
            return self
        restored = self.with_variables({**self.set_aside, **self.engine.variables, **self.cluster})
        engine = replace(restored.engine, defaults_to_lab=False)
        return replace(restored, engine=engine, is_in_lesson=False, set_aside={})


def is_implicit(name: str, variables: Mapping[str, str]) -> bool:
    """Return whether a lesson, and not the user, has given a variable its value."""
    value = variables.get(name)
    return bool(value) and name in _IMPLICIT and value == variables.get(_IMPLICIT[name])


def _without_implicit(variables: Mapping[str, str], names: Iterable[str]) -> dict[str, str]:
    values = {name: variables.get(name) for name in names if not is_implicit(name, variables)}
    return {name: value for name, value in values.items() if value}

"""The shell lines of `labkit env`, which point Docker's and Kubernetes' own clients at the lab."""

from __future__ import annotations

from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.lab.paths import LabPaths
from labkit.base.variables import ENVIRONMENT
from labkit.client import LabClient, ensure_daemon, inherited
from labkit.client.lab_selection import OWN, find_lab, in_lesson_lab, name_here
from labkit.client.node_contexts import node_contexts
from labkit.client.selection import IMPLICIT_HOST_VARIABLE, Selection
from labkit.client.targets.selection import selected_engine
from labkit.commands.docker.context.real_client import hides_own_config, write_lab_config
from labkit.commands.lab.client_scripts import INSTALLED_CLIENT_VARIABLE
from labkit.commands.lab.shell_lab import assignments, changes, entering_lines, leaving_lines
from labkit.commands.terminal import resume_lesson
from labkit.records.labs.labs import lab_at

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_NO_CONTEXTS = (
    "Your own Docker configuration stays in use. "
    "For `docker --context NODE`, add --contexts, which hides your logins in this shell."
)


def print_variables(call: Call) -> None:
    """Print the lines that set or unset the variables. Raises CommandError."""
    selection, is_fish = call.selection, call.flags["shell"] == "fish"
    if call.flags["unset"]:
        lines = _unsetting_lines(selection, is_fish=is_fish)
    elif call.args:
        lines = _moving_lines(call, is_fish=is_fish)
    elif call.flags["builtin"]:
        raise CommandError("--builtin needs the name of a lab", hint="labkit env --builtin own")
    else:
        lines = _client_lines(call, selection, is_fish=is_fish)
    call.surface.out("\n".join(lines) + "\n")


def _unsetting_lines(selection: Selection, *, is_fish: bool) -> list[str]:
    names = _names_to_unset(selection)
    verb = "set -e" if is_fish else "unset"
    lines = [*leaving_lines(selection.paths.own, is_fish=is_fish), f"{verb} {' '.join(names)}"]
    remaining = {name: value for name, value in ENVIRONMENT.items() if name not in names}
    if restored := changes(selection.without(names).outside_lesson(), remaining):
        lines += assignments(restored, is_fish=is_fish)
        lines = [f"{line.removesuffix(';')};" for line in lines]
    return lines


def _moving_lines(call: Call, *, is_fish: bool) -> list[str]:
    """Return the lines that move the shell to the lab that the command names."""
    name, paths = call.args[0], call.selection.paths
    selection = in_lesson_lab(call.selection, find_lab(name_here(name, paths), paths))
    has_lost_engine = call.selection.engine.host and not selection.engine.host
    selection = selection.outside_lesson() if name == OWN else _enter_lesson(call, selection)
    lines = entering_lines(selection, is_fish=is_fish)
    if has_lost_engine or not call.flags["builtin"]:
        lines += _client_lines(call, selection, is_fish=is_fish)
    return lines


def _enter_lesson(call: Call, selection: Selection) -> Selection:
    selection, settings = inherited.for_lesson(selection)
    if settings:
        call.surface.err(f"{inherited.notice(settings)}\n")
    with suppress(CommandError):  # the first command explains a missing context
        if call.flags["builtin"] and not (engine := selected_engine(selection)).node:
            call.surface.err(f"This lesson uses {engine.description}, outside its lab.\n")
    return selection


def _client_lines(call: Call, selection: Selection, *, is_fish: bool) -> list[str]:
    paths, node = selection.paths, call.flags["node"]
    resume_lesson(paths)
    if paths == paths.own and not call.flags["builtin"]:
        ensure_daemon(paths)  # which Docker's client cannot do
    docker_socket = _node_socket(node, paths) if node else paths.docker_socket
    values: dict[str, str | None] = {"DOCKER_HOST": f"unix://{docker_socket}"}
    if selection.engine.defaults_to_lab:
        values[INSTALLED_CLIENT_VARIABLE] = "1"
        # Only a node that the user names overrides the lesson's context.
        values[IMPLICIT_HOST_VARIABLE] = "" if node else values["DOCKER_HOST"]
    comments = []
    # Outside a lesson only while a cluster runs, or kubectl would miss the user's own.
    if paths.kubeconfig.exists() or paths != paths.own:
        values["KUBECONFIG"] = str(paths.kubeconfig)
    if call.flags["contexts"] or (node_contexts(paths) and not hides_own_config(selection)):
        values["DOCKER_CONFIG"] = str(write_lab_config(selection))
    elif node_contexts(paths) and not lab_at(paths):
        comments.append(_NO_CONTEXTS)
    if not call.surface.stdout_is_terminal:  # eval hides comments
        for comment in comments:
            call.surface.hint(comment)
    usage = f"labkit env --node {node}" if node else "labkit env"
    usage = " ".join([usage, *call.args])
    usage = f"{usage} | source" if is_fish else f'eval "$({usage})"'
    comments += ["Run this to point your shell at the lab:", usage]
    return assignments(values, is_fish=is_fish) + [f"# {comment}" for comment in comments]


def _names_to_unset(selection: Selection) -> list[str]:
    names, paths = ["DOCKER_HOST", INSTALLED_CLIENT_VARIABLE], selection.paths
    if selection.engine.config_dir.parent == paths.home:
        names.append("DOCKER_CONFIG")
    if Path(selection.environment().get("KUBECONFIG", "")).parent == paths.run:
        names.append("KUBECONFIG")
    return names


def _node_socket(name: str, paths: LabPaths) -> str:
    with closing(LabClient(Selection(ensure_daemon(paths)))) as lab:
        nodes = lab.json("GET", "/v1/nodes")
    match = next((node for node in nodes if node["name"] == name), None)
    if match is None:
        names = ", ".join(node["name"] for node in nodes[:5])
        raise CommandError(f"there is no node '{name}'", hint=f"nodes: {names}")
    if not match["docker_socket"]:
        raise CommandError(f"node '{name}' is hollow: it has no engine", hint="labkit nodes add")
    return str(match["docker_socket"])

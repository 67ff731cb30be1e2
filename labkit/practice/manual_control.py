"""`labkit control off|on|create|bind|churn`: do the work of two controllers by hand."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, NotFound
from labkit.client.controller.manual import Hold, Moves, is_manual, switch_on
from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeApi
from labkit.client.kubeconfig import KubeContext, read_context
from labkit.client.selection import Selection
from labkit.client.targets.selection import other_cluster
from labkit.commands.grammar.dispatch import dispatch
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.practice.busy_day import Referee

if TYPE_CHECKING:
    from labkit.client import Client, LabClient
    from labkit.commands.surface import Surface


_NAMESPACE = "-n, --namespace string | Namespace of the objects; by default, that of your context"
TABLE = Tree(
    program="control",
    description="Do the work of the ReplicaSet controller and the scheduler by hand",
    commands=(
        Command(
            "off",
            "",
            "Switch both off, for as long as this notebook or command is in use",
            "manual_control:off",
            operands=(0, 0),
        ),
        Command(
            "create",
            "[OPTIONS] [REPLICASET]",
            "Create a missing Pod from a ReplicaSet's template",
            "manual_control:create",
            operands=(0, 1),
            flags=_NAMESPACE,
        ),
        Command(
            "bind",
            "[OPTIONS] [POD] NODE",
            "Choose the node of a Pod; by default, of the one that has waited longest",
            "manual_control:bind",
            operands=(1, 2),
            flags=_NAMESPACE,
        ),
        Command(
            "churn",
            "[OPTIONS] [REPLICASET]",
            "Scale a ReplicaSet and delete its Pods for a while, and again once both are on",
            "manual_control:churn",
            operands=(0, 1),
            flags=f"{_NAMESPACE}\n--wait | Begin when you press Start the day in the objects view",
        ),
        Command("on", "", "Switch both on", "manual_control:on", operands=(0, 0)),
    ),
    groups=(),
)
OFF = "The ReplicaSet controller and the scheduler are off. Their work is now yours."


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str) -> int:
    """Run `control …`."""
    return dispatch(replace(TABLE, program=prog), words, lab, surface, package=__package__)


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit control …`."""
    from labkit.commands.terminal import run_for_lab

    return run_for_lab(
        "control", lambda lab, surface: run(argv, lab, surface, "labkit control"), selection
    )


def switch_off(lab: Client, is_wanted: Callable[[], bool]) -> Hold:
    """Switch the controllers off while `is_wanted`, and this process lives. Raises LabkitError."""
    return Hold(KubeApi(_context(lab)), is_wanted)


def off(call: Call) -> None:
    """Run `control off` in a terminal, where it lasts as long as the command."""
    hold = switch_off(call.client, lambda: True)
    call.surface.out(f"{OFF}\nMake your moves in another terminal. Ctrl+C switches them on.\n")
    with contextlib.suppress(KeyboardInterrupt):
        hold.join()
    hold.abandon()
    on(call)


def on(call: Call) -> None:
    """Run `control on`."""
    with contextlib.closing(KubeApi(_context(call.client))) as api:
        switch_on(api)
    call.surface.out("The ReplicaSet controller and the scheduler are on.\n")


def create(call: Call) -> None:
    """Run `control create`."""
    with contextlib.closing(_manual_client(call)) as api:
        call.surface.out(f"Right: {_moves(call, api).create(''.join(call.args))}\n")


def bind(call: Call) -> None:
    """Run `control bind`."""
    *pod, node = call.args
    with contextlib.closing(_manual_client(call)) as api:
        call.surface.out(f"Right: {_moves(call, api).bind(''.join(pod), node)}\n")


def churn(call: Call) -> None:
    """Run `control churn`: scale a ReplicaSet and delete Pods while the learner keeps up.

    If the learner then switches the controllers on, they get the same events for comparison.
    """
    with contextlib.closing(_manual_client(call)) as api:
        Referee(call, api, _namespace(call, api)).run()


def _namespace(call: Call, api: KubeApi) -> str:
    return str(call.flags["namespace"] or api.context.namespace)


def _moves(call: Call, api: KubeApi) -> Moves:
    return Moves(api, _namespace(call, api))


def _manual_client(call: Call) -> KubeClient:
    """Return a client of a cluster whose controllers are off. Raises LabkitError."""
    api = KubeClient(_context(call.client), selection=call.selection)
    if not is_manual(api):
        api.close()
        raise Conflict(
            "the ReplicaSet controller and the scheduler are on, and do their work themselves",
            hint="%lab control off",
        )
    return api


def _context(lab: Client) -> KubeContext:
    """Return the context of the lab's cluster, if it has labkit's own control plane."""
    if other := other_cluster(lab.selection):
        raise Conflict(
            f"only the lab's controllers can be switched off, but kubectl uses {other.description}",
            hint="%lab env",
        )
    cluster = lab.json("GET", "/v1/kube")
    if cluster["state"] != "running":
        raise NotFound("no Kubernetes cluster runs in this lab", hint="%lab kube start")
    if "upstream" in cluster:
        raise Conflict(
            "the controllers of the upstream control plane cannot be switched off",
            hint="use a cluster that was started without --upstream",
        )
    return read_context(lab.selection)

"""`%explain SOURCE DESTINATION` and `labkit explain`: the diagnosis of one connection."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface, resume_lesson
from labkit.diagnosis.diagnose import diagnose
from labkit.diagnosis.model import BROWSER, HOST_NAME, Diagnosis, parse_destination
from labkit.diagnosis.practice import concerns_drill, is_advice_paused
from labkit.views.connection.picture import describe

if TYPE_CHECKING:
    from labkit.commands.surface import Surface

TABLE = Command(
    "",
    "[OPTIONS] [SOURCE] DESTINATION",
    """Follow a connection hop by hop, try it once, and show where it fails

SOURCE is a container, a Compose or Swarm service, a task, a Pod, deployment/NAME or, by default,
browser. DESTINATION is what that source connects to: db:5432, dns:53/udp or http://web/cart.

In a notebook, `%explain docker run …` shows how a container starts.""",
    "",
    operands=(1, 2),
    flags="""
--host string          | Host header of the request, for an Ingress or a Gateway
-n, --namespace string | Namespace of the source
""",
)


def explain(argv: Sequence[str], surface: Surface, program: str) -> Diagnosis | None:
    """Return the diagnosis that a line asks for, or None after --help. Raises LabkitError."""
    line = parse_command_line(program, TABLE, argv, surface)
    if line is None:
        return None
    flags, operands = line
    if len(operands) not in (1, 2):
        raise InvalidParameter(
            f"{program} takes a source and a destination", hint=f"{program} web db:5432"
        )
    if is_advice_paused():
        raise Conflict("connections are not diagnosed during an exam", hint="finish the exam first")
    source, text = [BROWSER, *operands][-2:]
    to = parse_destination(text)
    if host := flags["host"].lower():
        if not HOST_NAME.fullmatch(host):
            raise InvalidParameter(f"'{host}' is not a host name", hint="--host shop.example.com")
        to = to._replace(host_header=host)
    result = diagnose(source, to, namespace=flags["namespace"])
    if concerns_drill(result):
        from labkit.practice.drills.cli import count_diagnosis

        if count_diagnosis(shows_fault=result.failure is not None):
            surface.out("In a drill, this counts as a hint.\n")
    return result


def run_in_terminal(argv: Sequence[str]) -> int:
    """Run `labkit explain …`. Return 1 if a hop fails. Raises LabkitError."""
    surface = TerminalSurface()
    if list(argv[:1]) == ["docker"]:
        raise InvalidParameter(
            "the start of a container is drawn only in a notebook", hint="%explain docker run …"
        )
    if "--help" not in argv:
        resume_lesson()
    result = explain(argv, surface, "labkit explain")
    if result is not None:
        surface.out(f"{describe(result)}\n")
    return int(result is not None and result.failure is not None)

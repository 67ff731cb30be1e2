"""Causes of a failure that lie outside the learner's answer, and their remedies.

For example, a correct `docker run -p 8080:80` fails if another program holds port 8080. The learner
is then told so, and the attempt does not count as a mistake.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from labkit.base.errors import LabkitError
from labkit.base.files.disk_space import require_free_space
from labkit.client.lesson_labs import spare_ports
from labkit.lessons.outline.lesson import Lesson, Step
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.journal import ChapterJournal
from labkit.lessons.tutor.shared_ports import creating_step, port_holder

# Package managers run inside a build, so their messages are the only record of these failures.
_NO_SERVER = re.compile(
    r"npm (?:error|ERR!) (?:code (?:ENOTFOUND|EAI_AGAIN|ETIMEDOUT|ECONN\w+|ENETUNREACH|E50\d)"
    r"|404 .*\.tgz)|no npm registry is reachable|was started with --offline"
    r"|\b[EW]: Failed to fetch |Temporary failure resolving|temporary error \(try again later\)"
    r"|Retrying \(Retry\(total=0|toomanyrequests|LABKIT_OFFLINE=images to get stand-ins"
)
_NO_PACKAGE = (
    r"(?m)No matching distribution found for ([\w.-]+)$",
    r"(?s)apt(?:-get)? update.*?Unable to locate package ([\w.+-]+)",
    r"([\w.+-]+) \(no such package\)",
)
_TAKEN_PORT = re.compile(
    r"Bind for \S+:(\d+) failed: port is already allocated"
    r"|bind host port (?:for )?\S+?:(\d+)\b.*address already in use"
)
_FETCH = "`labkit images fetch` keeps the course's downloads for days without a network."


class Obstacle(NamedTuple):
    """Why a step cannot be judged, as a clause, and what to do about it."""

    reason: str
    remedy: str = ""
    """Without a remedy, the card has the button that leads back to the step (`way_back`)."""
    is_certain: bool = True
    """Whether it explains the failure. Otherwise the answer may be wrong too."""


def find_obstacle(
    world: Attempt, lesson: Lesson, step: Step, journal: ChapterJournal, evidence: str
) -> Obstacle | None:
    """Return what has kept a step from working, given the text of its failure."""
    try:
        require_free_space("continue", world.selection.paths.home)
    except LabkitError:
        return Obstacle("the disk is full", "Free some space first (`%lab status` shows how).")
    try:
        obstacle = _missing_image(world, lesson, journal, evidence)
        obstacle = obstacle or _taken_port(world, lesson, step, evidence)
    except LabkitError:  # an engine that does not answer is reported by the caller
        obstacle = None
    return obstacle or missing_package(lesson, evidence) or _later_part(step, journal)


def _missing_image(
    world: Attempt, lesson: Lesson, journal: ChapterJournal, evidence: str
) -> Obstacle | None:
    failed = journal.attempted - journal.done
    has_setup_failed = any(step.id in failed and not step.gap for step in lesson.steps)
    for image in journal.missing_images:
        is_involved = has_setup_failed or image.partition(":")[0] in evidence
        if is_involved and world.run(f"docker image inspect {image}").exit_code:
            return Obstacle(
                f"the lab could not get the image `{image}`",
                f"Connect to a network, and run this part's first cell again. {_FETCH}",
            )
    return None


def missing_package(lesson: Lesson, evidence: str) -> Obstacle | None:
    """Return the obstacle if `evidence` shows a failed download, or None.

    A missing package counts only if the chapter installs it. Any other name may be a typo.
    """
    remedy = f"Connect to a network, and try again. {_FETCH}"
    code = "\n".join(step.source for step in lesson.steps)
    installed = " ".join(re.findall(r"(?:\binstall|apk add) ([^\n&;]*)", code)).lower().split()
    for pattern in _NO_PACKAGE:
        names = re.findall(pattern, evidence)
        if names and all(name.lower() in installed for name in names):
            return Obstacle(f"the lab could not get the package `{names[0]}`", remedy)
    return Obstacle("a download failed", remedy) if _NO_SERVER.search(evidence) else None


def _taken_port(world: Attempt, lesson: Lesson, step: Step, evidence: str) -> Obstacle | None:
    match = _TAKEN_PORT.search(evidence)
    # If another program holds a lesson's port, the container gets a spare one without an error. The
    # cell's request then reaches the other program.
    ports = [str(world.variables.get(name)) for name in re.findall(r"\{(\w+)\}", step.source)]
    foreign = [port for port in spare_ports(world.selection.paths) if str(port) in ports]
    if match and match[2]:
        foreign.append(int(match[2]))
    if foreign:
        return Obstacle(
            f"another program on this machine holds port {foreign[0]}",
            "End that program (`ss -ltnp` names it), and try again.",
        )
    if match is None:
        return None
    port = int(match[1])
    holder = port_holder(world, port)
    if holder is None or creating_step(world, lesson, holder) == step:
        return None  # the answer itself publishes the port twice
    return Obstacle(
        f"the container `{holder.name}` holds port {port}",
        f"Stop it with `docker stop {holder.name}`, and try again.",
    )


def _later_part(step: Step, journal: ChapterJournal) -> Obstacle | None:
    if step.part >= journal.part:
        return None
    return Obstacle(
        f"the lab has gone on to part {journal.part}, and may lack what this step assumes",
        is_certain=False,
    )

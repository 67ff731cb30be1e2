"""The checks of exercise 25."""

import re
from collections.abc import Iterator
from functools import partial
from itertools import takewhile
from pathlib import PurePosixPath
from typing import Any

from labkit.checks import (
    ExecResult,
    Missing,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_all,
    expect_base,
    expect_equal,
    expect_in,
    expect_output,
    layer_of,
    recording,
    trial_server,
)
from labkit import incidents as incident

IMAGE = "library:1"
# The container's own name resolves to the address that other containers use.
GET = (
    "import http.client, socket, sys; "
    "client = http.client.HTTPConnection(socket.gethostname(), 8000, timeout=5); "
    "client.request('GET', sys.argv[1]); reply = client.getresponse(); "
    "print('status', reply.status, reply.read().decode())"
)
# It prints the program's file and one of Flask's, wherever the Dockerfile has put them.
FIND = """
import os
for directory, subdirectories, files in os.walk("/"):
    if directory == "/":
        subdirectories[:] = set(subdirectories) - {"proc", "sys", "dev"}
    if "library.py" in files and "migrations" in subdirectories:
        print(os.path.join(directory, "library.py"))
    if directory.endswith("/flask") and "app.py" in files:
        print(os.path.join(directory, "app.py"))
"""


def container_of(world: World, service: str) -> str:
    for container in world.containers(label="com.docker.compose.project=library"):
        is_one_off = container.labels.get("com.docker.compose.oneoff") == "True"
        if container.labels.get("com.docker.compose.service") == service and not is_one_off:
            return container.name
    raise Missing(f"the service {service} of the project library", look="%compose ps -a")


def has_own_image(world: World, container: Any) -> bool:
    """Return whether a service runs the student's image. Compose names one that it builds."""
    is_named = container.image.rpartition("/")[2].startswith("library")
    return bool(is_named or container.details["Image"] == world.image(IMAGE)["Id"])


def get(world: World, path: str) -> ExecResult:
    return world.exec(container_of(world, "catalog"), ["python", "-c", GET, path])


def expect_order(world: World, paths: list[str]) -> Verdict:
    """Test that the image has Flask, and the program in a later layer."""
    layers = {path: layer_of(world, IMAGE, path) for path in paths}
    program = [layer for path, layer in layers.items() if path.endswith("library.py")]
    packages = [layer for path, layer in layers.items() if path.endswith("app.py")]
    # A file that is copied again hides its first copy, but the build's cache depends on that too.
    steps = reversed(world.build_steps(IMAGE))
    early_steps = takewhile(lambda step: not re.search(r"RUN .*install.* -r", step), steps)
    copies_all = any(re.match(r"(COPY|ADD)( --\S+)* (\./?|\*) ", step) for step in early_steps)
    return expect(
        program and packages and max(packages) < min(program) and not copies_all,
        expected="the packages of requirements.txt, then the program",
        found="the program comes first" if program and packages else "one of them is missing",
        look=f"%docker history {IMAGE}",
    )


def database_of(container: Any) -> tuple[str, PurePosixPath]:
    """Return the named volume that holds a container's database, or "", and the file's path."""
    directory = dig(container.details, "Config", "WorkingDir") or "/"
    path = PurePosixPath(directory, container.env.get("LIBRARY_DB", "library.db"))
    for mount in container.details["Mounts"]:
        is_named = not re.fullmatch(r"([0-9a-f]{64})?", mount.get("Name", ""))
        if is_named and path.is_relative_to(mount["Destination"]):
            return mount["Name"], path.relative_to(mount["Destination"])
    return "", path


@check(
    title="Level 1: the image serves without root, and caches its packages",
    level=1,
    points=3,
    out_of=3,
    cell="level-1",
    hint=[
        "pip needs only requirements.txt. The program's `--help` has the option for the address.",
        "Example: `RUN mkdir /cache && chown 1234 /cache`, and after it `USER 1234`.",
    ],
)
def image(world: World) -> Iterator[Verdict]:
    config = world.image(IMAGE)["Config"]
    user = (config.get("User") or "root").partition(":")[0]
    has_user = expect(
        user.isdecimal() and int(user), expected="a numeric user, not root", found=user
    )
    first_words = (config.get("Entrypoint") or config.get("Cmd") or [])[:2]
    is_exec_form = expect(
        first_words != ["/bin/sh", "-c"], expected="a command in exec form", found="the shell form"
    )
    with recording(), world.disturber.trial_container(IMAGE) as idle:
        can_write = world.exec(idle, ["touch", "/data/books.db"])
        paths = world.exec(idle, ["python", "-c", FIND]).stdout.splitlines()
    yield has_user and expect(
        can_write.exit_code == 0, expected="its user can write to /data", found=can_write.output
    )
    yield expect_base(world, IMAGE, "python:3.15-slim") and expect_order(world, paths)
    with trial_server(world, IMAGE) as trial, recording():
        page = world.exec(trial, ["python", "-c", GET, "/"])
    yield is_exec_form and expect(
        "status 200" in page.stdout,
        expected="the default command serves on port 8000 of all interfaces",
        found=page.output.strip().rpartition("\n")[2],
    )


@check(
    title="Level 2: the catalog starts after its migrations, with its data in a volume",
    level=2,
    points=3,
    out_of=4,
    cell="level-2",
    hint=[
        "Read `%compose logs`. Both services need the same volume and the same LIBRARY_DB.",
        "Below `depends_on`, name the service, and below that write its `condition`, as in 25.3.",
    ],
)
def project(world: World) -> Iterator[Verdict]:
    catalog = world.container(container_of(world, "catalog"))
    dependencies = catalog.labels.get("com.docker.compose.depends_on", "")
    yield expect_in("schema:service_completed_successfully", dependencies, look="%compose config")
    volume, path = database_of(catalog)
    yield expect(volume, expected="the database is in a named volume", found=f"{path} is not")
    schema = world.container(container_of(world, "schema"))
    yield (
        expect_all(
            (schema, catalog),
            partial(has_own_image, world),
            expected=f"both services use {IMAGE}",
            describe=lambda container: container.image,
        )
        and expect_equal(f"{schema.state} ({schema.exit_code})", "exited (0)")
        and expect_in("migrate", " ".join(schema.command))
        and expect(
            not volume or database_of(schema) == (volume, path),
            expected="schema migrates the database of catalog",
            found="it has another one",
        )
    )
    answers = eventually(lambda: expect_output(get(world, "/"), "Town library"), 15)
    yield answers and expect_output(get(world, "/books"), "status 200")


@check(
    title="Level 3: the booking system is repaired",
    level=3,
    points=3,
    cell="incident-repair",
    hint=incident.hints("containerizing"),
    wait_s=5,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "containerizing")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-evidence",
    hint=incident.hints("containerizing", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "containerizing")

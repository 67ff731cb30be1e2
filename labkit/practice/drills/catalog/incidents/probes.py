"""Probes that tell a repair from a fixed output, a stub or a changed program.

None shows its commands to the learner, because they would say where to look.
"""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Iterator, Mapping, Sequence

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import Container
from labkit.practice.drills.model import App, fill


def succeeds(app: App, role: str, script: str) -> bool:
    """Return whether a shell script succeeds in each instance of a role."""
    with recording():
        return not any(result.exit_code for result in app.run(role, script))


def expect_unchanged(
    app: App, role: str, container: Container, command: Sequence[str], files: Mapping[str, str]
) -> Iterator[Verdict]:
    """Yield whether a container of a role was started with `command`, and the role has `files`.

    The image's name proves neither: it can be built again, and a container's files can be replaced.
    """
    yield expect(
        container.command[: len(command)] == list(command),
        expected="",
        found=f"<{role}> runs another program",
    )
    for path, text in files.items():
        with recording():
            results = app.run(role, f"cat {path}")
        # `build_script` adds that line.
        contents = {result.stdout.removeprefix("#!/bin/sh\n") for result in results}
        yield expect(
            contents == {fill(text, app.values)},
            expected="",
            found=f"the program of <{role}> was changed",
        )


def expect_relayed(app: App, source: str, files: str, role: str, request: str) -> Verdict:
    """Return whether `request` in a role prints a line that the `files` of `source` just got."""
    mark = secrets.token_hex(4)
    with recording():
        app.run(source, f'for file in {files}; do echo {mark} >> "$file"; done')
        try:
            results = app.run(role, request)
        finally:
            app.run(source, f"sed -i /{mark}/d {files}")
    return expect(
        all(mark in result.stdout for result in results),
        expected="",
        found=f"a change in <{source}> does not arrive",
    )


def expect_notices_errors(app: App, container: Container, page: str) -> Verdict:
    """Return whether a container's health check fails while its server lacks the file `page`."""
    kind, *words = (container.details["Config"].get("Healthcheck") or {}).get("Test") or ["NONE"]
    command = shlex.join({"CMD-SHELL": ["sh", "-c", *words], "CMD": words}.get(kind, ["true"]))
    # All of it is one exec, so that the page returns even if we are killed. A read-only container
    # cannot be probed in this way.
    script = f"""mv {page} {page}.off || exit 1
        timeout 5 {command}; status=$?
        mv {page}.off {page}; exit $status"""
    with recording():
        result = app.world.exec(container.id, ["sh", "-c", script])
    return expect(
        result.exit_code, expected="", found="no health check notices when the server fails"
    )

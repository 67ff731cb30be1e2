"""What the incidents of exercises 01 to 07 share: a few containers on one host, and no network."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.model import App


def draw_numbers(*names: str) -> Callable[[Random, Mapping[str, str]], dict[str, object]]:
    """Return a scene's `draw` that gives each name another number of five digits."""

    def draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
        return dict(zip(names, random.sample(range(10_000, 60_000), len(names)), strict=True))

    return draw


def expect_own_program(app: App, name: str, image: str) -> Iterator[Verdict]:
    """Yield whether a container has an image, and has not replaced that image's entrypoint."""
    details, wanted = app.world.inspect(name), app.world.image(image)
    yield expect(details["Image"] == wanted["Id"], expected=image, found="it has another image")
    yield expect(
        details["Config"].get("Entrypoint") == wanted["Config"].get("Entrypoint"),
        expected=f"the program of {image}",
        found="it runs another program",
    )


def expect_status(app: App, status: str) -> Iterator[Verdict]:
    """Yield whether the container `<app>` runs its program, whose log ends with `status`.

    No verdict quotes the log, which the student is to read.
    """
    container = app.world.container(app["app"])
    yield expect(container.running, expected="it runs", found="it does not run")
    yield from expect_own_program(app, container.name, f"{container.name}:1")
    yield expect(
        app.world.logs(container.name).rstrip().endswith(status),
        expected=f"its log ends with: {status}",
        found="it runs, but has not got that far",
    )

"""What a learner can destroy for good in an incident on Docker, and how that is established."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from labkit.practice.drills.model import App, fill

OWN_COPY = "so only a copy of your own could still help."
"""The end of a sentence on a loss. A learner may have kept the thing in a file or an output."""


def loss_of(texts: Mapping[str, str]) -> Callable[[App], str]:
    """Return a scene's `loss`. `texts` has, for each thing's name, a text that only it has."""
    return partial(_describe_loss, texts)


def loss_of_program(service: str, path: str, text: str) -> Callable[[App], str]:
    """Return the `loss` of a program with `text`, which `build_script` has put into an image.

    The build cache keeps a copy, but no command takes it out of there.
    """

    def describe(app: App) -> str:
        world, needle = app.world, fill(text, app.values).encode()
        for image in (summary["Id"] for summary in world.images()):
            if path in " ".join(world.build_steps(image)) and world.layers_holding(image, needle):
                return ""
        return fill(f"No image has the program of {service} any more, {OWN_COPY}", app.values)

    return describe


def _describe_loss(texts: Mapping[str, str], app: App) -> str:
    for name, text in texts.items():
        if app.world.is_nowhere(fill(text, app.values)):
            sentence = f"No container, image or volume has {name} any more, {OWN_COPY}"
            return fill(sentence, app.values)
    return ""

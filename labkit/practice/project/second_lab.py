"""A temporary lab for a trial that a program drives itself, which the sandbox cannot contain."""

from __future__ import annotations

from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.locked_images import prefer_locked
from labkit.grading.sandbox.temporary_lab import TemporaryLab, run_labkit
from labkit.lessons.checks.state.errors import CannotJudge


class SecondLab(TemporaryLab):
    """A lab that binds no port of the machine. Raises CannotJudge if it does not start."""

    def __init__(self) -> None:
        super().__init__()
        if error := run_labkit(self.paths, "up", LABKIT_PUBLISH_ON="none"):
            raise CannotJudge(f"cannot start a lab for the trial: {error}", hint="labkit doctor")

    def fetch(self, image: str) -> None:
        """Copy an image from the user's lab, or else pull it. Raises CannotJudge."""
        prefer_locked(image)
        archive = str(self.directory / "image.tar")
        error = run_labkit(LabPaths.from_environment(), "docker", "save", "-o", archive, image)
        command = ["pull", image] if error else ["load", "-i", archive]
        if error := run_labkit(self.paths, "docker", *command):
            raise CannotJudge(f"the image {image} is not available: {error}")

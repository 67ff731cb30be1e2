"""A temporary lab for a trial that a program drives itself, which the sandbox cannot contain."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import weakref
from pathlib import Path

from labkit.base.paths import LabPaths
from labkit.judging.checks import CannotJudge

__all__ = ["SecondLab", "lab_environment"]


class SecondLab:
    """A lab that binds no port of the machine. It is deleted by `close`, or with this object."""

    def __init__(self) -> None:
        self._directory = Path(tempfile.mkdtemp(prefix="labkit-trial-"))
        self.paths = LabPaths(self._directory / "home", self._directory / "run")
        self.close = weakref.finalize(self, _delete, self.paths)
        if error := _run(self.paths, "up", LABKIT_PUBLISH_ON="none"):
            raise CannotJudge(f"cannot start a lab for the trial: {error}", hint="labkit doctor")

    def fetch(self, image: str) -> None:
        """Copy an image from the user's lab, or else pull it. Raises CannotJudge."""
        archive = str(self._directory / "image.tar")
        error = _run(LabPaths.from_environment(), "docker", "save", "-o", archive, image)
        command = ["pull", image] if error else ["load", "-i", archive]
        if error := _run(self.paths, "docker", *command):
            raise CannotJudge(f"the image {image} is not available: {error}")


def lab_environment(paths: LabPaths) -> dict[str, str]:
    """Return an environment for this lab, whatever engine or cluster the user has selected."""
    env = {k: v for k, v in os.environ.items() if not k.startswith(("DOCKER_", "COMPOSE_"))}
    env["LABKIT_HOME"] = str(paths.home)
    env["LABKIT_RUN"] = str(paths.run)
    env["DOCKER_HOST"] = f"unix://{paths.docker_socket}"
    env["KUBECONFIG"] = str(paths.kubeconfig)
    return env


def _run(paths: LabPaths, *arguments: str, **variables: str) -> str:
    """Run a labkit command, and return its error, or "" if it succeeds."""
    process = subprocess.run(
        [sys.executable, "-P", "-m", "labkit.cli", *arguments],
        env=lab_environment(paths) | variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        errors="replace",
        check=False,
    )
    if not process.returncode:
        return ""
    return process.stderr.strip() or f"exit status {process.returncode}"


def _delete(paths: LabPaths) -> None:
    if error := _run(paths, "reset", "--force"):
        print(f"labkit: cannot delete the trial's lab in {paths.home}: {error}", file=sys.stderr)
    else:
        shutil.rmtree(paths.home.parent, ignore_errors=True)

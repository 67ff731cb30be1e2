"""The commit or tag of each earlier version, for the tests of what its users stored."""

import subprocess
from pathlib import Path

import pytest

RELEASES = {
    "0.1.0": "774c4c38",
    "0.2.0": "205f6bbe",
    "0.3.0": "3f2cb6b0",
    "0.4.0": "25150eff",
    "0.5.0": "94ad93c5",
    "0.6.0": "1eae78a9",
    "0.7.0": "09cc69e6",
    "0.8.0": "faf89b9e",
    "0.9.0": "ea3029ca",
    "0.10.0": "c52f745f",
    "0.11.0": "e30b3214",
}
EVERY_RELEASE = {"first": "21134b6", **RELEASES}
"""Also the one that had no clusters yet, whose version was 0.1.0 too."""
LAST_RELEASE = list(RELEASES.values())[-1]
LAST_TWO = dict(list(RELEASES.items())[-2:])
"""The releases whose published courses run here."""


def since(version: str) -> list[str]:
    """Return the commits of this release and of the later ones."""
    return list(RELEASES.values())[list(RELEASES).index(version) :]


def extract(commit: str, folder: Path, *paths: str) -> Path:
    """Write these paths of a release into `folder`, and return it."""
    archive = subprocess.run(
        ["git", "archive", commit, *paths],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        check=False,
    )
    if archive.returncode:
        pytest.skip("needs the repository's history")
    subprocess.run(["tar", "x"], cwd=folder, input=archive.stdout, check=True)
    return folder

"""Make the changes that a release needs: `python -m tests.tools.prepare_release 0.9.0`.

A second run changes nothing, which is how the release workflow checks a tagged commit.
"""

from __future__ import annotations

import argparse
import re
import runpy
from pathlib import Path

from labkit.instructor.authoring.course.released_ids import record_ids
from labkit.records.course.course_config import load_course

ROOT = Path(__file__).resolve().parents[2]
VERSION_FILE = "labkit/base/version.py"
RELEASES_FILE = "tests/support/releases.py"
NOTES_FILE = "CHANGELOG.md"


def numbers(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]


def replace_text(path: Path, old: str, new: str) -> None:
    path.write_text(path.read_text("utf-8").replace(old, new, 1), "utf-8")


def prepare(root: Path, version: str) -> None:
    """Raise the version, and record the cell IDs. Raises ValueError for an unusable version."""
    previous = runpy.run_path(str(root / VERSION_FILE))["__version__"]
    if not re.fullmatch(r"\d+\.\d+\.\d+", version) or numbers(version) < numbers(previous):
        raise ValueError(f"give three numbers, such as {previous} or a later version")
    if version != previous:
        replace_text(root / VERSION_FILE, f'"{previous}"', f'"{version}"')
        replace_text(root / NOTES_FILE, "\n## Unreleased\n", f"\n## {version}\n")
        if previous not in runpy.run_path(str(root / RELEASES_FILE))["RELEASES"]:
            replace_text(root / RELEASES_FILE, "\n}\n", f'\n    "{previous}": "v{previous}",\n}}\n')
    # Students' progress is stored under these IDs, and a test fails if a later change loses one.
    record_ids(load_course(root))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version")
    version = parser.parse_args().version
    try:
        prepare(ROOT, version)
    except ValueError as error:
        parser.error(f"cannot prepare the release {version}: {error}")
    print(f"Prepared. Commit the changes, then: git tag v{version} && git push origin v{version}")


if __name__ == "__main__":
    main()

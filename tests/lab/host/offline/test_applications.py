"""Small applications in the shape that courses use: they build and answer, then again offline.

The first time the lab may ask registries for packages, which it keeps; the second time it is
started with --offline and builds without its cache. What cannot be had the first time is a reason
to skip.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, private_lab

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]

FOLDER = Path(__file__).parent / "applications"
APPLICATIONS = {
    "balancer": (80, "The balancer answers"),
    "builder": (8000, "Two stages of Python answer"),
    "celery": (8000, "Celery answers"),
    "compiled": (8000, "A program alone answers"),
    "cron": (80, "Cron answers"),
    "django": (8000, "Django answers, 0 users"),
    "export": (80, "The export answers"),
    "express": (3000, "Express answers"),
    "flask": (8000, "Flask answers"),
    "locked": (3000, "A lock file answers after 2h"),
    "pages": (8000, "The pages' Dockerfiles answer: a site, 8388608 bytes"),
    "php": (80, "PHP answers /"),
    "react": (80, "React answers"),
    "scoped": (80, "Scoped packages answer"),
    "templates": (8080, "Templates answer at /"),
    "typescript": (3000, "Two stages of Node answer"),
    "uvicorn": (8000, "FastAPI answers"),
    "wordpress": (80, "WordPress"),
}
NOT_TO_BE_HAD = re.compile(
    r"cannot build the .*|No matching distribution found.*|.*404 .* - GET .*"
    r"|Failed to (?:fetch|download) .*|E: (?:Unable to locate package|Package) .*"
    r"|.*Couldn't find package.*"
)


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="images") as lab:
        yield lab


def compose(lab: Lab, name: str, *args: str, seconds: float = 600) -> tuple[int, str]:
    result = subprocess.run(
        [sys.executable, "-m", "labkit.cli", "compose", "-p", f"app-{name}", *args],
        cwd=FOLDER / name, env=lab.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, timeout=seconds, check=False,
    )  # fmt: skip
    return result.returncode, result.stdout


def page(lab: Lab, name: str, port: int, message: str) -> str:
    """What the application answers, once it says `words`."""
    deadline = time.monotonic() + 120
    output = ""
    while time.monotonic() < deadline:
        where = compose(lab, name, "port", "web", str(port))[1].strip()
        address = f"http://127.0.0.1:{where.rpartition(':')[2]}/"
        try:
            with urllib.request.urlopen(address, timeout=60) as answer:
                output = answer.read().decode()
        except (urllib.error.URLError, OSError, ValueError) as error:
            output = str(error)
        if message in output:
            return output
        time.sleep(0.5)
    raise AssertionError(f"{output}\n{compose(lab, name, 'logs')[1][-4000:]}")


@pytest.mark.parametrize("name", APPLICATIONS)
def test_an_application_builds_and_answers(lab: Lab, name: str) -> None:
    assert sorted(APPLICATIONS) == sorted(os.listdir(FOLDER))
    if lab.settings["LABKIT_OFFLINE"] != "images":  # a test before this one was stopped
        lab.down()
        lab.settings["LABKIT_OFFLINE"] = "images"
        lab.start()
    try:
        for options in ((), ("--offline",)):
            if options:
                compose(lab, name, "down", "-v")
                lab.down()
                lab.settings["LABKIT_OFFLINE"] = "1"
                lab.start()
            code, output = compose(lab, name, "build", *(("--no-cache",) if options else ()))
            if code == 0:
                code, output = compose(lab, name, "up", "-d")
            missing = NOT_TO_BE_HAD.search(output)
            if code and missing and not options:
                pytest.skip(missing[0])
            assert code == 0, output[-4000:]
            page(lab, name, *APPLICATIONS[name])
    finally:
        compose(lab, name, "down", "-v")
        if lab.settings["LABKIT_OFFLINE"] == "1":
            lab.down()
            lab.settings["LABKIT_OFFLINE"] = "images"
            lab.start()

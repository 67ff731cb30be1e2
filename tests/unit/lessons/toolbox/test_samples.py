"""The sample applications, and the behaviour of the shop that the lessons rely on."""

import re
import shutil
import socket
import subprocess
import sys
from contextlib import closing, contextmanager
from http.client import HTTPConnection

import pytest

import labkit
from labkit.base.errors import NotFound
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.toolbox.samples import SAMPLES
from tests.course.exercises.recorded_answers import exercise_directory


@contextmanager
def shop(**settings):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    env = {"HOST": "127.0.0.1", "PORT": str(port), **settings}
    argv = [sys.executable, "-u", SAMPLES / "shop" / "shop.py"]
    with subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert "listens" in process.stdout.readline()
            yield process, port
        finally:
            process.kill()


def send(port, path, body=None):
    connection = HTTPConnection("127.0.0.1", port, timeout=30)
    connection.request("POST" if body else "GET", path, body)
    return connection


def answer(connection):
    with closing(connection):
        response = connection.getresponse()
        return response.status, response.read().decode().strip()


def test_a_second_copy_keeps_edits_and_restores_missing_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    labkit.sample("shop")
    (tmp_path / "shop/shop.py").write_text("mine")
    (tmp_path / "shop/Dockerfile").unlink()
    labkit.sample("shop")
    assert (tmp_path / "shop/shop.py").read_text() == "mine"
    assert (tmp_path / "shop/Dockerfile").read_text().startswith("FROM")
    with pytest.raises(NotFound):
        labkit.sample("..")


def test_the_samples_run_the_images_that_released_exercises_list():
    """The grader has only the listed images, so another image needs a sample with another name."""
    images = set()
    for path in [*SAMPLES.rglob("Dockerfile"), *SAMPLES.rglob("*.yaml")]:
        for image in re.findall(r"(?m)^(?:FROM| *image:) ([a-z]\S+)", path.read_text()):
            images.add(f"{path.relative_to(SAMPLES).parts[0]} {image}")
    assert images == {
        "airport shop:1",
        "company shop:1",
        "keystore redis:8",
        "production node:26-slim",
        "production postgres:17",
        "release registry:3",
        "shop busybox:1.38-musl",
        "shop python:3.15-slim",
        "voting python:3.15-slim",
    }


def test_an_exercise_from_before_the_samples_new_registry_gets_that_image(tmp_path):
    both = ("registry:2", "registry:3")
    for number, expected in (("26", both), ("06", both), ("07", ("registry:2",))):
        source = exercise_directory(number)
        folder = shutil.copytree(source, tmp_path / source.name)
        (folder / "exercise.toml").write_text('images = ["registry:2"]')
        assert Exercise.load(folder).images == expected


def test_the_shop_finishes_its_requests_on_sigterm():
    with shop(DELAY="0.3", VERSION="2") as (process, port):
        connections = [send(port, "/") for _ in range(30)]
        process.terminate()
        assert set(map(answer, connections)) == {(200, "shop, version 2")}
        assert process.wait(30) == 0


def test_the_shop_stores_orders_and_fails_as_told(tmp_path):
    with shop(DATA_DIR=str(tmp_path)) as (process, port):
        assert answer(send(port, "/orders", "tea"))[0] == 201
        assert answer(send(port, "/orders")) == (200, "tea")
        for fault, statuses in {"unready": [503, 200, 503], "errors": [500] * 3}.items():
            answer(send(port, "/fault", fault))
            assert [answer(send(port, path))[0] for path in ("/", "/health", "/ready")] == statuses
        answer(send(port, "/fault", "crash"))
        assert process.wait(30) == 1

"""Lines that work in a terminal work in a cell."""

import os
from unittest import mock

import pytest

from tests.lab.conftest import private_lab
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.clean_home]


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    home = tmp_path_factory.mktemp("user")
    with private_lab() as lab:
        variables = {k: v for k, v in lab.env.items() if k != "DOCKER_HOST"}
        with mock.patch.dict(os.environ, variables, clear=True):
            kernel = Kernel(home)
        kernel.run("%load_ext labkit\n%docker run -d --init --name box busybox sleep 1d")
        yield lambda source, **options: kernel.run(source, **options).text
        kernel.close()


def test_pwd_follows_the_directory(run):
    run("import os\nos.mkdir('site')\nos.chdir('site')\nopen('page', 'w').close()")
    assert run("%docker run --rm -v ${PWD}:/www busybox ls /www") == "page\n"
    compose_file = "services: {a: {image: busybox, volumes: ['${PWD}:/www']}}"
    assert "/site\n" in run(f"%%compose config\n{compose_file}")


@pytest.mark.parametrize(
    "source",
    [
        "%docker exec $(%docker ps -q) expr 6000 + 42",
        '%docker ps | cat && %docker exec "$(%docker ps -q)" expr 6000 + 42',
        "docker ps\ndocker exec box \\\n  expr 6000 + 42",
        "%docker exec -it box expr 6000 + 42",
        "%docker exec -it box sh -c 'cat; expr 6000 + 42' | cat",
        "lines = %docker run -it --rm busybox expr 6000 + 42\nprint(lines)",
        "%%compose run -it --rm a expr 6000 + 42\nservices: {a: {image: busybox}}",
    ],
)
@pytest.mark.parametrize("frontend", [True, False])
def test_the_line_runs(run, source, frontend):
    assert "6042" in run(source, frontend=frontend).splitlines()


def test_a_shell_that_gets_no_terminal_does_not_report_success(run):
    assert "exit code 1" in run("%docker exec -it box sh")


def test_a_build_on_a_shell_line_prints_each_step_once(run):
    output = run("!printf 'FROM busybox\\nRUN sleep 0.5' | labkit docker build -")
    assert output.count("RUN sleep") == 1


def test_a_failed_shell_line_points_to_the_lab_host(run):
    run("%docker run --rm -v habit-notes:/v busybox sh -c 'echo milk > /v/list'")
    advice = run("!cat /var/lib/docker/volumes/habit-notes/_data/list")
    assert run(advice.split("`")[-2]) == "milk\n"
    run("address = %docker exec box hostname -i")
    # The option makes curl fail before it sends anything from this machine.
    assert "the address of box" in run("!curl --no-such-option {address}")
    assert "try next" not in run("!cat absent")

"""After `%swarm up`, Swarm's commands find a manager, and every node is a Docker context."""

import json
import os
import subprocess
import sys
from unittest import mock

import pytest

from tests.lab.conftest import need_docker, private_lab
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.slow, pytest.mark.namespaces, pytest.mark.clean_home]
OWN_CONFIG = '{"psFormat": "{{.Names}}"}'
NAME = "info -f '{{.Name}}'"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("user")
    (folder / ".docker").mkdir()
    (folder / ".docker/config.json").write_text(OWN_CONFIG)
    yield folder
    assert os.listdir(folder / ".docker") == ["config.json"]
    assert (folder / ".docker/config.json").read_text() == OWN_CONFIG


@pytest.fixture(scope="module")
def environment(home):
    with private_lab() as lab:
        variables = {k: v for k, v in lab.env.items() if not k.startswith("DOCKER_")}
        yield {**variables, "HOME": str(home)}


@pytest.fixture(scope="module")
def run(environment, home):
    with mock.patch.dict(os.environ, environment, clear=True):
        kernel = Kernel(home)
    kernel.run("%load_ext labkit\n%swarm up --managers 1 --workers 1 --clock fast")
    yield lambda source: kernel.run(source).text
    kernel.close()


def test_commands_for_a_manager_go_to_one_and_say_so(run):
    for line in ("%docker node ls", "%docker node ls | cat", "!labkit docker node ls"):
        output = run(line)
        assert "sent to manager-1" in output
        assert "worker-1" in output
    assert run("ids = !labkit docker node ls -q\nprint(len(ids))") == "2\n"
    run("%docker network create -d overlay mesh")
    assert "mesh" in run("%docker -c manager-1 network ls")
    assert "managers have mesh: `%swarm network ls`" in run("%docker network ls")


def test_the_swarm_magic_forwards_dockers_words_and_shows_the_line(run):
    output = run("%swarm join-token -q worker")
    assert "`docker --context manager-1 swarm join-token -q worker`" in output
    assert "SWMTKN" in output
    assert run("rows = %swarm node ls\nprint(len(rows))") == "2\n"
    assert "worker-1" in run("!labkit swarm node ls")
    assert "already part of a swarm" in run("%swarm init")
    assert "try next: %swarm service scale" in run("%swarm scale web=2")
    run("password = 'hunter2'")
    assert "hunter2" not in run("%%swarm config create -l key={password} note -\ntext")
    assert "key=hunter2" in run("%swarm config inspect --pretty note | cat")


def test_lab_open_links_to_the_published_port_of_a_service(run):
    assert "No such container" in run("%lab open site")
    run("%docker service create -d --name site --replicas 0 --no-resolve-image busybox")
    assert "does not publish port 80" in run("%lab open site")
    port = int(run("import labkit; print(labkit.free_port('site'))"))
    run(f"%docker service update -q --publish-add {port}:8000 site")
    assert f"http://site.localhost:{port}/" in run("%lab open site")
    assert "does not publish port 81" in run("%lab open site:81")
    run("%docker service rm site")


@pytest.mark.parametrize(("context", "expected"), [("removed", "None"), ("worker-1", "worker-1")])
def test_leaving_a_chapter_forgets_only_a_context_that_is_gone(run, context, expected):
    assert "exit code" not in run(f"%env DOCKER_CONTEXT={context}\n%lab leave 12")
    assert run("import os; print(os.environ.pop('DOCKER_CONTEXT', None))").strip() == expected


def test_other_commands_and_chosen_engines_keep_their_target(run):
    assert run("%docker info -f '{{.Swarm.LocalNodeState}}'") == "inactive\n"
    for context in ("default", "worker-1"):
        assert "not a swarm manager" in run(f"%docker --context {context} node ls")
    assert "a second swarm" in run("%docker swarm init")
    assert "manager-1" not in run("%docker node ls\n%docker swarm leave --force")


def test_a_selected_node_is_current_until_it_is_removed(run):
    run("%lab nodes add spare\n%docker context use spare")
    assert "spare *" in run("%docker context ls")
    assert run(f"%docker {NAME}\n!docker {NAME}").split() == ["spare", "spare"]
    assert "is a node of the lab" in run("%docker context rm spare")
    assert "node spare is stopped" in run("%lab nodes stop spare\n%docker ps")
    run("%lab nodes rm spare")
    assert run("%docker context show") == "default\n"


def test_eval_selects_an_engine_for_later_cells(run):
    run('!eval "$(labkit env --node worker-1)"')
    assert run(f"%docker {NAME}") == "worker-1\n"
    assert "no node 'absent'" in run("!eval $(docker-machine env absent)")
    run("!eval $(docker-machine env -u)")
    assert "sent to manager-1" in run("%docker service ls")


def test_the_real_client_has_the_contexts_and_the_users_settings(run, environment):
    need_docker()
    script = f"""eval $({sys.executable} -m labkit.cli env)
        docker --context worker-1 {NAME} && docker context use worker-1 >/dev/null
        cat "$DOCKER_CONFIG/config.json"
    """
    output = subprocess.check_output(["sh", "-c", script], env=environment, text=True)
    name, _, config = output.partition("\n")
    assert name == "worker-1"
    assert json.loads(config)["psFormat"] == "{{.Names}}"


def test_without_a_running_manager_the_error_does_not_suggest_a_new_swarm(run):
    output = run("%lab nodes stop manager-1\n%docker node ls\n%lab nodes start manager-1")
    assert "labkit nodes start manager-1" in output
    assert "swarm init" not in output

"""The lifecycle of lessons' labs: resuming, making room, ports, the trash and the commands."""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client import LabClient, is_daemon_running
from labkit.client.lesson_labs import discard, hold, release, use
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.client.spawn import daemon_environment
from labkit.client.trash import notice
from labkit.commands.lab.lab_list import format_still_running, list_labs
from labkit.commands.lab.reset import reset_labs
from labkit.lessons.copy.open_course import start_lab
from labkit.lessons.tutor.journal import ChapterJournal, journal_path
from labkit.records.labs.labs import all_labs, lab_of
from tests.lab.conftest import need_docker
from tests.lab.daemon.uml.pod_kit import need_kernel

pytestmark = pytest.mark.namespaces


@pytest.fixture
def own(monkeypatch):
    directory = Path(tempfile.mkdtemp(prefix="lkl", dir="/tmp"))
    paths = LabPaths(directory / "home", directory / "run")
    monkeypatch.setenv("LABKIT_HOME", str(paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(paths.run))
    yield paths
    release()
    notice.flush()
    reset_labs(paths)
    leftovers = list(directory.rglob("*"))
    shutil.rmtree(directory)
    assert not leftovers


@pytest.fixture
def no_room(monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_MEMORY", "1m")


def enter(own, number):
    lab = lab_of(f"chapter:{number:02}", own.home.parent, LabPaths.from_environment())
    use(lab)
    return lab


def run(paths, line, status=0):
    command = [sys.executable, "-m", "labkit.cli", *shlex.split(line)]
    result = subprocess.run(
        command, env=daemon_environment(paths), capture_output=True, text=True, timeout=120
    )
    assert result.returncode == status, result.stdout + result.stderr
    return result.stdout + result.stderr


def server(text):
    return f"sh -c 'echo {text} > /tmp/index.html; exec httpd -f -p 8000 -h /tmp'"


def unused_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def page(port):
    with suppress(OSError), closing(HTTPConnection("127.0.0.1", port, timeout=2)) as connection:
        connection.request("GET", "/")
        return connection.getresponse().read().decode().strip()
    return ""


def first_page(port):
    return wait_until(lambda: page(port), 30, every_s=0.1)


def states(lab):
    lines = run(lab.paths, "docker ps -a --format '{{.Names}} {{.State}}'").splitlines()
    return dict(map(str.split, lines))


def cut_power(paths):
    records = [paths.pid_file, *paths.home.glob("hosts/*/docker/containers/*/shim/shim.json")]
    for record in records:
        os.kill(json.loads(record.read_text())["pid"], signal.SIGKILL)
    teardown = [sys.executable, "-m", "labkit.daemon.repair.teardown"]
    subprocess.run(teardown, env=daemon_environment(paths), check=True)
    shutil.rmtree(paths.run)


def test_exactly_the_containers_that_ran_come_back(own):
    lab, port = enter(own, 1), unused_port()
    run(lab.paths, f"docker run -d --rm --name web -p {port}:8000 busybox {server('web')}")
    run(lab.paths, "docker run -d --name sidecar --network container:web busybox sleep 1d")
    run(lab.paths, "docker run -d --name stopped --restart always busybox sleep 1d")
    run(lab.paths, "docker stop -t 0 stopped")
    run(lab.paths, "docker run --name done busybox true")
    run(lab.paths, "docker exec web touch /mine")
    before = states(lab)
    for stop in (take_down, cut_power):
        stop(lab.paths)
        use(lab)
        assert page(port) == "web"
        assert states(lab) == before
    run(lab.paths, "docker exec web ls /mine")
    run(lab.paths, "docker stop -t 0 web")
    assert "web" not in states(lab)


def test_a_port_follows_the_lesson_in_use_unless_the_learner_has_it(own):
    port, labs = unused_port(), []
    publish = f"docker run -d --init --name web -p {port}:8000 busybox"
    for number in (1, 2):
        labs.append(lab := enter(own, number))
        run(lab.paths, f"{publish} {server(lab.name)}")
        assert first_page(port) == lab.name
    for lab in labs:
        use(lab)
        assert page(port) == lab.name
    run(own, f"{publish} {server('own')}")
    run(lab.paths, "docker rm -f web")
    output = run(lab.paths, f"{publish} {server('again')}")
    spare = int(re.search(r"http://localhost:(\d+)", output)[1])
    assert first_page(spare) == "again"
    assert f"use localhost:{spare}" in run(lab.paths, f"explain localhost:{port}", status=1)
    assert "✓ attempt" in run(lab.paths, f"explain http://localhost:{spare}/")
    assert page(port) == "own"
    run(own, "docker rm -f web")
    use(lab)
    assert page(port) == "again"


def test_without_room_a_polled_lab_stops_but_no_busy_or_open_one_and_no_drill(own, no_room):
    busy = enter(own, 1)
    hold(busy)
    idle, previous = enter(own, 2), enter(own, 3)
    use(current := lab_of("practice", own.home.parent, LabPaths.from_environment()))
    assert wait_until(lambda: not is_daemon_running(idle.paths), 60, every_s=0.1)
    time.sleep(1)
    status = json.loads(run(current.paths, "status --json"))
    running = [lab["name"] for lab in status["labs"] if lab["running"]]
    assert running == [busy.name, previous.name, current.name]
    run(current.paths, "down")
    assert not any(is_daemon_running(lab.paths) for lab in all_labs(LabPaths.from_environment()))


def test_a_finished_chapter_stops_when_the_learner_goes_on_and_resumes_with_them(own):
    unfinished, finished = enter(own, 1), enter(own, 2)
    run(finished.paths, "docker run -d --init --name web busybox sleep 1d")
    ChapterJournal(can_stop=False).write(journal_path(unfinished.owner, unfinished.paths))
    ChapterJournal(can_stop=True).write(journal_path(finished.owner, finished.paths))
    use(
        lab_of("practice", own.home.parent, LabPaths.from_environment())
    )  # a drill beside a lesson leaves that lesson open
    time.sleep(4)
    assert is_daemon_running(finished.paths)
    enter(own, 3)
    assert wait_until(lambda: not is_daemon_running(finished.paths), 60, every_s=0.1)
    assert is_daemon_running(unfinished.paths)
    use(finished)
    assert states(finished) == {"web": "running"}


def test_the_personal_lab_outlasts_the_check_of_the_machine_only_if_it_has_work(own, tmp_path):
    start_lab(own, tmp_path)
    assert format_still_running(list_labs(own)) == "labkit: no lab is running.\n"
    run(own, "docker run -d --init --restart always busybox sleep 1d")
    take_down(own)
    start_lab(own, tmp_path)
    enter(own, 1)
    farewell = format_still_running(list_labs(own))
    assert "still run: own, chapter-01" in farewell
    assert "labkit down`" in farewell


@pytest.mark.slow
def test_another_clients_exec_keeps_a_lab_running_until_it_ends(own, no_room):
    need_docker()
    lab = enter(own, 1)
    run(lab.paths, "docker run -d --init --name shell busybox sleep 1d")
    command = ["docker", "-H", f"unix://{lab.paths.docker_socket}", "exec", "-i", "shell", "cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as cat:
        idle, *_ = [enter(own, number) for number in (2, 3, 4)]
        assert wait_until(lambda: not is_daemon_running(idle.paths), 60, every_s=0.1)
        time.sleep(2)
        assert cat.communicate(b"alive")[0] == b"alive"


@pytest.mark.slow
def test_a_push_reaches_the_lessons_registry_on_its_spare_port(own):
    lab = enter(own, 1)
    port = unused_port()
    run(own, f"docker run -d --init -p {port}:8000 busybox {server('own')}")
    output = run(lab.paths, f"docker run -d -p {port}:5000 registry:2")
    assert "in use outside this lesson" in output
    assert wait_until(lambda: "listening" in run(lab.paths, f"docker logs {output[:12]}"), 30)
    run(lab.paths, "docker pull busybox")
    run(lab.paths, f"docker tag busybox localhost:{port}/mine")
    assert "digest: sha256:" in run(lab.paths, f"docker push localhost:{port}/mine")


@pytest.mark.parametrize("kernel", ["machine", pytest.param("own", marks=pytest.mark.slow)])
def test_only_a_port_of_the_learners_labs_gets_a_spare(own, kernel, monkeypatch):
    if kernel == "own":
        monkeypatch.setenv("LABKIT_LINUX", str(need_kernel()))
        monkeypatch.setenv("LABKIT_KERNEL", "own")
    lab = enter(own, 1)
    with socket.create_server(("127.0.0.1", 0)) as other_program:
        port = other_program.getsockname()[1]
        publish = f"docker run -d --init -p {port}:8000 busybox {server('web')}"
        assert "already in use" in run(lab.paths, publish, status=125)
    run(own, publish)
    assert "in use outside this lesson" in run(lab.paths, publish)


@pytest.mark.slow
def test_a_lesson_resumes_and_gives_way_after_a_move_to_its_own_kernel(own, monkeypatch):
    monkeypatch.setenv("LABKIT_LINUX", str(need_kernel()))
    lab, port = enter(own, 1), unused_port()
    publish = f"docker run -d --init -p {port}:8000 busybox"
    run(lab.paths, f"{publish} {server('first')}")
    run(own, "move own")
    use(lab)
    assert first_page(port) == "first"
    second = enter(own, 2)
    assert json.loads(run(second.paths, "status --json"))["kernel"] == "own"
    run(second.paths, f"{publish} {server('second')}")
    assert first_page(port) == "second"
    use(lab)
    assert page(port) == "first"
    monkeypatch.setenv("LABKIT_LESSON_MEMORY", "1m")
    enter(own, 3)
    assert wait_until(lambda: not second.paths.pid_file.exists(), 90, every_s=0.1)


def test_a_discarded_lab_is_restored_whole_and_repaired_with_the_others(own, tmp_path):
    lab = enter(own, 1)
    run(lab.paths, "docker run -d --init --name db -v data:/data busybox sleep 1d")
    run(lab.paths, "docker exec db touch /data/mine")
    discard(lab)
    use(lab)
    assert states(lab) == {}
    item = re.search(r"(\w+) +the lab chapter-01", run(own, "trash"))[1]
    run(own, f"trash restore {item}")
    (lab.paths.home / "nodes.json").write_text("{")
    assert "nodes.json" in run(own, "repair --force")
    use(lab)
    assert run(lab.paths, "docker exec db ls /data") == "mine\n"
    run(own, f"report -o {tmp_path}/report")
    assert "chapter-01: labkitd.log" in (tmp_path / "report").read_text()


@pytest.mark.slow
def test_pods_come_back_without_a_restart(own, no_room):
    lab = enter(own, 1)
    run(lab.paths, "kube start --nodes 2")
    run(lab.paths, f"kubectl run web --image busybox --restart Never -- {server('pod')}")
    run(lab.paths, "kubectl expose pod web --port 8000 --type NodePort")
    run(lab.paths, "kubectl wait pod/web --for condition=Ready")
    port = int(re.search(r":(\d+)", run(lab.paths, "kube service web"))[1])
    other = enter(own, 2)
    run(other.paths, f"docker run -d --init -p {port}:8000 busybox {server('other')}")
    assert first_page(port) == "other"
    for stop in (take_down, cut_power):
        stop(lab.paths)
        use(lab)
        assert page(port) == "pod"
        assert run(lab.paths, "kubectl get pod --no-headers").split()[1:4] == [
            "1/1",
            "Running",
            "0",
        ]
    assert "not everything" not in lab.paths.daemon_log.read_text()
    for number in (2, 3):
        enter(own, number)
    assert wait_until(lambda: not is_daemon_running(lab.paths), 50, every_s=0.1)


@pytest.mark.slow
def test_a_swarm_comes_back_with_the_same_tasks_and_faults(own, no_room):
    lab, port = enter(own, 1), unused_port()
    run(lab.paths, "swarm up --managers 1 --workers 1")
    options = f"--name web --replicas 2 --restart-condition none --init -p {port}:8000"
    options += " --health-cmd 'wget -qO- 127.0.0.1:8000' --health-interval 1s --health-retries 30"
    slow_server = server("task").replace("exec", "sleep 1; exec")
    run(lab.paths, f"docker service create -q {options} busybox {slow_server}")
    run(lab.paths, "nodes add broken")
    run(lab.paths, "chaos kill broken")
    run(lab.paths, "chaos partition broken")
    run(lab.paths, "docker context use manager-1")
    tasks = "docker service ps web --format '{{.ID}} {{.DesiredState}} {{.Error}}'"
    before = run(lab.paths, tasks)
    take_down(lab.paths)
    use(lab)
    assert [page(port) for _ in range(4)] == ["task"] * 4
    assert run(lab.paths, tasks) == before
    task = before.split()[0]
    container = run(lab.paths, "docker inspect -f {{.Status.ContainerStatus.ContainerID}} " + task)
    assert any(lab.paths.home.glob(f"hosts/*/docker/containers/{container.strip()}"))
    assert "broken now" in run(lab.paths, "chaos ls")
    assert re.search("broken.*dead", run(lab.paths, "nodes ls"))
    assert "not everything" not in lab.paths.daemon_log.read_text()
    for number in (2, 3):
        enter(own, number)
    assert wait_until(lambda: not is_daemon_running(lab.paths), 50, every_s=0.1)


@pytest.mark.slow
@pytest.mark.parametrize("option", ["", "--hollow"])
def test_nothing_crosses_a_partition_while_a_lab_resumes(own, option):
    lab = enter(own, 1)

    def managers():
        with closing(LabClient(Selection(lab.paths))) as client:
            return {row["name"]: row for row in client.json("GET", "/v1/raft")}

    def leader(but=""):
        leaders = [name for name, row in managers().items() if row.get("role") == "leader"]
        return next((name for name in leaders if name != but), "")

    run(lab.paths, f"swarm up --managers 3 --workers 0 --clock fast {option}")
    isolated = wait_until(leader, 60, every_s=0.2)
    run(lab.paths, f"chaos partition {isolated}")
    assert wait_until(lambda: leader(but=isolated), 60, every_s=0.2)
    before = managers()[isolated]
    take_down(lab.paths)
    use(lab)
    assert wait_until(lambda: leader(but=isolated), 60, every_s=0.2)
    after = managers()[isolated]
    assert (after["term"], after["last_term"]) == (before["term"], before["last_term"])


@pytest.mark.slow
def test_another_clients_watch_keeps_a_cluster_running(own, no_room):
    kubectl = shutil.which("kubectl") or pytest.skip("kubectl is not installed")
    lab = enter(own, 1)
    run(lab.paths, "kube start")
    command = [kubectl, "--kubeconfig", lab.paths.kubeconfig, "--cache-dir=", "get", "nodes", "-w"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as watch:
        try:
            assert watch.stdout.readline()
            idle, _ = enter(own, 2), enter(own, 3)
            assert wait_until(lambda: not is_daemon_running(idle.paths), 60, every_s=0.1)
            assert not wait_until(lambda: watch.poll() is not None, 15)
        finally:
            watch.kill()


@pytest.mark.slow
def test_a_lab_that_exceeds_the_cpus_share_stops_and_says_so_once(own, monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_CPU", "0.02")
    quiet, spinning = enter(own, 1), enter(own, 2)
    run(spinning.paths, "docker run -d --init --name loop busybox sh -c 'while :; do :; done'")
    enter(own, 3)
    assert wait_until(lambda: not is_daemon_running(spinning.paths), 120, every_s=0.5)
    assert is_daemon_running(quiet.paths)
    assert "Restarted: container loop" in run(spinning.paths, "docker rm -f loop")
    assert run(spinning.paths, "docker ps -q") == ""

"""The lab in a kernel of its own, driven from outside as any other lab is."""

from __future__ import annotations

import contextlib
import csv
import http.server
import os
import shlex
import shutil
import socket
import subprocess
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from labkit import isolation
from labkit.base.errors import Unsupported
from labkit.base.network.address_ranges import userspace_subnet
from labkit.host.network.machine_routes import machine_routes
from tests.lab.conftest import ROOT, private_lab
from tests.lab.daemon.uml.pod_kit import need_built_kernel, need_kernel
from tests.support.exercises import solution_text, untouched

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def lab():
    with private_lab(
        patience_s=60, LABKIT_KERNEL="own", LABKIT_LINUX=str(need_kernel())
    ) as instance:
        instance.ok("pull", "-q", "busybox")
        yield instance


@contextlib.contextmanager
def serving():
    """A program of the machine that listens on its loopback: its port."""
    server = http.server.HTTPServer(("127.0.0.1", 0), http.server.SimpleHTTPRequestHandler)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    yield server.server_port
    server.shutdown()
    thread.join(60)
    server.server_close()


@pytest.mark.long
def test_status_says_which_kernel_and_why(lab):
    _, status = lab.request("GET", "/v1/status", lab=True)
    assert (status["kernel"], status["kernel_reason"]) == ("own", "it was asked for")
    assert status["pid"] == lab.process.pid
    assert status["docker_socket"] == str(lab.paths.docker_socket)


def test_the_doctor_says_why_and_has_advice_for_all_that_is_missing(lab):
    _, lines = lab.request("GET", "/v1/doctor", lab=True)
    assert lines[0]["found"] == "User-Mode Linux, because it was asked for"
    assert all(line["ok"] or line["fix"] for line in lines)


def test_ps_works_with_a_new_proc(lab):
    for options in ("aux", "-ef"):
        command = ("host", "unshare", "--pid", "--fork", "--mount-proc", "ps", options)
        argv = [sys.executable, "-m", "labkit.cli", *command]
        output = subprocess.check_output(argv, env=lab.env, text=True)
        assert output.splitlines()[1].endswith(f" ps {options}")


def test_a_hundred_clients_follow_one_log(lab):
    script = "echo one; until [ -e /go ]; do sleep 0.2; done; echo two"
    lab.ok("run", "-dt", "--name=followed", "busybox", "sh", "-c", script)
    path = "/containers/followed/logs?follow=1&stdout=1"
    with ThreadPoolExecutor(100) as clients:
        answers = [clients.submit(lab.request, "GET", path) for _ in range(100)]
        lab.ok("exec", "-d", "followed", "touch", "/go")
    assert {answer.result() for answer in answers} == {(200, "one\r\ntwo\r\n")}
    lab.ok("rm", "followed")


def test_large_stdin_reaches_the_container_with_its_eof(lab):
    text = "0123456789abcde\n" * (1 << 17)
    assert lab.ok("run", "--rm", "-i", "busybox", "wc", "-c", given=text).strip() == str(len(text))


def test_images_made_of_packages_find_a_place_for_temporary_files(lab):
    """The machine's /tmp is read-only for root's lab. Without a network the packages may miss."""
    # apt runs inside User-Mode Linux, where it takes minutes on a busy machine.
    pulled = lab.docker("pull", "-q", "redis", timeout_s=300)
    assert pulled.returncode == 0 or "no such file" not in pulled.stderr


@pytest.mark.long
def test_a_published_port_answers_on_the_machine(lab):
    lab.ok(
        "run", "-d", "--name", "web", "-p", "127.0.0.1::80", "busybox", "httpd", "-f", "-h", "/etc"
    )
    lab.ok("exec", "web", "sh", "-c", "until netstat -ltn | grep -q :80; do sleep 0.1; done")
    address = lab.ok("port", "web", "80").split()[0]
    with urllib.request.urlopen(f"http://{address}/passwd", timeout=60) as answer:
        assert b"root" in answer.read()
    lab.ok("rm", "-f", "web")
    host, port = address.split(":")
    with pytest.raises(ConnectionRefusedError), socket.socket() as client:
        client.connect((host, int(port)))


def test_a_port_without_a_listener_resets_its_clients(lab):
    lab.ok("run", "-d", "--name=deaf", "-p", "127.0.0.1::80", "busybox", "sleep", "100")
    host, port = lab.ok("port", "deaf", "80").split()[0].split(":")
    with pytest.raises(ConnectionResetError), socket.create_connection((host, port), 60) as client:
        client.recv(1)
    lab.ok("rm", "-f", "deaf")


def test_a_port_that_is_taken_on_the_machine_is_refused(lab):
    with serving() as port:
        result = lab.docker("run", "--rm", "-p", f"127.0.0.1:{port}:80", "busybox", "true")
    assert "address already in use" in result.stderr


@pytest.mark.long
def test_the_machines_loopback_is_unreachable(lab):
    with serving() as port:
        for address in ("127.0.0.1", str(userspace_subnet(machine_routes())[2])):
            result = lab.docker(
                "run", "--rm", "--network", "host", "busybox", "nc", "-w", "5", address, str(port),
                given="GET / HTTP/1.0\r\n\r\n",
            )  # fmt: skip
            assert (result.returncode, result.stdout) == (1, "")
        assert "machine's loopback" in lab.docker("pull", f"127.0.0.1:{port}/app").stderr


def test_folders_of_the_machine_can_be_read_and_written_where_they_are_mounted(lab, tmp_path):
    (tmp_path / "word").write_text("seen")
    tmp_path.chmod(0o755)
    script = "cat /m/word && echo written > /m/answer"
    assert lab.ok("run", "--rm", "-v", f"{tmp_path}:/m", "busybox", "sh", "-c", script) == "seen"
    assert (tmp_path / "answer").read_text() == "written\n"


def test_a_volume_that_binds_a_folder_of_the_machine_can_be_written(lab, tmp_path):
    lab.ok("volume", "create", "-otype=none", "-oo=bind", f"-odevice={tmp_path}", "bound")
    lab.ok("run", "--rm", "-v", "bound:/m", "busybox", "sh", "-c", "echo written > /m/answer")
    assert (tmp_path / "answer").read_text() == "written\n"


def test_a_mounted_folder_may_contain_the_labs_own_directories(lab):
    script = "touch /m/written && ls /m/run"
    output = lab.ok("run", "--rm", "-v", f"{lab.folder}:/m", "busybox", "sh", "-c", script)
    assert "docker.sock" in output
    assert (lab.folder / "written").exists()
    socket_too = ("-v", "/var/run/docker.sock:/var/run/docker.sock")
    lab.ok("run", "--rm", *socket_too, "busybox", "test", "-S", "/var/run/docker.sock")


def test_a_bind_source_is_created_again_after_it_was_deleted(lab, tmp_path):
    need_built_kernel()
    for _ in range(2):
        lab.ok("run", "--rm", "-v", f"{tmp_path}/a/b:/m", "busybox", "mkdir", "/m/new")
        shutil.rmtree(tmp_path / "a")
    lab.ok("run", "--rm", "-v", f"{tmp_path}/c:/m:ro", "busybox", "true")
    assert (tmp_path / "c").is_dir()


def test_host_changes_to_a_mounted_file_are_visible_or_the_lab_warns(lab, tmp_path):
    file = tmp_path / "settings"
    file.write_text("one\n")
    mounts = ("-v", f"{file}:/file", "-v", f"{tmp_path}:/folder")
    lab.ok("run", "-d", "--name=reads", *mounts, "busybox", "tail", "-f", "/folder/settings")
    assert lab.ok("exec", "reads", "cat", "/file") == "one\n"
    observed = []
    for text in ("two\n", "longer than before\n", "s\n"):
        file.write_text(text)
        observed.append(lab.ok("exec", "reads", "cat", "/file", "/folder/settings") == 2 * text)
    _, status = lab.request("GET", "/v1/status", lab=True)
    assert all(observed) != any("mounted files" in line for line in status["warnings"])
    if all(observed):
        file.write_text("outside\n")
        lab.ok("exec", "reads", "sh", "-c", "echo inside >> /file")
        assert file.read_text() == "outside\ninside\n"
        (tmp_path / "saved").write_text("by an editor\n")
        (tmp_path / "saved").rename(file)
        both = lab.ok("exec", "reads", "cat", "/folder/settings", "/file")
        assert both == "by an editor\noutside\ninside\n", "a mounted file stays the one it was"
    else:
        assert need_kernel().name == "linux.uml", "ours has a patch for it"
    lab.ok("rm", "-f", "reads")


def test_explain_fits_the_steps_inside_to_the_notebooks_own(lab):
    script = """if True:
        import time
        from IPython.core.interactiveshell import InteractiveShell
        shell = InteractiveShell.instance()
        shell.run_line_magic("load_ext", "labkit")
        began = time.monotonic()
        shell.run_cell("view = %explain docker run --rm busybox true")
        state = shell.user_ns["view"].state
        assert "shim" in {step["by"] for step in state["steps"]}
        assert state["total_us"] < (time.monotonic() - began) * 1e6
    """
    subprocess.run([sys.executable, "-c", script], env=lab.env, check=True, timeout=120)


def test_a_commit_is_whole_where_overlayfs_would_copy_up_attributes_only(lab):
    """Some distributions build their kernels so; this one's switches are ours to turn."""
    lab.ok("run", "--name=first", "busybox", "sh", "-c", "mkdir /d; echo 1 >/d/f; echo 2 >/g")
    lab.ok("commit", "first", "lower")
    switches = ("run", "--rm", "--privileged", "-w/sys/module/overlay/parameters", "busybox")
    lab.ok(*switches, "sh", "-c", "echo Y | tee metacopy redirect_dir index")
    try:
        lab.ok("run", "--name=second", "lower", "sh", "-c", "chmod 600 /g; mv /d /e")
        lab.ok("commit", "second", "upper")
        assert lab.ok("run", "--rm", "upper", "cat", "/e/f", "/g") == "1\n2\n"
    finally:
        lab.ok(*switches, "sh", "-c", "echo N | tee metacopy redirect_dir index")
    lab.ok("rm", "first", "second")


def test_a_notebook_inspects_a_process_by_the_pid_from_docker(lab, monkeypatch):
    for name in ("LABKIT_HOME", "LABKIT_RUN"):
        monkeypatch.setenv(name, lab.env[name])
    lab.ok("run", "-d", "--name", "seen", "--cap-drop=ALL", "busybox", "sleep", "100")
    pid = int(lab.ok("inspect", "-f", "{{.State.Pid}}", "seen"))
    assert isolation.capabilities(pid)["effective"] == []
    assert isolation.confinement(pid)["seccomp"]["mode"] == "filter"
    assert set(isolation.namespaces(pid)) == set(isolation.NAMESPACES)
    assert isolation.cgroups(pid)[""].startswith("/")
    assert isolation.confinement()["pid"] == isolation.confinement(os.getpid())["pid"]
    with pytest.raises(Unsupported, match="own kernel"):
        isolation.setns(pid, "uts")
    lab.ok("rm", "-f", "seen")


@pytest.mark.parametrize("driver", ["macvlan", "ipvlan"])
def test_macvlan_and_ipvlan_containers_reach_each_other(lab, driver):
    """Few machines' kernels have these drivers; this one has."""
    lab.ok(
        "run", "-d", "--name=neighbour", "busybox", "sleep", "99"
    )  # without one, docker0 is down
    lab.ok("network", "create", "-d", driver, "--subnet=192.168.77.0/24", "-oparent=docker0", "lan")
    lab.ok(
        "run", "-d", "--name=there", "--network=lan", "--ip=192.168.77.9", "busybox", "sleep", "99"
    )
    lab.ok("run", "--rm", "--network=lan", "busybox", "ping", "-c1", "-w60", "192.168.77.9")
    lab.ok("rm", "-f", "there", "neighbour")
    lab.ok("network", "rm", "lan")


def test_blkio_weight_sets_the_bfq_weight(lab):
    need_built_kernel()
    args = ("cat", "/sys/fs/cgroup/io.bfq.weight")
    lab.ok("run", "-d", "--name=heavy", "--blkio-weight=300", "busybox", "sleep", "100")
    assert lab.ok("exec", "heavy", *args) == "default 300\n"
    lab.ok("update", "--blkio-weight=700", "heavy")
    assert lab.ok("exec", "heavy", *args) == "default 700\n"
    lab.ok("rm", "-f", "heavy")


def test_the_clock_inside_follows_the_machines(lab):
    """As after a sleep, during which the kernel's own clock stood still."""
    set_back = ("run", "--rm", "--privileged", "busybox", "date", "-s", "@1000000000")
    lab.ok(*set_back)
    deadline = time.monotonic() + 60
    while int(lab.ok("run", "--rm", "busybox", "date", "+%s")) < time.time() - 60:
        assert time.monotonic() < deadline


def test_state_outlives_a_killed_daemon(lab):
    lab.ok("volume", "create", "kept")
    lab.ok("run", "--rm", "-v", "kept:/v", "busybox", "sh", "-c", "echo here > /v/file; sync")
    lab.kill()
    lab.start()
    assert lab.ok("run", "--rm", "-v", "kept:/v", "busybox", "cat", "/v/file") == "here\n"


def test_a_command_run_under_uml_writes_only_to_writable_directories(lab, tmp_path):
    (tmp_path / "open").mkdir()
    script = "echo said; touch open/file; touch closed && exit 1; exit 7"
    result = subprocess.run(
        [sys.executable, "-m", "labkit.daemon.uml.run", "--writable", "open", "sh", "-c", script],
        cwd=tmp_path,
        env=lab.env,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert (result.returncode, result.stdout) == (7, "said\n"), result.stderr
    assert [path.name for path in tmp_path.rglob("*")] == ["open", "file"]


def test_the_kernel_goes_on_after_many_threads_and_filters(lab):
    """What some hundred containers do to it: each filter is mapped, and unmapped some day."""
    script = """if True:
        import ctypes, socket, struct, threading
        accept = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 1))
        program, SO_ATTACH_FILTER = struct.pack("HP", 1, ctypes.addressof(accept)), 26
        for _ in range(150):
            for one in [socket.socket() for _ in range(40)]:
                one.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)
                threading.Timer(0.005, one.close).start()
    """
    need_built_kernel()
    command = [sys.executable, "-m", "labkit.daemon.uml.run", sys.executable, "-c", script]
    assert subprocess.call(command, env=lab.env) == 0


def test_two_concurrent_commands_each_receive_their_stop_signal(lab):
    script = "trap 'echo told; exit 9' TERM; echo ready; sleep 600 >/dev/null 2>&1 & wait"
    command = [sys.executable, "-m", "labkit.daemon.uml.run", "sh", "-c", script]
    runs = [subprocess.Popen(command, env=lab.env, stdout=subprocess.PIPE) for _ in range(2)]
    ready = [run.stdout.readline() for run in runs]
    for run in runs:
        run.terminate()
    assert [(run.communicate(timeout=60)[0], run.returncode) for run in runs] == [
        (b"told\n", 9)
    ] * 2
    assert ready == [b"ready\n"] * 2


@pytest.mark.slow
def test_a_class_is_graded_under_the_own_kernel(lab, tmp_path):
    exercise = next((ROOT / "exercises").glob("01-*"))
    for student, data in (("ada", solution_text(exercise).encode()), ("bob", untouched(exercise))):
        folder = tmp_path / "in" / student / exercise.name
        folder.mkdir(parents=True)
        (folder / f"{exercise.name}.ipynb").write_bytes(data)
    args = ["grade", exercise, "--submissions=in", "--out=out", "--kernel=own"]
    subprocess.run(
        [sys.executable, "-m", "labkit.cli", *args], cwd=tmp_path, env=lab.env, check=True
    )
    ada, bob = csv.DictReader((tmp_path / "out" / "grades.csv").read_text().splitlines())
    assert (ada["score"], float(bob["score"])) == (ada["max"], 0)


HOST_PACKAGES = (
    *("engine", "network", "image", "image/builder"),
    *("isolation", "isolation/oci", "isolation/machine", "isolation/escapes"),
)


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("folder", HOST_PACKAGES)
def test_the_system_tests_pass_under_the_own_kernel(lab, folder):
    """As on the machine's kernel: real containers, and engines that are killed. /tmp lies on the
    kernel's disk, for the machine's own can only be read there; a clone in it stays in sight."""
    if folder != "engine":
        need_built_kernel()
    # These force the fallback for kernels without `fib`. This one has `fib`, and no iptables.
    need_iptables = (
        "test_missing_expressions.py::test_iptables_matches_replace_fib_and_socket",
        "test_services.py::test_a_virtual_ip_and_a_node_port_balance_over_all_backends[False]",
    )
    paths = ROOT.glob(f"tests/lab/host/{folder}/test_*.py")
    files = sorted(path for path in paths if path.name != "test_podman.py")
    ours = sorted({str(ROOT), sys.prefix, sys.base_prefix, str(need_kernel().parent)})
    script = f"""
        set -e
        for kept in {shlex.join(item for item in ours if item.startswith("/tmp/"))}; do
            mkdir -p "$TMPDIR${{kept#/tmp}}"; mount --bind "$kept" "$TMPDIR${{kept#/tmp}}"
        done
        mount --rbind "$TMPDIR" /tmp; TMPDIR=/tmp HYPOTHESIS_STORAGE_DIRECTORY=/tmp/h exec "$@"
    """
    result = subprocess.run(
        [
            *(sys.executable, "-m", "labkit.daemon.uml.run", "sh", "-c", script, "sh"),
            *(sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"),
            *("--tier=quick,long", *files),
            *(f"--deselect=tests/lab/host/network/{test}" for test in need_iptables),
        ],
        cwd=ROOT,
        # A thousand random examples take longer than a test may under this kernel.
        env={**lab.env, "HYPOTHESIS_PROFILE": "lands"},
        capture_output=True,
        text=True,
        timeout=880,
        check=False,
    )
    assert result.returncode == 0, result.stdout[-4000:] + result.stderr[-2000:]
    assert " passed" in result.stdout
    assert "netem" not in result.stdout, "skipped for what this kernel is meant to have"

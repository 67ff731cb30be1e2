"""The real `docker build` and `docker compose build`, with buildx and their default settings."""

from __future__ import annotations

import gzip
import json
import os
import re
import shutil
import signal
import subprocess
import tarfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, need_docker
from tests.lab.daemon.api.test_registry_login import closed  # noqa: F401 - a fixture
from tests.support.differential import dockerfiles, recording
from tests.support.differential.engines import plugin_directory

pytestmark = pytest.mark.release


@dataclass
class Project:
    """A context directory, and Docker's client for the test's lab."""

    lab: Lab
    path: Path
    env: dict[str, str]

    def write(self, dockerfile: str, **files: str) -> None:
        for name, text in {"Dockerfile": dockerfile, **files}.items():
            (self.path / name).write_text(text)
            os.utime(self.path / name, ns=(0, time.time_ns() - 10**10))

    def docker(self, *args: str, given: bytes = b"") -> tuple[int, str]:
        result = subprocess.run(
            ["docker", *args],
            cwd=self.path,
            env=self.env,
            input=given,
            capture_output=True,
            timeout=120,
            check=False,
        )
        return result.returncode, (result.stdout + result.stderr).decode(errors="replace")

    def ok(self, line: str, given: bytes = b"") -> str:
        status, output = self.docker(*line.split(), given=given)
        assert status == 0, output
        return output

    def fails(self, line: str) -> str:
        status, output = self.docker(*line.split())
        assert status == 1, output
        return output

    def start(self, line: str, until: str) -> subprocess.Popen[str]:
        """Start a build, and return when its output has a line that ends in `until`."""
        argv = ["docker", *line.split()]
        client = subprocess.Popen(
            argv, cwd=self.path, env=self.env, stderr=subprocess.PIPE, text=True, process_group=0
        )
        assert client.stderr is not None
        assert any(re.search(rf"\d {until}$", line) for line in client.stderr)
        return client


@pytest.fixture
def project(lab: Lab, tmp_path: Path) -> Project:
    need_docker()
    plugins = plugin_directory()
    if plugins is None:
        pytest.skip("buildx is not installed")
    (tmp_path / "config").mkdir()
    (tmp_path / "config/cli-plugins").symlink_to(plugins)
    (tmp_path / "context").mkdir()
    result = Project(lab, tmp_path / "context", {**lab.env, "DOCKER_CONFIG": f"{tmp_path}/config"})
    result.ok("pull -q busybox")
    return result


@pytest.mark.timeout(1200)
def test_dockerfiles_build_as_docker_engine_was_recorded_building_them(project: Project) -> None:
    dockerfiles.write_context(project.path)
    answers = dockerfiles.answers(project.docker, project.path, dockerfiles.all_cases())
    differences = recording.differences(dockerfiles.recorded(), answers)
    assert {k: v for k, v in differences.items() if k not in dockerfiles.INTENDED} == {}


def test_only_changed_files_that_the_build_reads_are_sent(project: Project) -> None:
    def sent(flags: str = "") -> str:
        output = project.ok(f"build -t sent {flags} .")
        assert "DEPRECATED" not in output
        return re.findall(r"transferring context: (\S+)", output)[0]

    project.write("FROM busybox\nCOPY a b /\n", a="a" * 10**5, b="b" * 10**6, unread="c" * 3000)
    assert (sent(), sent()) == ("1.1MB", "0B")
    project.write("FROM busybox\nCOPY a /\n")
    assert sent() == "0B"
    project.write("FROM busybox\nCOPY a b unread /\n", a="A" * 10**5)
    assert sent() == "103kB"
    assert project.ok("run --rm sent cat /a /b") == "A" * 10**5 + "b" * 10**6
    assert sent("--no-cache") == "1.103MB"
    (project.path / "b").unlink()
    assert "b: file does not exist" in project.fails("build .")


def test_a_secret_is_on_no_disk_while_its_step_runs(project: Project) -> None:
    secret = project.env["TOKEN"] = uuid.uuid4().hex * 200
    mounts = "--mount=type=secret,id=TOKEN,uid=7 --mount=type=secret,id=TOKEN,env=T"
    test = '[ "$(cat /run/secrets/TOKEN)" = "$T" ] && echo ${#T} $(stat -c %u /run/secrets/TOKEN)'
    project.write(f"FROM busybox\nRUN {mounts} {test}; echo waiting; sleep 60\n")
    with project.start("build --secret id=TOKEN .", until=f"{len(secret)} 7") as client:
        search = ["grep", "-rlF", "--devices=skip", secret[:32], project.lab.folder]
        assert subprocess.run(search, capture_output=True, check=False).stdout == b""
        os.killpg(client.pid, signal.SIGINT)


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL])
def test_an_interrupted_client_ends_its_step(project: Project, ending: signal.Signals) -> None:
    def is_running() -> bool:
        return subprocess.run(["pgrep", "-fx", command], capture_output=True).returncode == 0

    command = f"sleep {uuid.uuid4().int % 10**8 + 1000}"
    project.write(f"FROM busybox\nRUN echo started; {command}\n")
    with project.start("build -t interrupted .", until="started") as client:
        os.killpg(client.pid, ending)
        assert client.wait(30) in (130, -signal.SIGKILL)
    deadline = time.monotonic() + 20
    while is_running() or list(project.lab.paths.home.glob("**/containers/*/shim")):
        assert time.monotonic() < deadline
        time.sleep(0.1)
    assert project.ok("images -q interrupted") + project.ok("ps -aq") == ""


def test_two_builds_at_once_get_their_own_secrets_and_share_a_cache(project: Project) -> None:
    # Each waits in the cache mount for the other, so they cannot take turns.
    project.write(
        "FROM busybox\nARG ME OTHER\n"
        "RUN --mount=type=secret,id=s --mount=type=cache,target=/c cp /run/secrets/s /c/$ME; "
        "until [ -s /c/$OTHER ]; do sleep 0.1; done; cat /c/$ME /c/$OTHER > /both\n",
        a="1",
        b="2",
    )
    line = "build -t {0} --secret id=s,src={0} --build-arg ME={0} --build-arg OTHER={1} ."
    with ThreadPoolExecutor() as pool:
        list(pool.map(project.ok, [line.format("a", "b"), line.format("b", "a")]))
    assert [project.ok(f"run --rm {name} cat /both") for name in "ab"] == ["12", "21"]
    assert "linux/" in project.ok("buildx inspect default")
    assert "cached mount" in project.ok("buildx du --verbose --filter type=exec.cachemount")
    assert re.search(r"Total:\s+[1-9]", project.ok("builder prune -af"))
    assert "cached mount" not in project.ok("buildx du --verbose")


def test_a_failed_step_shows_its_output_and_its_lines(project: Project) -> None:
    project.write("FROM busybox\nRUN echo why; \\\n  exit 3\n")
    output = project.fails("build .")
    assert re.search(r" > \[2/2\] RUN echo why; +exit 3:\n[\d.]+ why\n", output)
    assert "   2 | >>> RUN echo why; \\\n   3 | >>>   exit 3\n" in output
    assert output.endswith("did not complete successfully: exit code: 3\n")
    assert project.ok("ps -aq") == ""


def test_checks_warn_and_what_the_lab_lacks_is_refused(project: Project) -> None:
    project.write("FROM busybox\nCMD echo\n")
    assert "1 warning found" in project.ok("build .")
    assert re.search(
        r"WARNING: JSONArgs.*\s+2 \| >>> CMD", project.fails("build --check ."), re.DOTALL
    )
    assert "--call=outline is not supported" in project.fails("build --call=outline .")
    assert "attribute annotation" in project.fails("build -o type=image,annotation.a=b .")
    assert "not supported for the docker driver" in project.fails("build --sbom=true .")
    assert "open Frob: no such file or directory" in project.fails("build -f Frob .")


def test_the_flags_of_a_step_take_effect(project: Project) -> None:
    project.write("FROM busybox\nRUN cat /etc/hosts; ulimit -n; df -m /dev/shm\n")
    hosts = "--add-host db:10.1.2.3 --add-host machine:host-gateway"
    output = project.ok(f"build {hosts} --ulimit nofile=77:99 --shm-size 5m .")
    assert re.search(r"10.1.2.3\sdb\n.*\d\smachine\n.*\n.* 77\n.*\n.* 5 +0 +5 ", output), output


def test_contexts_from_stdin_and_files_as_outputs(project: Project) -> None:
    project.write("FROM scratch\nCOPY . /d/\n", **{"é a": "text", "d.x": "x" * 5_000_000})
    (project.path / "link").symlink_to("/etc/passwd")
    (project.path / "twin").hardlink_to(project.path / "é a")
    project.ok("build -o ../out -o type=tar,dest=../out.tar .")
    out = project.path.with_name("out")
    assert (out / "d/link").readlink() == Path("/etc/passwd")
    assert (out / "d/twin").samefile(out / "d/é a")
    assert (out / "d/d.x").read_text() == "x" * 5_000_000
    with tarfile.open(out.with_suffix(".tar")) as archive:
        assert "d/é a" in archive.getnames()
    piped = gzip.compress(out.with_suffix(".tar").read_bytes())
    project.ok("build -f d/Dockerfile -o ../again -", piped)
    assert (out.with_name("again") / "d/d/twin").read_text() == "text"
    project.ok("build -t piped -f - .", b"FROM busybox\nCOPY twin /\n")
    assert project.ok("run --rm piped cat /twin") == "text"


def test_a_context_behind_a_url(project: Project) -> None:
    project.write("FROM busybox\nCOPY note /\n", note="remote")
    shutil.make_archive(f"{project.path}/../context", "gztar", project.path)
    handler = partial(SimpleHTTPRequestHandler, directory=project.path.parent)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server, ThreadPoolExecutor() as pool:
        pool.submit(server.serve_forever)
        try:
            project.ok(f"build -t remote http://127.0.0.1:{server.server_port}/context.tar.gz")
        finally:
            server.shutdown()
    assert project.ok("run --rm remote cat /note") == "remote"


def test_compose_builds_services_that_share_a_directory_and_name_each_other(
    project: Project,
) -> None:
    contexts = {"base": "service:base", "extra": "extra"}
    app = {"context": ".", "target": "app", "additional_contexts": contexts, "secrets": ["s"]}
    services = {
        "base": {"build": {"context": ".", "target": "first", "args": {"A": "arg"}}},
        "app": {"build": app, "command": "cat /a /note /b /c"},
    }
    compose = json.dumps({"services": services, "secrets": {"s": {"file": "token"}}})
    project.write(
        "FROM busybox AS first\nARG A\nCOPY note /\nRUN echo $A > /a\n"
        "FROM base AS app\nCOPY --from=extra b /\n"
        "RUN --mount=type=secret,id=s cp /run/secrets/s /c\n",
        **{"compose.yaml": compose, "note": "note\n", "token": "token\n"},
    )
    (project.path / "extra").mkdir()
    (project.path / "extra/b").write_text("extra\n")
    assert "buildx" not in project.ok("compose build")
    assert "arg\nnote\nextra\ntoken\n" in project.ok("compose run --rm --build -T app")
    project.ok("compose down")


@pytest.mark.parametrize("closed", ["ours"], indirect=True)
def test_a_build_pushes_and_pulls_with_the_clients_login(project: Project, closed: str) -> None:  # noqa: F811
    project.write("FROM busybox\nCOPY note /\n", note="private", On=f"FROM {closed}/app\n")
    project.ok(f"login -u ada --password-stdin {closed}", b"sesame")
    project.ok(f"build --push -t {closed}/app .")
    project.ok(f"rmi {closed}/app")
    project.ok("build -f On -t pulled .")
    assert project.ok("run --rm pulled cat /note") == "private"
    project.ok(f"logout {closed}")
    project.fails("build --pull -f On .")


def test_a_client_without_buildx_still_builds(project: Project) -> None:
    Path(project.env["DOCKER_CONFIG"], "cli-plugins").unlink()
    project.write("FROM busybox\nRUN true\n")
    assert "Successfully built" in project.ok("build .")

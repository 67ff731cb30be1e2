"""`userns-remap`: root inside is an ordinary id outside, and all else stays right."""

from __future__ import annotations

import io
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.host.isolation.userns_remap import remapped_ranges
from tests.lab.conftest import Lab, private_lab

pytestmark = pytest.mark.root


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """A lab started by `labkit up --userns-remap default`."""
    if shutil.which("docker") is None:
        pytest.skip("the docker client is not installed")
    if subprocess.run(["unshare", "--user", "true"], capture_output=True, check=False).returncode:
        pytest.skip("no user namespaces here, as in a chroot")
    with private_lab(LABKIT_USERNS_REMAP="default") as lab:
        lab.ok("pull", "-q", "busybox")
        yield lab


@pytest.fixture(scope="module")
def first() -> int:
    """The id outside that is root inside."""
    return remapped_ranges("default")[0][0].outside


@pytest.fixture
def runner(lab: Lab) -> Iterator[str]:
    """A running container."""
    lab.ok("run", "-d", "--name", "runner", "busybox", "sleep", "1000")
    yield "runner"
    lab.ok("rm", "-f", "runner")


def test_info_lists_userns_as_a_security_option(lab: Lab) -> None:
    assert "name=userns" in json.loads(lab.ok("info", "-f", "{{json .SecurityOptions}}"))


def test_root_inside_is_unprivileged_outside(lab: Lab, runner: str, first: int) -> None:
    pid = int(lab.ok("inspect", "-f", "{{.State.Pid}}", runner))
    assert os.stat(f"/proc/{pid}").st_uid == first
    assert lab.ok("exec", runner, "id", "-u").strip() == "0"


def test_files_of_the_image_and_new_ones_belong_to_root_inside(lab: Lab) -> None:
    script = "mkdir /new && touch /etc/new && chown 7:8 /new && stat -c %u:%g /bin /new /etc/new"
    assert lab.ok("run", "--rm", "busybox", "sh", "-c", script).split() == ["0:0", "7:8", "0:0"]


@pytest.fixture
def open_folder() -> Iterator[Path]:
    """A folder that everybody reaches, unlike pytest's own."""
    folder = Path(tempfile.mkdtemp(prefix="lkremap", dir="/tmp"))
    folder.chmod(0o755)
    yield folder
    shutil.rmtree(folder)


def test_a_folder_of_the_machine_shows_the_machines_ids(
    lab: Lab, open_folder: Path, first: int
) -> None:
    """What root of the machine keeps to itself is closed to the container's root."""
    (open_folder / "secret").write_text("of the machine's root\n")
    (open_folder / "secret").chmod(0o600)
    (open_folder / "open").mkdir()
    (open_folder / "open").chmod(0o777)
    script = "stat -c %u /b/secret; touch /b/open/made; cat /b/secret"
    result = lab.docker("run", "--rm", "-v", f"{open_folder}:/b", "busybox", "sh", "-c", script)
    assert result.stdout.strip() == "65534"
    assert "Permission denied" in result.stderr
    assert (open_folder / "open" / "made").stat().st_uid == first


def test_volumes_keep_their_owners_also_with_userns_host(lab: Lab) -> None:
    script = "touch /v/a && chown 5 /v/a"
    lab.ok("run", "--rm", "-v", "kept:/v", "busybox", "sh", "-c", script)
    look = ("busybox", "stat", "-c", "%u", "/v", "/v/a")
    for more in ((), ("--userns=host",)):
        assert lab.ok("run", "--rm", *more, "-v", "kept:/v", *look).split() == ["0", "5"]
    lab.ok("volume", "rm", "kept")


def test_files_are_copied_both_ways_with_the_containers_ids(
    lab: Lab, runner: str, tmp_path: Path
) -> None:
    folder = tmp_path / "tree"
    (folder / "deep").mkdir(parents=True)
    (folder / "deep" / "file").write_text("here\n")
    os.chown(folder / "deep" / "file", 12, 34)
    lab.ok("cp", "-a", str(folder), f"{runner}:/tree")
    output = lab.ok("exec", runner, "stat", "-c", "%u:%g", "/tree", "/tree/deep/file")
    assert output.split() == ["0:0", "12:34"]
    archive = subprocess.run(
        ["docker", "cp", f"{runner}:/tree", "-"], env=lab.env, capture_output=True, check=True
    )
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as tar:
        back = tar.getmember("tree/deep/file")
    assert (back.uid, back.gid) == (12, 34)
    lab.ok("stop", "-t", "0", runner)
    lab.ok("cp", f"{runner}:/tree/deep/file", str(tmp_path / "again"))
    assert (tmp_path / "again").read_text() == "here\n"


def test_commits_and_builds_are_independent_of_the_remapping(lab: Lab, runner: str) -> None:
    lab.ok("exec", runner, "sh", "-c", "touch /mine && chown 3:4 /mine")
    lab.ok("commit", runner, "committed")
    dockerfile = "FROM committed\nRUN touch /built && chown 9 /built && id -u > /who\n"
    lab.ok("build", "-q", "-t", "built", "-", given=dockerfile)
    look = ("built", "sh", "-c", "stat -c %u /mine /built /who; cat /who")
    for more in ((), ("--userns=host",)):
        assert lab.ok("run", "--rm", *more, *look).split() == ["3", "9", "0", "0"]


@pytest.mark.parametrize("user", ["0", "1000"])
def test_output_may_be_opened_again_by_its_path(lab: Lab, runner: str, user: str) -> None:
    """As nginx's image does, whose log is a link to /dev/stdout."""
    script = "echo told > /dev/stdout"
    assert lab.ok("run", "--rm", "-u", user, "busybox", "sh", "-c", script) == "told\n"
    assert lab.ok("exec", "-u", user, runner, "sh", "-c", script) == "told\n"


def test_namespaces_are_shared_within_one_user_namespace(lab: Lab, runner: str) -> None:
    users = lab.ok("exec", runner, "readlink", "/proc/self/ns/user")
    script = "readlink /proc/self/ns/user; ip link add dummy9 type dummy 2>&1; ps | grep -c sleep"
    result = lab.ok(
        *("run", "--rm", "--net", f"container:{runner}", "--pid", f"container:{runner}"),
        *("busybox", "sh", "-c", script),
    )
    assert result.startswith(users)


def test_a_shared_namespace_of_another_kind_is_refused_with_a_way_out(lab: Lab) -> None:
    lab.ok("run", "-d", "--name", "open", "--userns=host", "busybox", "sleep", "1000")
    result = lab.docker("run", "--rm", "--net", "container:open", "busybox", "true")
    assert "another user namespace" in result.stderr
    assert result.returncode == 125
    lab.ok("rm", "-f", "open")


@pytest.mark.parametrize(
    ("option", "sentence"),
    [
        ("--privileged", "privileged mode is incompatible with user namespaces."),
        ("--net=host", "cannot share the host's network namespace when user namespaces are"),
        ("--pid=host", "cannot share the host PID namespace when user namespaces are enabled"),
    ],
)
def test_options_that_need_host_ids_require_userns_host(
    lab: Lab, option: str, sentence: str
) -> None:
    result = lab.docker("run", "--rm", option, "busybox", "true")
    assert sentence in result.stderr
    assert lab.ok("run", "--rm", option, "--userns=host", "busybox", "id", "-u").strip() == "0"


def test_init_runs_for_every_user(lab: Lab) -> None:
    for more in ((), ("--userns=host",), ("--userns=host", "--cap-drop=ALL")):
        args = ("run", "--rm", "--init", "-u", "1000", *more, "busybox", "id", "-u")
        assert lab.ok(*args).strip() == "1000"


def test_a_container_survives_a_restart_of_the_daemon(lab: Lab, runner: str) -> None:
    lab.kill()
    lab.start()
    assert lab.ok("exec", runner, "id", "-u").strip() == "0"
    lab.ok("restart", "-t", "0", runner)
    assert lab.ok("exec", runner, "id", "-u").strip() == "0"

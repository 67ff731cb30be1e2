"""commit, export and import with the real client, and attach over a websocket."""

from __future__ import annotations

import io
import json
import subprocess
import tarfile
import time
from pathlib import Path
from urllib.parse import quote

import aiohttp
import pytest

from tests.lab.conftest import Lab


def config_of(lab: Lab, image: str) -> dict[str, object]:
    config: dict[str, object] = json.loads(lab.ok("inspect", "-f", "{{json .Config}}", image))
    return config


def test_a_commit_keeps_what_the_container_wrote(clean_lab: Lab) -> None:
    clean_lab.ok("run", "--name", "c1", "busybox", "sh", "-c", "echo kept > /note")
    identifier = clean_lab.ok("commit", "-a", "Ada", "-m", "a note", "c1", "mine:1").strip()
    assert identifier.startswith("sha256:")
    assert clean_lab.ok("run", "--rm", "mine:1", "cat", "/note") == "kept\n"
    details = json.loads(clean_lab.ok("inspect", "mine:1"))[0]
    assert (details["Author"], details["Comment"]) == ("Ada", "a note")
    history = clean_lab.ok("history", "--no-trunc", "--format", "{{.CreatedBy}}", "mine:1")
    assert history.splitlines()[0] == "sh -c echo kept > /note"
    clean_lab.ok("rmi", "mine:1")


def test_system_df_shows_shared_and_reclaimable_size(clean_lab: Lab) -> None:
    clean_lab.ok("run", "--name", "c1", "busybox", "sh", "-c", "printf 12345 > /note")
    clean_lab.ok("commit", "c1", "mine:1")
    images = {row["Id"]: row for row in clean_lab.request("GET", "/system/df")[1]["Images"]}
    base, derived = (
        images[clean_lab.ok("inspect", "-f", "{{.Id}}", name).strip()]
        for name in ("busybox", "mine:1")
    )
    assert base["Size"] == base["SharedSize"] == derived["SharedSize"]
    assert derived["Size"] - derived["SharedSize"] == 5
    listed = clean_lab.request("GET", "/images/json?shared-size=1")[1]
    assert {row["SharedSize"] for row in listed} == {base["Size"]}
    clean_lab.ok("rmi", "mine:1")
    free = clean_lab.ok("system", "df", "--format", "{{.Reclaimable}}").splitlines()[0]
    assert free == "0B (0%)"  # a container uses the only image
    clean_lab.ok(
        "build", "-q", "-t", "built", "-", given="FROM busybox\nRUN date >/a\nRUN date >/b\n"
    )
    total = clean_lab.ok("system", "df", "--format", "{{.TotalCount}}").splitlines()[0]
    assert total == "2"  # not the steps in between
    clean_lab.ok("rmi", "built")


def test_changes_of_a_commit_are_dockerfile_instructions(clean_lab: Lab) -> None:
    clean_lab.ok("create", "--name", "c1", "-e", "A=1", "busybox", "true")
    changes = [
        'CMD ["echo", "hi"]', "ENV B=$A", "EXPOSE 80", "VOLUME /data", "WORKDIR /srv",
        "USER 7", "LABEL x=y", "ENTRYPOINT /bin/sh -c date", "ONBUILD RUN true",
    ]  # fmt: skip
    args = [word for change in changes for word in ("--change", change)]
    clean_lab.ok("commit", *args, "c1", "changed")
    config = config_of(clean_lab, "changed")
    assert config["Cmd"] == ["echo", "hi"]
    assert "B=1" in config["Env"]  # type: ignore[operator]
    assert config["ExposedPorts"] == {"80/tcp": {}}
    assert config["Volumes"] == {"/data": {}}
    assert (config["WorkingDir"], config["User"]) == ("/srv", "7")
    assert config["Entrypoint"] == ["/bin/sh", "-c", "/bin/sh -c date"]
    assert config["Labels"]["x"] == "y"  # type: ignore[index]
    assert config["OnBuild"] == ["RUN true"]
    result = clean_lab.docker("commit", "--change", "RUN true", "c1")
    assert result.returncode == 1
    assert "RUN is not a valid change command" in result.stderr
    clean_lab.ok("rmi", "changed")


@pytest.mark.parametrize("pause", ["true", "false"])
def test_a_running_container_is_committed_and_runs_on(clean_lab: Lab, pause: str) -> None:
    identifier = clean_lab.ok("run", "-d", "--name", "c1", "busybox", "sleep", "1d").strip()
    clean_lab.ok("exec", "c1", "touch", "/made")
    clean_lab.ok("commit", f"--pause={pause}", "c1", "running")
    assert clean_lab.ok("inspect", "-f", "{{.State.Status}}", "c1") == "running\n"
    assert clean_lab.ok("run", "--rm", "running", "ls", "/made") == "/made\n"
    path = f"/events?since=1&until={time.time():.9f}&filters=" + quote(
        json.dumps({"container": [identifier]})
    )
    _, text = clean_lab.request("GET", path)
    events = [json.loads(line)["Action"] for line in text.splitlines()]
    assert "commit" in events
    assert ("pause" in events) == (pause == "true")
    clean_lab.ok("rmi", "running")


def test_an_export_is_imported_as_one_layer(clean_lab: Lab, tmp_path: Path) -> None:
    clean_lab.ok("run", "--name", "c1", "busybox", "sh", "-c", "echo flat > /note")
    clean_lab.ok("export", "-o", str(tmp_path / "root.tar"), "c1")
    with tarfile.open(tmp_path / "root.tar") as tar:
        names = tar.getnames()
    assert "note" in names
    assert "bin/busybox" in names
    clean_lab.ok(
        "import", "-c", 'CMD ["cat", "/note"]', "-m", "from a tar",
        str(tmp_path / "root.tar"), "flat:1",
    )  # fmt: skip
    assert clean_lab.ok("run", "--rm", "flat:1") == "flat\n"
    details = json.loads(clean_lab.ok("inspect", "flat:1"))[0]
    assert len(details["RootFS"]["Layers"]) == 1
    assert details["Comment"] == "from a tar"
    clean_lab.ok("rmi", "flat:1")


def test_a_new_entrypoint_does_not_get_the_containers_command(clean_lab: Lab) -> None:
    clean_lab.ok("create", "--name", "c1", "busybox", "echo", "old")
    for changes, cmd in (
        (['ENTRYPOINT ["ls"]'], None),
        (['CMD ["/"]', 'ENTRYPOINT ["ls"]'], ["/"]),
        (['ENTRYPOINT ["ls"]', 'CMD ["/"]'], ["/"]),
        (["ENTRYPOINT []"], ["echo", "old"]),
    ):
        args = [word for change in changes for word in ("-c", change)]
        clean_lab.ok("commit", *args, "c1", "changed")
        assert config_of(clean_lab, "changed").get("Cmd") == cmd
    clean_lab.ok("rmi", "changed")


def test_sizes_count_links_by_their_text_as_docker_does(clean_lab: Lab) -> None:
    clean_lab.ok("run", "--name", "c1", "busybox", "sh", "-c", "ln -s /0123456789 /l; echo 1 > /f")
    assert clean_lab.ok("inspect", "-s", "-f", "{{.SizeRw}}", "c1") == "13\n"
    clean_lab.ok("commit", "c1", "links")
    history = clean_lab.ok("history", "-H=false", "--format", "{{.Size}}", "links")
    assert history.splitlines()[0] == "13"
    clean_lab.ok("rmi", "links")


def test_disk_usage_shows_shared_size_and_use_of_an_image(clean_lab: Lab) -> None:
    """As dockerd does: steps of a build are no row, what a container uses is not reclaimable."""
    clean_lab.ok("run", "--name", "c1", "busybox", "true")
    base = int(clean_lab.ok("image", "inspect", "-f", "{{.Size}}", "busybox"))
    clean_lab.ok("image", "prune", "-af")  # what other tests left
    images = json.loads(clean_lab.ok("system", "df", "-v", "--format", "json"))["Images"]
    assert [(row["SharedSize"], row["Containers"]) for row in images] == [("0B", "1")]
    line = clean_lab.ok("system", "df", "--format", "{{.Type}} {{.Reclaimable}}").splitlines()[0]
    assert line == "Images 0B (0%)"
    text = "FROM busybox\nRUN echo 12 > /f\nRUN echo 3 > /g\n"
    clean_lab.docker("build", "-t", "child", "-", given=text)
    reply = clean_lab.ok("system", "df", "-v", "--format", "json")
    rows = {row["Repository"]: row for row in json.loads(reply)["Images"]}
    assert rows.keys() == {"busybox", "child"}
    assert {row["SharedSize"] for row in rows.values()} == {f"{base / 1e6:.4g}MB"}
    assert (rows["child"]["UniqueSize"], rows["busybox"]["UniqueSize"]) == ("5B", "0B")
    clean_lab.ok("rmi", "child")


@pytest.mark.parametrize(
    "args",
    [
        ("image", "inspect"), ("history",), ("save", "-o", "unwritten"), ("rmi",), ("push", "-q"),
    ],
)  # fmt: skip
def test_image_commands_refuse_a_mismatched_platform(clean_lab: Lab, args: tuple[str, ...]) -> None:
    result = clean_lab.docker(*args, "--platform", "linux/s390x", "busybox")
    assert result.returncode == 1
    assert "does not match the specified platform (linux/s390x)" in result.stderr
    assert clean_lab.ok("images", "-q", "busybox")


def test_an_import_has_the_requested_platform(clean_lab: Lab, tmp_path: Path) -> None:
    clean_lab.ok("create", "--name", "c1", "busybox")
    clean_lab.ok("export", "-o", str(tmp_path / "c1.tar"), "c1")
    clean_lab.ok("import", "--platform", "linux/s390x", str(tmp_path / "c1.tar"), "foreign")
    label = clean_lab.ok("inspect", "-f", "{{.Os}}/{{.Architecture}}", "foreign")
    assert label == "linux/s390x\n"
    clean_lab.ok("rmi", "foreign")


def test_importing_a_non_archive_is_refused(clean_lab: Lab) -> None:
    data = io.BytesIO(b"this is no tar" * 100)
    result = subprocess.run(
        ["docker", "import", "-", "broken"], env=clean_lab.env, input=data.read(),
        capture_output=True, check=False,
    )  # fmt: skip
    assert result.returncode == 1
    assert b"archive" in result.stderr
    assert clean_lab.ok("images", "-q", "broken") == ""


async def test_a_websocket_carries_input_and_output(clean_lab: Lab) -> None:
    clean_lab.ok("run", "-d", "-i", "--name", "c1", "busybox", "cat")
    path = str(clean_lab.paths.docker_socket)
    async with aiohttp.ClientSession(connector=aiohttp.UnixConnector(path=path)) as session:
        address = "http://lab/containers/c1/attach/ws?stream=1&stdin=1&stdout=1"
        async with session.ws_connect(address) as socket:
            await socket.send_str("typed\n")
            assert (await socket.receive(timeout=60)).data == b"typed\n"
            clean_lab.ok("rm", "-f", "c1")
            assert (await socket.receive(timeout=60)).type in (
                aiohttp.WSMsgType.CLOSE, aiohttp.WSMsgType.CLOSED,
            )  # fmt: skip

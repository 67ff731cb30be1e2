"""The real docker client and ours, one after the other on one lab, print the same bytes."""

from __future__ import annotations

import io
import os
import re
import shlex
import shutil
import stat
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker import COMMANDS
from labkit.commands.docker.tables.swarm import SWARM_COMMANDS
from labkit.commands.docker_cli import main
from labkit.commands.grammar.tree import Tree
from labkit.commands.surface import BufferSurface
from tests.lab.conftest import Lab
from tests.support.help_shape import help_shape

pytestmark = pytest.mark.skipif(shutil.which("docker") is None, reason="no docker client here")

# `!` prepares the ground and is compared by nobody.
SCRIPT = """
!pull alpine
pull alpine
pull nosuchthing/at-all
images -a --format table
images -a --format json
image inspect alpine
history alpine
run --rm alpine echo hi
run --rm alpine sh -c 'echo out; echo err >&2; exit 3'
run --rm -i alpine cat <<< hello
run --rm alpine nosuch
run --rm alpine /etc
run --rm -w /tmp -e A=b -e C alpine sh -c 'pwd; echo $A $C'
run --rm -t alpine echo hi
run --rm alpine sh -c 'kill -9 $$'
run --rm --entrypoint echo alpine a b
run --rm --user nobody alpine id
run --rm --user nosuch alpine id
run --rm --read-only alpine touch /x
run --memory 1 alpine true
run --rm -v /nodir:/x alpine ls
!run -d --name aa alpine sleep 1000
run --name aa alpine true
ps -q
ps --format '{{.Names}} {{.Image}} {{.Command}} {{.State}} {{json .Ports}}'
ps --no-trunc --format 'table {{.ID}}\\t{{.Names}}'
exec aa echo hi
exec -i aa cat <<< data
exec aa nosuch
exec aa /etc
exec -w /tmp -e X=y aa sh -c 'pwd; echo $X; exit 5'
exec -d aa true
exec nope x
inspect aa
inspect -f '{{.State.Status}} {{.Name}} {{.Config.Cmd}} {{.HostConfig.Binds}} {{json .Mounts}}' aa
inspect -f '{{.HostConfig.PortBindings}} {{.Config.Env}} {{.State}} {{.NoSuch}}' aa
inspect nope
top aa
top aa -o pid,comm
diff aa
port aa
kill -s USR2 aa
kill -s FOO aa
update -m 64m aa
stop -t 0 aa
start aa
restart -t 0 aa
rm aa
rm nope
pause nope
!run --name ll alpine sh -c 'echo one; echo two >&2'
logs ll
logs --tail 1 ll
logs nope
wait ll
start -a ll
exec ll true
kill ll
attach ll
inspect -f '{{.State.ExitCode}}' ll
ps -a --filter status=exited --format '{{.Names}}'
ps -a --filter foo=bar
container prune -f --filter label=x
network ls
volume ls
rmi nope
info --format '{{.Driver}}'
version --format '{{.Server.Version}}'
run --rm --name ss alpine sh -c 'echo $0 "$@"' 'a b' c
ps -z
run --nosuch alpine
nosuch
!rm -f aa ll
"""


def _normal(text: str) -> str:
    """Without what differs from one run to the next: ids, moments, times in words."""
    text = re.sub(r"\b[0-9a-f]{64}\b", "<id>", text)
    text = re.sub(r"\b[0-9a-f]{12}\b", "<id>", text)
    text = re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z", "<moment>", text)
    text = re.sub(r"(?:\d+|About an?|Less than a) (?:second|minute|hour)s?(?: ago)?", "<age>", text)
    return re.sub(r" {2,}", "  ", text)


def _real(lab: Lab, args: list[str], given: str) -> tuple[int, str, str]:
    # As bytes: text mode would hide the carriage returns of a container's terminal.
    result = subprocess.run(
        ["docker", *args],
        env=lab.env,
        input=given.encode(),
        capture_output=True,
        timeout=60,
        check=False,
    )
    errors = result.stderr.decode().replace("\nSRun '", "\nRun '")  # a typo in Docker 28.2
    errors = errors.replace("Error: no such service", "no such service")  # 28.3 has it, 29 not
    return result.returncode, result.stdout.decode(), errors


def _ours(lab: Lab, args: list[str], given: str) -> tuple[int, str, str]:
    surface = BufferSurface(stdin=io.BytesIO(given.encode()), answers=[given] if given else None)
    client = Client.of_lab(Selection(lab.paths))
    try:
        code = main(args, client=client, surface=surface, cwd=lab.folder)
    finally:
        client.close()
    return code, surface.stdout, surface.stderr


def test_a_session_prints_the_same_bytes_through_both_clients(lab: Lab) -> None:
    differences = []
    for line in SCRIPT.strip().splitlines():
        command, _, given = line.removeprefix("!").partition(" <<< ")
        args = shlex.split(command)
        code, out, err = _real(lab, args, given)
        if line.startswith("!"):
            assert code == 0, (line, err)
            continue
        expected = (code, _normal(out), _normal(err))
        code, out, err = _ours(lab, args, given)
        actual = (code, _normal(out), _normal(err))
        if actual != expected:
            differences.append((line, expected, actual))
    assert not differences


# Ours takes one manifest and no -v, and its help says so; swarm's commands explain themselves in
# words of their own.
HELP_OF_OURS = {"manifest inspect", *Tree("", "", SWARM_COMMANDS, ()).index}
# The real client has these only with the buildx plugin.
HELP_OF_OURS |= {spelling for spelling in COMMANDS.index if spelling.startswith("buildx ")}


@pytest.mark.parametrize("spelling", sorted(set(COMMANDS.index) - HELP_OF_OURS))
def test_help_lists_the_same_usage_flags_and_commands_as_the_real_client(spelling: str) -> None:
    real = subprocess.run(
        ["docker", *spelling.split(), "--help"],
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        check=False,
    )
    surface = BufferSurface()
    client: Any = None
    assert main([*spelling.split(), "--help"], client=client, surface=surface, cwd=Path.cwd()) == 0
    usage, flags, commands = help_shape(surface.stdout)
    if spelling.endswith("build"):
        # Ours takes BuildKit's flags beside those of the classic builder, which `real` shows.
        flags = [flag for flag in flags if flag in help_shape(real.stdout)[1]]
    assert (usage, flags, commands) == help_shape(real.stdout)


@pytest.mark.root
def test_an_output_never_takes_the_place_of_a_device(lab: Lab, tmp_path: Path) -> None:
    """`-o /dev/null` by root once left the machine without one. The nodes here are the test's."""
    os.mknod(tmp_path / "null", 0o666 | stat.S_IFCHR, os.makedev(1, 3))
    os.mkfifo(tmp_path / "fifo")
    (tmp_path / "link").symlink_to("null")
    (tmp_path / "folder").mkdir()
    lab.ok("create", "--name", "kept", "busybox")
    before = {path: path.lstat() for path in tmp_path.iterdir()}
    try:
        for command in (["save", "busybox", "-o"], ["export", "kept", "-o"]):
            for name in ("null", "fifo", "link", "folder", "nowhere/x", "null/x"):
                args = [*command, f"{tmp_path}/{name}"]
                assert _ours(lab, args, "") == _real(lab, args, "")
        for name in ("null", "link"):
            args = ["cp", "kept:/etc/passwd", f"{tmp_path}/{name}"]
            assert _ours(lab, args, "") == _real(lab, args, "")
    finally:
        lab.ok("rm", "kept")
    for path, entry in before.items():
        now = path.lstat()
        assert (now.st_ino, now.st_mode, now.st_mtime_ns) == (
            entry.st_ino, entry.st_mode, entry.st_mtime_ns,
        )  # fmt: skip


def test_the_terminal_command_ends_with_the_containers_code(lab: Lab) -> None:
    result = subprocess.run(
        [sys.executable, "-m", "labkit.cli", "docker", "run", "--rm", "-i", "alpine", "sh"],
        env={**lab.env, "PATH": os.environ["PATH"]},
        input="echo to stdout; echo to stderr >&2; exit 6\n",
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert result.returncode == 6
    assert result.stdout == "to stdout\n"
    assert result.stderr.endswith("to stderr\n")

"""No command of kubectl's or compose's table changes anything in a dry run.

Set LABKIT_TEST_KUBECONFIG to run the kubectl tests against that cluster instead of labkit's API
server. They create, and then delete, namespaces, Nodes and other objects named `dry-run-*`.
"""

import os
import secrets
import shlex
from pathlib import Path

import pytest

from labkit.base.errors import CommandError
from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands import compose, kubectl
from labkit.commands.compose.execution.readonly_client import ReadOnlyClient
from labkit.commands.surface import BufferSurface
from tests.support.fake_lab import FakeLab, Response
from tests.unit.commands.compose.compose_engine import OPERANDS, add_project
from tests.unit.commands.kubectl.kubectl_kit import WRITING, Sandbox, api_server

pytestmark = pytest.mark.release

REAL_CLUSTER = os.environ.get("LABKIT_TEST_KUBECONFIG")
VALID = {"": "client", "=client": "client", "=true": "client", "=server": "server"}
INVALID = ("=", "=Server", "=clinet")
# kubectl refuses these combinations too.
REFUSED = {("apply", "--server-side", "client"), ("replace", "--force", "client")}
REFUSED |= {("replace", "--force", "server")}
WITH_FLAG = [
    command.path
    for command in kubectl.command_tree().commands
    if any(flag.long == "dry-run" for flag in command.table)
]


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory):
    if REAL_CLUSTER:
        yield Path(REAL_CLUSTER)
        return
    with api_server(tmp_path_factory.mktemp("api")) as path:
        yield path


@pytest.fixture
def sandbox(kubeconfig, tmp_path):
    with Sandbox(kubeconfig, tmp_path, f"dry-run-{secrets.token_hex(4)}") as sandbox:
        if REAL_CLUSTER:
            sandbox.settle()
        yield sandbox


def test_every_command_with_the_flag_has_an_example():
    assert sorted(WITH_FLAG) == sorted(WRITING)


@pytest.mark.parametrize(
    ("path", "operands"), [(path, line) for path in WITH_FLAG for line in WRITING.get(path, ())]
)
def test_kubectl_changes_nothing(sandbox, path, operands):
    line, before = f"{path} {operands}", sandbox.snapshot()
    for value, strategy in VALID.items():
        code, surface = sandbox.run(line, f"--dry-run{value}")
        if any((path, word, strategy) in REFUSED for word in operands.split()):
            assert (code, "--dry-run" in surface.stderr) == (1, True)
            continue
        assert code == 0, surface.stderr
        assert surface.stdout.endswith(
            " (dry run)\n" if strategy == "client" else " (server dry run)\n"
        )
        assert "no change" not in surface.stdout
    for value in INVALID:
        code, surface = sandbox.run(line, f"--dry-run{value}")
        assert (code, "Invalid dry-run value" in surface.stderr) == (1, True)
    assert sandbox.snapshot() == before

    # The example does write when it may, and the snapshot shows that.
    code, surface = sandbox.run(line, "--dry-run=none")
    assert code == 0, surface.stderr
    assert sandbox.snapshot() != before


def test_other_kubectl_commands_refuse_the_flag(sandbox):
    for command in kubectl.command_tree().commands:
        if command.path not in WITH_FLAG:
            code, surface = sandbox.run(command.path, "--dry-run=client")
            assert (code, "unknown flag: --dry-run" in surface.stderr) == (1, True), command.path


@pytest.mark.parametrize("server_side", ["false", "true"])
def test_diff_changes_nothing(sandbox, server_side):
    before = sandbox.snapshot()
    line = f"diff -f new.json -f changed.json --force-conflicts --server-side={server_side}"
    code, surface = sandbox.run(line)
    assert (code, surface.stdout.count("diff -u")) == (1, 2)
    assert sandbox.snapshot() == before


@pytest.mark.parametrize("operands", [*WRITING["patch"][:2]])
def test_a_client_dry_run_shows_the_patched_object(sandbox, operands):
    _, surface = sandbox.run(f"patch {operands} --dry-run=client -o jsonpath={{.data.a}}")
    assert surface.stdout == "c"


@pytest.mark.parametrize("path", [command.path for command in compose.COMMANDS.commands])
def test_compose_changes_nothing(path, short_tmp, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp))
    monkeypatch.setenv("DOCKER_CONFIG", str(short_tmp))
    engine = FakeLab({"(GET|HEAD) .*": Response(404)})  # only a write is unexpected
    engine.on("GET", "/networks", [])
    engine.on("GET", "/volumes", {"Volumes": []})
    add_project(engine, tmp_path)
    files = sorted(tmp_path.iterdir())
    client = engine.client()
    for operands in map(shlex.split, OPERANDS.get(path, [""])):
        for argv in (
            ["--dry-run", *path.split(), *operands],
            ["--dry-run=true", *path.split(), *operands],
            ["--dry-run=server", *path.split(), *operands],
            [*path.split(), "--dry-run", *operands],
        ):
            surface = BufferSurface()
            compose.main(argv, client=client, surface=surface, cwd=tmp_path)
            assert "cannot simulate" not in surface.stderr
            assert "unknown flag" not in surface.stderr
            assert ("invalid argument" in surface.stderr) == ("--dry-run=server" in argv)
    writes = [
        (request.method, request.path)
        for request in engine.requests
        if request.method not in ("GET", "HEAD") and not request.path.endswith("/wait")
    ]
    assert writes == []
    assert sorted(tmp_path.iterdir()) == files


def test_the_client_of_a_compose_dry_run_refuses_writes(tmp_path):
    client = ReadOnlyClient(Client(Selection.from_environment(), f"unix://{tmp_path}/absent.sock"))
    for send in (client.request, client.json, client.open, client.stream):
        with pytest.raises(CommandError, match="cannot simulate DELETE /volumes/data"):
            send("DELETE", "/volumes/data")
    with pytest.raises(CommandError, match="cannot simulate POST"):
        client.hijack("/containers/web/attach")

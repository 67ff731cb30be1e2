"""Every flag of kubectl, docker and compose runs with a plausible value and with a wrong one.

A line may succeed or be refused with a message, but no exception may escape. The servers are
the test's own: labkit's API server without nodes, and a fake engine.
"""

import io
import re
import shlex
import socket

import pytest

from labkit.client.kube import KubeClient
from labkit.commands import compose, docker, docker_cli, kubectl
from labkit.commands.surface import BufferSurface
from tests.support.fake_lab import Response
from tests.unit.commands.compose.compose_engine import OPERANDS, add_project
from tests.unit.commands.fake_engine import ALPINE, attached, world
from tests.unit.commands.kubectl.kubectl_kit import WRITING, Sandbox, api_server

pytestmark = pytest.mark.release

WRONG = "no such=value:"
BY_KIND = {
    **dict.fromkeys(("int", "uint", "uint16", "float", "decimal"), "1"),
    **dict.fromkeys(("list", "map", "stringToString"), "a=b"),
    "bytes": "64m",
    "credential-spec": "file://a",
    "duration": "1s",
    "external-ca": "protocol=cfssl,url=https://ca.test",
    "filter": "label=a",
    "gpu-request": "all",
    "mount": "type=volume,source=data,target=/data",
    "port": "80:80",
    "pref": "spread=node.labels.a",
    "ulimit": "nofile=64",
}


def options(table, values):
    """Yield the arguments of each flag: with a plausible value, then with a wrong one."""
    for flag in table:
        if flag.is_switch:
            yield f"--{flag.long}={not flag.default}", True
        else:
            yield f"--{flag.long}={values.get(flag.long, BY_KIND.get(flag.kind, 'web'))}", True
            yield f"--{flag.long}={WRONG}", False


def check(line, code, surface, *, is_plausible):
    assert code in (0, 130) or surface.stderr or surface.stdout or "--quiet" in line, line
    assert "unknown flag" not in surface.stderr, line
    if is_plausible:  # it must get past the parser, to the code that reads it
        assert "invalid argument" not in surface.stderr, (line, surface.stderr)


class InterruptingSurface(BufferSurface):
    """A surface at which Ctrl-C is pressed as soon as an endless command is ready."""

    def out(self, text):
        super().out(text)
        if re.search("Starting to serve|Forwarding from|Attaching to|Watch enabled", text):
            raise KeyboardInterrupt


@pytest.fixture(autouse=True)
def isolated(monkeypatch, tmp_path, short_tmp):
    """Keep files in the test's folders, and fail on a lookup of any host but loopback."""
    monkeypatch.chdir(tmp_path)
    for name in ("HOME", "DOCKER_CONFIG", "LABKIT_HOME", "LABKIT_RUN"):
        monkeypatch.setenv(name, str(short_tmp))
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "KUBECONFIG"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("KUBE_EDITOR", "true")
    lookup = socket.getaddrinfo

    def loopback_only(host, *args, **kwargs):
        if host not in ("127.0.0.1", b"127.0.0.1"):
            pytest.fail(f"a command looked up {host}")
        return lookup(host, *args, **kwargs)

    monkeypatch.setattr(socket, "getaddrinfo", loopback_only)


# -- kubectl --------------------------------------------------

KUBECTL_OPERANDS = {path: lines[0] for path, lines in WRITING.items()} | {
    "attach": "web",
    "auth can-i": "get pods",
    "config set-cluster": "other",
    "config set-context": "other",
    "config set-credentials": "other",
    "cp": "new.json web:/tmp",
    "create token": "default",
    "debug": "absent --image busybox",
    "describe": "pods",
    "diff": "-f changed.json",
    "edit": "configmap settings",
    "exec": "web -- true",
    "explain": "pod.spec.restartPolicy",
    "get": "pods",
    "logs": "web",
    "port-forward": "web :80",
    "proxy": "--port 0",
    "rollout history": "deployment/web",
    "rollout status": "deployment/web --timeout 1ms",
    "wait": "pod/web --for create --timeout 1ms",
}
KUBECTL_VALUES = {
    "cascade": "orphan",
    "dry-run": "client",
    "field-selector": "metadata.name=web",
    "filename": "changed.json",
    "for": "pod/web",
    "from": "configmap/settings",
    "kustomize": ".",
    "output": "yaml",
    "patch": "{}",
    "overrides": "{}",
    "port": "0",
    "raw": "/version",
    "request-timeout": "30s",
    "resource": "pods",
    "sort-by": ".metadata.name",
    "tcp": "81",
    "serviceaccount": "a:b",
    "rule": "shop.test/a=web:80",
    "default-backend": "web:80",
    "timeout": "1ms",
    "validate": "warn",
    **dict.fromkeys(("selector", "labels", "pod-selector"), "app=web"),
    **dict.fromkeys(("hard", "limits", "requests"), "cpu=1"),
    **dict.fromkeys(("from-file", "patch-file", "cert", "key"), "new.json"),
}


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory):
    with api_server(tmp_path_factory.mktemp("api")) as path:
        yield path


@pytest.mark.parametrize(
    "command", [c for c in kubectl.command_tree().commands if c.table], ids=lambda c: c.path
)
def test_every_kubectl_flag_runs_without_a_crash(command, kubeconfig, tmp_path, monkeypatch):
    watch = KubeClient.watch  # the server ends each watch after a second
    monkeypatch.setattr(
        KubeClient,
        "watch",
        lambda self, path, query, **more: watch(self, path, query | {"timeoutSeconds": 1}, **more),
    )
    (tmp_path / "kustomization.yaml").write_text("resources: [changed.json]\n")
    (tmp_path / "config").write_text(kubeconfig.read_text())
    table = [
        *command.table,
        *(kubectl.command_tree().option_table if command.path == "get" else ()),
    ]
    line = f"{command.path} {KUBECTL_OPERANDS.get(command.path, '')}"
    # A server dry run takes the same path as a write, and leaves the objects for the next flag.
    dry_run = ["--dry-run=server"] if command.path in WRITING else []
    with Sandbox(tmp_path / "config", tmp_path, command.path.replace(" ", "-")) as sandbox:
        for option, is_plausible in options(table, KUBECTL_VALUES):
            if option.startswith("--address"):
                # Never listen elsewhere; the bind would resolve a wrong value.
                option = "--address=127.0.0.1"
            # -k excludes -f.
            command_line = line.partition(" -f ")[0] if option.startswith("--kustomize") else line
            code, surface = sandbox.run(
                command_line, *dry_run, option, surface=InterruptingSurface()
            )
            check(f"{line} {option}", code, surface, is_plausible=is_plausible)


# -- docker and compose --------------------------------------------------

DOCKER_OPERANDS = {
    "config create": "web Dockerfile",
    "container cp": "Dockerfile web:/tmp",
    "container exec": "web true",
    "container stats": "--no-stream web",
    "image build": ".",
    "image import": "Dockerfile",
    "network connect": "bridge web",
    "network disconnect": "bridge web",
    "secret create": "web Dockerfile",
    "service create": "--detach alpine",
    "service rollback": "--detach web",
    "service scale": "--detach web=1",
    "service update": "--detach web",
    "stack config": "-c stack.yaml",
    "stack deploy": "-c stack.yaml web",
    "swarm join-token": "worker",
    "volume inspect": "data",
    "volume rm": "data",
    "network inspect": "bridge",
    "network rm": "bridge",
}
DOCKER_VALUES = {
    **dict.fromkeys(("add-host", "host-add", "host"), "db:10.0.0.1"),
    **dict.fromkeys(("dns", "dns-add", "dns-rm", "ip", "gateway", "link-local-ip"), "10.0.0.1"),
    **dict.fromkeys(("device-read-bps", "device-write-bps"), "/dev/null:1mb"),
    **dict.fromkeys(("device-read-iops", "device-write-iops", "blkio-weight-device"), "/dev/a:10"),
    **dict.fromkeys(("env-file", "label-file", "env-from-file"), "variables"),
    **dict.fromkeys(("since", "until"), "1h"),
    **dict.fromkeys(("subnet", "ip-range", "default-addr-pool"), "10.0.0.0/24"),
    **dict.fromkeys(("publish", "expose"), "80"),
    **dict.fromkeys(("volume", "tmpfs", "workdir", "device"), "/data"),
    "attach": "stdout",
    "compose-file": "stack.yaml",
    "detach-keys": "ctrl-x",
    "dns-search": "shop.test",
    "dns-search-add": "shop.test",
    "dns-search-rm": "shop.test",
    "tag": "web",
    "sysctl": "net.a=1",
    "mac-address": "02:00:00:00:00:01",
    "cgroupns": "private",
    "network": "bridge",
    "network-add": "bridge",
    "input": "Dockerfile",
    "rmi": "all",
    "device-cgroup-rule": "c 1:3 r",
    "file": "Dockerfile",
    "format": "json",
    "link": "db:db",
    "platform": "linux/amd64",
    "pull": "missing",
    "restart": "always",
    "scale": "web=2",
    "tail": "1",
}


@pytest.fixture
def client(tmp_path):
    engine = world()
    # A command must not crash when the engine refuses it, so these need no plausible response.
    refused = "(GET|HEAD) /containers/.+|GET /(distribution/.+|swarm/unlockkey|version)|POST /auth"
    engine.routes = {refused: Response(404), "DELETE /images/.+": Response(404), **engine.routes}
    add_project(engine, tmp_path)
    (tmp_path / "variables").write_text("A=b\n")
    (tmp_path / "stack.yaml").write_text("services: {web: {image: alpine}}\n")
    times = {"CreatedAt": "2026-01-02T03:04:05Z", "UpdatedAt": "2026-01-02T03:04:05Z"}
    stored = {"ID": "web", "Version": {"Index": 1}, **times}
    task = {"ContainerSpec": {"Image": "alpine"}}
    labels = {"a": "b", "com.docker.stack.namespace": "web"}
    specs = {
        "services": {
            "TaskTemplate": task,
            "Mode": {"Replicated": {"Replicas": 0}},  # so that it converges without tasks
            "UpdateConfig": {"Monitor": 1},
        },
        "nodes": {"Role": "manager", "Availability": "active"},
        "secrets": {},
        "configs": {},
    }
    for plural, spec in specs.items():
        obj = {**stored, "Spec": {"Name": "web", "Labels": labels, **spec}}
        obj |= {"Description": {"Hostname": "web"}, "Status": {"State": "ready"}}
        engine.on("GET", f"/{plural}", [obj])
        engine.on("GET", f"/{plural}/web", obj)
        engine.on("POST", f"/{plural}/(create|web/update)", {"ID": "web"})
        engine.on("DELETE", f"/{plural}/web", Response(204))
    engine.on("GET", "/tasks", [])
    tokens = {"Worker": "worker", "Manager": "manager"}
    cluster = {**stored, "Spec": {}, "JoinTokens": tokens, "RootRotationInProgress": False}
    engine.on("GET", "/swarm", {**cluster, "TLSInfo": {"TrustRoot": "certificate"}})
    engine.on("POST", "/swarm/(init|join|leave|update)", Response(body="web"))
    swarm = {"LocalNodeState": "active", "NodeID": "web", "ControlAvailable": True}
    engine.on("GET", "/info", {"ID": "x", "Swarm": swarm, "OSType": "linux"})
    engine.on("PUT", "/containers/[^/]+/archive", Response(200))
    engine.on("GET", "/services/web/logs", Response(frames=[]))
    engine.on(
        "GET", f"/images/(shop-web|db|cache|{ALPINE})/json", {"Id": ALPINE, "Config": {}, "Size": 1}
    )
    member = r"/containers/(\d{64}|[\d_]*shop-[^/]*)"
    engine.on("POST", f"{member}/(start|stop|restart|kill|pause|unpause|rename)", Response(204))
    engine.on("POST", f"{member}/exec", Response(201, {"Id": "e" * 64}))
    engine.on("POST", f"{member}/attach", attached)
    engine.on("GET", f"{member}/logs", Response(frames=[(1, b"line\n")]))
    engine.on("DELETE", "/(containers|networks|volumes)/[^/]+", Response(204))
    engine.on("POST", "/build", Response(lines=[{"aux": {"ID": "sha256:" + "c" * 64}}]))
    return engine.client()


def run(program, argv, client, folder, *, is_plausible):
    surface = InterruptingSurface(stdin=io.BytesIO(b""), answers=["y"] * 3)
    code = program.main(argv, client=client, surface=surface, cwd=folder)
    check(shlex.join(argv), code, surface, is_plausible=is_plausible)


@pytest.mark.parametrize(
    "command", [c for c in docker.COMMANDS.commands if c.table], ids=lambda c: c.path
)
def test_every_docker_flag_runs_without_a_crash(command, client, tmp_path):
    name = "alpine" if "IMAGE" in command.usage or "TAG" in command.usage else "web"
    operands = DOCKER_OPERANDS.get(command.path, f"{name} " * command.operands[0]).split()
    for option, is_plausible in options(command.table, DOCKER_VALUES):
        argv = [*command.path.split(), option, *operands]
        run(docker_cli, argv, client, tmp_path, is_plausible=is_plausible)


def test_every_global_docker_option_runs_without_a_crash(client, tmp_path):
    for option, is_plausible in options(docker.COMMANDS.option_table, {"host": client.address}):
        # `context show` reads the options, and connects to no engine.
        run(docker_cli, [option, "context", "show"], client, tmp_path, is_plausible=is_plausible)


@pytest.mark.parametrize(
    "command", [c for c in compose.COMMANDS.commands if c.table], ids=lambda c: c.path
)
def test_every_compose_flag_runs_without_a_crash(command, client, tmp_path):
    operands = OPERANDS.get(command.path, [""])[0].split()
    for option, is_plausible in options(command.table, DOCKER_VALUES):
        argv = [*command.path.split(), option, *operands]
        run(compose, argv, client, tmp_path, is_plausible=is_plausible)


def test_every_global_compose_option_runs_without_a_crash(client, tmp_path):
    values = {**DOCKER_VALUES, "file": "compose.yaml", "progress": "plain", "ansi": "never"}
    for option, is_plausible in options(compose.COMMANDS.option_table, values):
        run(compose, [option, "stop"], client, tmp_path, is_plausible=is_plausible)

"""Advice that depends on the typed line and on the lab's state."""

import shlex
from pathlib import Path
from types import SimpleNamespace

import pytest
from IPython.core.error import UsageError

from labkit.base.errors import CommandError
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.commands.advice.cells import advise_on_cell
from labkit.commands.advice.docker import _evidence, _mounts_and_ports, advise_on_docker
from labkit.commands.advice.remarks import host_network
from labkit.commands.advice.typed_line import read_line
from labkit.commands.docker import COMMANDS as DOCKER_COMMANDS
from labkit.commands.kubectl.suggestions import advise_on_kubectl
from labkit.commands.terminal import IN_CELL_VARIABLE, TerminalSurface

LISTINGS = {
    "/containers/json": [
        {"Names": ["/web"], "Image": "busybox", "State": "running", "Status": "Up"},
        {"Names": ["/brief"], "Image": "busybox", "State": "exited", "Status": "Exited (3)"},
    ],
    "/containers/web/json": {"Image": "busybox", "Config": {}, "NetworkSettings": {}},
    "/containers/brief/json": {
        "Id": "b",
        "Name": "/brief",
        "Config": {},
        "Mounts": [],
        "State": {"Status": "exited", "ExitCode": 130},
    },
    "/images/json": [{"RepoTags": ["busybox:latest"]}, {"RepoTags": ["shop:1"]}],
    "/images/shop:1/json": {"Config": {"ExposedPorts": {"80/tcp": {}}}},
}
ACTOR = {"ID": "b", "Attributes": {"name": "brief", "signal": "2", "exitCode": "130"}}
EVENTS = [{"Action": action, "Actor": ACTOR, "timeNano": 0} for action in ("kill", "die")]
ENGINE = SimpleNamespace(
    request=lambda _, path, **__: SimpleNamespace(json=lambda: LISTINGS.get(path)),
    json=lambda *_, **__: [],
    lab_node="",
    selection=Selection(LabPaths(Path("/nonexistent/home"), Path("/nonexistent/run"))),
    stream=lambda *_, **__: EVENTS,
)
NOT_FOUND = 'exec: "{}": executable file not found in $PATH'


def docker_advice(line, error):
    return advise_on_docker(line, tuple(shlex.split(line)), error, lambda: ENGINE)


def kubectl_advice(line, error):
    def kubectl(argv):
        if "containers" in argv[-1]:
            return "nginx"
        if argv[0] == "api-resources":
            return "pods\ndeployments.apps\n"
        if "--field-selector=metadata.name=web" in argv and "deployments" in argv[1]:
            return "Deployment default web\n"
        if "--field-selector=metadata.name=kube-dns" in argv:
            return "Service kube-system kube-dns\n"
        return "pod/web-5d9c-x7k2p\n" if argv[1:4] == ["pods", "-o", "name"] else ""

    return advise_on_kubectl(
        line, tuple(shlex.split(line)), error, kubectl, Selection.from_environment()
    )


@pytest.mark.parametrize(
    ("line", "error", "advice"),
    [
        ("run -rm busybox", "unknown shorthand flag: 'r' in -rm", "`--rm`"),
        ("logs -tail 5 web", "unknown shorthand flag: 'a' in -ail", "`--tail`"),
        ("run --it busybox", "unknown flag: --it", "`-it`"),
        ("ps --al", "unknown flag: --al", "`--all`"),
        ("run --nonsense busybox", "unknown flag: --nonsense", "`%docker run --help`"),
        ("run \u2013d busybox", "invalid reference format", "U+2013"),
        ("run <image>", "Syntax error", "placeholder"),
        ("docker ps", "unknown command: docker docker", "leave out"),
        ("logz web", "unknown command: docker logz", "`%docker logs`"),
        ("node nonsense", "unknown command: docker node nonsense", "`%docker node --help`"),
        ("exec web cd /tmp", NOT_FOUND.format("cd"), "sh -c"),
        ("exec web 'ls -l'", NOT_FOUND.format("ls -l"), "leave the quotes out"),
        ("exec web -it sh", NOT_FOUND.format("-it"), "before the container"),
        ("exec web curl", NOT_FOUND.format("curl"), "“curl” was read as the program"),
        ("exec web bash", NOT_FOUND.format("bash"), "no bash"),
        ("run busybox -d", NOT_FOUND.format("-d"), "before the image"),
        (
            "run nginx -p 80:80",
            "/docker-entrypoint.sh: 47: exec: -p: not found",
            "before the image",
        ),
        (
            "run nginx -p 80:80",
            "/docker-entrypoint.sh: exec: line 47: illegal option -p",
            "-p comes after",
        ),
        ("run shop:1", 'exec: "/start.sh": permission denied', "chmod +x start.sh"),
        ("run shop:1", NOT_FOUND.format("echo hello"), '["echo", "hello"]'),
        ("run shop:1", "exec /start.sh: no such file or directory", "no /bin/bash"),
        (
            "run postgres",
            "Error: Database is uninitialized.\nSpecify POSTGRES_PASSWORD",
            "password",
        ),
        ("build", "docker: 'docker build' requires 1 argument", "`%docker build -t NAME .`"),
        ("build -", "Step 2/2 : RUN sudo ls\n/bin/sh: 1: sudo: not found", "leave `sudo` out"),
        ("network connect web back", "No such container: back", "connect back web"),
        ("exec brief ls", "container 53ce5cd0d026 is not running", "asked for a kill"),
        (
            "rename brief web",
            'name "/web" is already in use by container',
            "`%docker rename web NAME`",
        ),
        ("node update --env A=1 a", "unknown flag: --env", "--help"),
        ("build -e A=1 .", "unknown shorthand flag: 'e' in -e", "a password needs `--secret`"),
        ("run web", "pull access denied for web, repository", "`%docker exec web"),
        ("run brief", "cannot pull brief: offline", "`%docker start brief`"),
        ("rm busybox", "No such container: busybox", "`%docker rmi busybox`"),
        ("rmi web", "No such image: web:latest", "`%docker rm web`"),
        ("run -p 8080 80 busybox", "cannot pull 80: offline", "-p 8080:80"),
        ("run --name my app busybox", "cannot pull app: offline", "“app” was read as the image"),
        ("network connect web back", "network web not found", "network comes first"),
        ("run shop", "pull access denied for shop, repository", "has shop:1"),
        ("run -e A = 1 busybox", "invalid reference format", "no spaces"),
        (
            "inspect -f {{.state.x}} web",
            'template: at <.state.x>: no entry for key "state"',
            "json .}}",
        ),
        ("run busybox ping nothing", "ping: bad address 'nothing'", "is named nothing"),
        ("kill -9 web", "unknown shorthand flag: '9' in -9", "--signal 9"),
        (
            "inspect -f {{.State.status}} web",
            'template: executing "" at <.State.status>: map has no entry for key "status"',
            "{{json .State}}",
        ),
    ],
)
def test_docker_advice_names_the_mistake(line, error, advice):
    assert advice in docker_advice(line, error)


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("run busybox find / -name x", ""),
        ("run busybox echo '\u2013 <b>'", ""),
        ("run busybox ls nothing", "ls: nothing: No such file or directory"),
        ("run shop:1 --name x", "ZeroDivisionError: division by zero"),
        ("run shop:1", "KeyError: 'PRICE'"),
        ("build -", "Step 2/3 : RUN a; true\nsh: a: not found\nStep 3/3 : RUN false\n"),
        ("logs nothing", "No such container: nothing"),
        ("run nothing", "pull access denied for nothing, repository"),
    ],
)
def test_an_unknown_mistake_gets_no_docker_advice(line, error):
    assert docker_advice(line, error) is None


@pytest.mark.parametrize(
    ("line", "error", "advice"),
    [
        ("get pod web", '(NotFound): pods "web" not found', "web-5d9c-x7k2p"),
        ("get svc kube-dns", '(NotFound): services "kube-dns" not found', "`-n kube-system`"),
        ("describe web", 'doesn\'t have a resource type "web"', "`deployment web`"),
        ("get pdos", 'doesn\'t have a resource type "pdos"', "`pods`"),
        ("gte pods", 'unknown command "gte"', "`%kubectl get`"),
        ("get pods -namespace a", '(NotFound): pods "a" not found', "`--namespace`"),
        ("logs deployment web", '(NotFound): pods "deployment" not found', "`deployment/web`"),
        ("run busybox", 'required flag(s) "image" not set', "`--image IMAGE`"),
        ("exec web ls -l /", "unknown shorthand flag: 'l' in -l", "`web -- ls -l /`"),
        ("create secret db --from-literal=a=b", "unknown flag: --from-literal", "generic"),
        ("set image deploy/web web=x", 'unable to find container named "web"', "name: nginx"),
        ("apply web.yaml", "Unexpected args", "apply -f web.yaml"),
        ("run x busybox", 'required flag(s) "image" not set', "--image busybox"),
    ],
)
def test_kubectl_advice_names_the_mistake(line, error, advice):
    assert advice in kubectl_advice(line, error)


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("-p 80:8080", "`-p 8080:80`"),
        ("-v site:/html", "`-v ./site:/html`"),
        ("-p 8080:80 -p 80:80 -v ./site:/html -v data:/data", None),
    ],
)
def test_swapped_ports_and_a_folder_taken_for_a_volume_get_a_remark(
    flags, expected, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "site").mkdir()
    argv = ["run", "-d", *flags.split(), "shop:1"]
    text = _mounts_and_ports(read_line(DOCKER_COMMANDS, "", argv), _evidence(argv, lambda: ENGINE))
    assert expected in text if expected else text is None


def test_objects_of_the_lab_are_not_suggested_for_another_cluster():
    assert kubectl_advice("--context work get pod web", '(NotFound): pods "web" not found') is None


@pytest.mark.parametrize(
    ("source", "error", "advice"),
    [
        ("$ docker ps", SyntaxError(), "prompt"),
        ("sudo docker ps", SyntaxError(), "no sudo"),
        ("docker ps\ndocker images", SyntaxError(), "`%docker`"),
        ("% kubectl get pods", UsageError(), "`%kubectl`"),
        ("%docker build -t x -\nFROM busybox", SyntaxError(), "`%%docker`"),
        ("apiVersion: v1\nkind: Pod", NameError(), "%%kubectl apply"),
        ("%%docker ps\n%docker images", None, "did not run"),
    ],
)
def test_a_command_that_was_read_as_python_gets_advice(source, error, advice):
    assert advice in advise_on_cell(source, error)


@pytest.mark.parametrize("source", ["%docker ps\nprint(", "docker = (", "%%writefile x\nFROM a"])
def test_other_python_errors_get_no_advice(source):
    assert advise_on_cell(source, SyntaxError()) is None


@pytest.mark.parametrize(
    ("line", "expanded"),
    [
        ("docker ps --format '{{.Names}}' {name}", "docker ps --format '{{.Names}}' web"),
        ("docker inspect -f {{.Id}} $name", "docker inspect -f {{.Id}} web"),
        ("docker inspect -f '{{range $i := .A}}{{$i}}{{end}}' x", None),
        ("docker ps --format '{{{{.Names}}}}'", "docker ps --format '{{.Names}}'"),
        ("kubectl get pods -o jsonpath='{{.items}}'", "kubectl get pods -o jsonpath='{.items}'"),
        ("awk -f '{{print}}'", "awk -f '{print}'"),
    ],
)
def test_a_go_template_on_a_shell_line_arrives_as_typed(shell, line, expanded):
    shell.user_ns["name"] = "web"
    assert shell.var_expand(line) == (expanded or line)


def test_a_shell_line_in_a_cell_does_not_wait_for_input(monkeypatch):
    monkeypatch.setenv(IN_CELL_VARIABLE, "1")
    monkeypatch.setattr("os.isatty", lambda _: True)
    surface = TerminalSurface()
    assert not surface.is_terminal
    assert surface.stdin.read() == b""
    with pytest.raises(CommandError) as raised:
        surface.ask("Continue? ", flag="--force")
    assert "%docker" in raised.value.hint


def test_a_server_on_the_host_network_is_located():
    lab_host = SimpleNamespace(lab_node="default")
    assert "%host curl" in host_network(["run", "-d", "--network", "host", "nginx"], lab_host)
    assert host_network(["run", "--network", "host", "busybox", "ls"], lab_host) is None


def test_the_magic_runs_a_shell_line_that_asks_a_question(shell, docker):
    shell.run_cell("!docker image prune")
    assert docker.calls == [["image", "prune"]]


def test_a_shell_line_expands_the_variables_of_its_function(shell, tmp_path):
    shell.run_cell("def write(line):\n    !echo {line} > out\nwrite('mine')")
    assert (tmp_path / "out").read_text() == "mine\n"


@pytest.mark.parametrize(
    "answer",
    [
        "",
        '{"kind": "Service", "spec": {"selector": {"app": "web"}}}',
        '{"kind": "CronJob", "spec": {}}',
    ],
)
def test_a_target_that_is_no_workload_gets_no_advice_and_logs_no_error(answer):
    line = "logs kind/web"
    assert (
        advise_on_kubectl(
            line, tuple(line.split()), "error: no", lambda _: answer, Selection.from_environment()
        )
        is None
    )

"""load, kube and images: what is typed, what is asked of the lab, what is shown."""

import pytest

from labkit.base.errors import CommandError, InvalidParameter
from labkit.cli import COMMANDS, main
from labkit.client.selection import Selection
from labkit.commands.lab import kube, load
from labkit.commands.surface import BufferSurface
from tests.support.fake_lab import FakeLab

LOAD = {
    "id": "l1", "running": False, "service": "web", "answered": 99, "failed": 1, "p50_ms": 2.0,
    "p99_ms": 9.0, "failures": {"refused": 1}, "problem": "", "rate": 50, "method": "GET",
}  # fmt: skip
CLUSTER = {
    "state": "running", "pods": 3, "hollow": 0,
    "nodes": [
        {"name": "lab-1", "address": "192.168.99.1", "ready": True, "pods": 3,
         "docker_socket": "/run/it's/docker.sock"},
    ],
    "entrances": [
        {"service": "shop/web", "address": "127.0.0.1", "local_port": 30080, "balancer": "",
         "port": 80, "service_port": 80, "protocol": "tcp"},
    ],
}  # fmt: skip


def lab_with(state):
    """Return a lab that has this load or cluster."""
    return FakeLab({"(GET|POST) /v1/(loads|kube)(/.+)?": state})


@pytest.mark.parametrize(
    ("line", "body"),
    [
        ("web", {}),
        ("web -r 2.5 --sec 3 -p80", {"rate": 2.5, "seconds": 3.0, "port": 80}),
        ("web --path /x -- true", {"path": "/x", "seconds": 3600.0}),
        ("web -s 2 -- true", {"seconds": 2.0}),
        (
            "deployment/web -n shop",
            {"service": "deployment/web", "namespace": "shop", "project": "shop"},
        ),
        ("web -XPUT -d a=1 -d b=2", {"method": "PUT", "data": "a=1&b=2"}),
        ("web -H A:1,2 -H B:3", {"headers": ["A:1,2", "B:3"]}),
    ],
)
def test_load_arguments_become_the_request_body(line, body):
    progress = {"sending": True, "unsettled": "", "timeout_s": 0, "unchanged_s": 60}
    lab, surface = lab_with(LOAD | progress), BufferSurface()
    assert load.run(line.split(), lab.lab_client(), surface) == 0
    usual = {
        "service": "web",
        "node": "default",
        "seconds": 10,
        "timeout": 3,
        "port": 0,
        "path": "/",
    }
    assert lab.calls[0] == ("POST", "/v1/loads", {**usual, "namespace": "default", **body})
    assert "1 × refused" in surface.stdout


def test_load_reads_data_and_headers_from_files_as_curl_does(tmp_path):
    (tmp_path / "data").write_bytes(b"a=\xff\r\n&b=2\n")
    (tmp_path / "headers").write_text("A: 1\n\nB: 2\n")
    lab = lab_with(LOAD)
    load.run(
        ["web", "-d", f"@{tmp_path}/data", "-H", f"@{tmp_path}/headers"],
        lab.lab_client(),
        BufferSurface(),
    )
    body = lab.calls[0][2]
    assert (body["data"], body["headers"]) == ("a=\udcff&b=2", ["A: 1", "B: 2"])


@pytest.mark.parametrize(
    ("line", "service", "path"),
    [
        ("", "proxy", "/ready"),
        ("service/shop-proxy", "service/shop-proxy", "/ready"),
        ("--path /other", "proxy", "/other"),
        ("billing", "billing", "/"),
    ],
)
def test_load_finds_its_requests_in_the_project(tmp_path, monkeypatch, line, service, path):
    keys = 'image = "shop"\nservice = "api"\nentry = "proxy"\nport = 3000\nhealth = "/ready"'
    (tmp_path / "labkit.toml").write_text(keys)
    monkeypatch.chdir(tmp_path)
    load.run(line.split(), (lab := lab_with(LOAD)).lab_client(), BufferSurface())
    assert (lab.calls[0][2]["service"], lab.calls[0][2]["path"]) == (service, path)


def test_load_asks_before_it_disturbs_another_cluster(tmp_path, monkeypatch):
    (tmp_path / "config").write_text(
        "current-context: staging\n"
        "contexts: [{name: staging, context: {cluster: staging}}]\n"
        "clusters: [{name: staging, cluster: {server: 'http://127.0.0.1:1'}}]\n"
    )
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    lab, surface = lab_with(LOAD), BufferSurface(answers=[""])
    client = lab.lab_client()
    client.selection = Selection.from_environment()
    with pytest.raises(CommandError, match="nothing was changed"):
        load.run(["deployment/web", "--disturb", "all"], client, surface)
    assert "staging" in surface.stdout
    assert lab.calls == []


def test_a_lower_rate_than_requested_is_reported():
    surface = BufferSurface()
    load.run(["web"], lab_with({**LOAD, "actual_rate": 5}).lab_client(), surface)
    assert "5 requests per second instead of 50" in surface.stderr


@pytest.mark.parametrize(
    "line",
    [
        "",
        "web --",
        "web db",
        "web --rate fast",
        "web --rate nan",
        "web --disturb fire",
        "web --disturb all -s 5",
        "web --disturb all -- true",
        "web --aim db",
        "web --read-timeout 5",
        "web -d @absent",
        "web -H @-",
    ],
)
def test_invalid_load_arguments_send_no_request(line):
    lab = lab_with(LOAD)
    with pytest.raises(InvalidParameter) as refused:
        load.run(line.split(), lab.lab_client(), BufferSurface())
    assert refused.value.hint
    assert lab.calls == []


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("ip", "192.168.99.1\n"),
        ("ip lab-1", "192.168.99.1\n"),
        ("service web -n shop --url", "http://127.0.0.1:30080\n"),
        ("service shop/web", "http://127.0.0.1:30080\n"),
        (
            "docker-env lab-1",
            """export DOCKER_HOST='unix:///run/it'"'"'s/docker.sock'\n""",
        ),
        ("status", "The cluster runs: 1 of 1 nodes ready, 3 pods.\n"),
    ],
)
def test_kube_commands_report_where_the_cluster_is(line, message):
    surface = BufferSurface()
    assert kube.run(line.split(), lab_with(CLUSTER).lab_client(), surface) == 0
    assert surface.stdout.startswith(message)


@pytest.mark.parametrize("problem", ["", "it leads to a node of another lab on this machine"])
def test_kube_ip_warns_on_stderr_unless_the_address_is_routed(problem):
    surface = BufferSurface()
    kube.run(
        ["ip"],
        lab_with({**CLUSTER, "is_routed": not problem, "problem": problem}).lab_client(),
        surface,
    )
    assert surface.stdout == "192.168.99.1\n"
    assert problem in surface.stderr
    assert ("use localhost" in surface.stderr) == bool(problem)


def test_kube_start_sends_the_requested_node_counts():
    lab = lab_with(CLUSTER)
    kube.run(["start", "--nodes", "2", "--hollow=50"], lab.lab_client(), BufferSurface())
    (request,) = lab.calls
    assert request[2].items() >= {"nodes": 2, "hollow": 50}.items()
    lab = lab_with(CLUSTER)
    kube.run(["start"], lab.lab_client(), BufferSurface())
    assert not any(lab.calls[0][2].values())


@pytest.mark.parametrize("program", ["kube", "images"])
@pytest.mark.parametrize("line", ["", "explode", "start --nodes many", "catalog --frob"])
def test_a_usage_error_exits_2_and_starts_no_lab(program, line, monkeypatch, capfd):
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_: pytest.fail("a lab is started"))
    assert main([program, *line.split()]) == 2
    assert f"labkit {program}" in capfd.readouterr().err


def ended_with(args):
    try:
        return main(args)
    except SystemExit as ended:  # argparse ends the process
        return ended.code or 0


@pytest.mark.parametrize("program", sorted(COMMANDS))
def test_help_starts_no_lab(program, monkeypatch, capfd):
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_: pytest.fail("a lab is started"))
    monkeypatch.setattr("sys.argv", ["labkit"])
    assert ended_with([program, "--help"]) == 0
    assert "usage: " in capfd.readouterr().out.lower()


def test_node_ports_have_the_order_and_the_scheme_of_their_service_ports():
    [entrance] = CLUSTER["entrances"]
    entrances = [
        {**entrance, "port": 30001, "local_port": 30001, "service_port": 443},
        {**entrance, "port": 30002, "local_port": 30002, "service_port": 80},
    ]
    urls = kube.service_urls(
        lab_with({**CLUSTER, "entrances": entrances}).lab_client(), "shop", "web"
    )
    assert urls == ["http://127.0.0.1:30002", "https://127.0.0.1:30001"]

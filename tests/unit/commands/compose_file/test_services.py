"""Every way to write a service's keys, and the one form they all come to."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.unit.commands.compose_file.file_kit import error_text, project, refusal, service


def port(target: int, published: str = "", protocol: str = "tcp", ip: str = "") -> dict[str, Any]:
    actual_port: dict[str, Any] = {"mode": "ingress"}
    if ip:
        actual_port["host_ip"] = ip
    actual_port["target"] = target
    if published:
        actual_port["published"] = published
    return actual_port | {"protocol": protocol}


@pytest.mark.parametrize(
    ("written", "ports"),
    [
        ("80", [port(80)]),
        ("'80'", [port(80)]),
        ("8080:80", [port(80, "8080")]),
        ("22:22", [port(22, "22")]),
        ("'53:53/udp'", [port(53, "53", "udp")]),
        ("'127.0.0.1:8080:80'", [port(80, "8080", ip="127.0.0.1")]),
        ("'127.0.0.1::80'", [port(80, ip="127.0.0.1")]),
        ("'[::1]:8080:80'", [port(80, "8080", ip="::1")]),
        ("'::1:8080:80'", [port(80, "8080", ip="::1")]),
        ("3000-3001", [port(3000), port(3001)]),
        ("'9090-9091:8080-8081'", [port(8080, "9090"), port(8081, "9091")]),
        ("'9090-9099:80'", [port(80, "9090-9099")]),
        ("{target: 80, published: 8080}", [port(80, "8080")]),
        ("{target: 80, host_ip: 127.0.0.1, protocol: udp}", [port(80, "", "udp", "127.0.0.1")]),
    ],
)
def test_port_syntax_is_normalized_to_the_long_form(
    tmp_path: Path, written: str, ports: list[dict[str, Any]]
) -> None:
    assert service(tmp_path, f"ports: [{written}]")["ports"] == ports


@pytest.mark.parametrize(
    ("written", "sentence"),
    [
        ("'80:http'", "invalid containerPort: http"),
        ("'x:80'", "invalid hostPort: x"),
        ("'80:70000'", "invalid containerPort: 70000"),
        ("'80:0'", "invalid containerPort: 0"),
        ("'80:80/icmp'", "invalid proto: icmp"),
        ("'8080:'", "no port specified: 8080:<empty>"),
        ("'host:80:80'", "invalid IP address: host"),
        ("'80-81:80-82'", "invalid ranges specified for container and host Ports"),
        ("'82-81'", "invalid containerPort: 82-81"),
        ("80.5", "must be a number or a string or a mapping"),
        ("{published: 80}", "missing property 'target'"),
    ],
)
def test_an_invalid_port_is_refused_with_its_position(
    tmp_path: Path, written: str, sentence: str
) -> None:
    error = refusal(tmp_path, f"services:\n  web:\n    image: x\n    ports:\n      - {written}\n")
    assert f"services.web.ports.0 {sentence}" in error.reason
    assert "compose.yaml:5:9" in error_text(error)


def bind(source: str, target: str, **more: Any) -> dict[str, Any]:
    return {
        "type": "bind",
        "source": source,
        "target": target,
        **more,
        "bind": {"create_host_path": True},
    }


@pytest.mark.parametrize(
    ("written", "mount"),
    [
        ("/anon", {"type": "volume", "target": "/anon", "volume": {}}),
        ("data:/d", {"type": "volume", "source": "data", "target": "/d", "volume": {}}),
        (
            "data:/d:ro,nocopy",
            {
                "type": "volume",
                "source": "data",
                "target": "/d",
                "read_only": True,
                "volume": {"nocopy": True},
            },
        ),
        ("./a/../b:/d", bind("HERE/b", "/d")),
        ("../b:/d:rw", bind("HERE/../b", "/d")),
        ("/abs:/d:ro", bind("/abs", "/d", read_only=True)),
        ("~/x:/d", bind("/home/me/x", "/d")),
        (
            "{type: tmpfs, target: /t, tmpfs: {size: 1m, mode: 0o1777}}",
            {"type": "tmpfs", "target": "/t", "tmpfs": {"size": "1048576", "mode": 1023}},
        ),
        (
            "{type: volume, source: data, target: /d, volume: {subpath: a, nocopy: true}}",
            {
                "type": "volume",
                "source": "data",
                "target": "/d",
                "volume": {"nocopy": True, "subpath": "a"},
            },
        ),
        ("{type: bind, source: ./b, target: /d, bind: {}}", bind("HERE/b", "/d")),
        (
            "{type: bind, source: ./b, target: /d}",
            {"type": "bind", "source": "HERE/b", "target": "/d"},
        ),
    ],
)
def test_volume_syntax_is_normalized_to_the_long_form(
    tmp_path: Path, written: str, mount: dict[str, Any]
) -> None:
    parsed = service(
        tmp_path, f"volumes:\n  - {written}", rest="volumes: {data: }", environ={"HOME": "/home/me"}
    )["volumes"]
    if "source" in mount:
        here = str(mount["source"]).replace("HERE/..", str(tmp_path.parent))
        mount = {**mount, "source": here.replace("HERE", str(tmp_path))}
    assert parsed == [mount]


@pytest.mark.parametrize(
    ("written", "sentence"),
    [
        ("'a:b:c:d'", "too many colons"),
        ("'a::b'", "empty section between colons"),
        ("''", "invalid empty volume spec"),
        ("{type: bind, source: x}", "missing a mount target"),
        ("{type: bnd, target: x}", "must be one of 'bind', 'volume'"),
        ("a: b", "missing property 'type'"),
    ],
)
def test_an_invalid_volume_is_refused(tmp_path: Path, written: str, sentence: str) -> None:
    error = refusal(tmp_path, f"services:\n  w:\n    image: x\n    volumes:\n      - {written}\n")
    assert sentence in error.reason or "additional properties" in error.reason


@pytest.mark.parametrize(
    ("lines", "key", "value"),
    [
        ("command: sh -c 'echo \"a b\"' #no", "command", ["sh", "-c", 'echo "a b"']),
        ("command: ''", "command", []),
        ("command:", "command", None),
        ("entrypoint: [a, 1]", "entrypoint", ["a", "1"]),
        ("environment: [A=b=c, B=, C]", "environment", {"A": "b=c", "B": "", "C": None}),
        ("environment: {A: 1.50, B: 010}", "environment", {"A": "1.5", "B": "8"}),
        ("labels: [a, b=c]", "labels", {"a": "", "b": "c"}),
        ("labels: {a: , b: 1}", "labels", {"a": "", "b": "1"}),
        ("stop_grace_period: 90s", "stop_grace_period", "1m30s"),
        ("mem_limit: 0.5g", "mem_limit", "536870912"),
        ("memswap_limit: -1", "memswap_limit", "-1"),
        ("shm_size: 64m", "shm_size", "67108864"),
        ("cpus: '0.50'", "cpus", 0.5),
        ("tmpfs: /run", "tmpfs", ["/run"]),
        ("dns: [1.1.1.1, 1.1.1.1]", "dns", ["1.1.1.1"]),
        ("expose: [80, '81-82']", "expose", ["80", "81-82"]),
        ("ulimits: {nproc: 5, nofile: {soft: 1, hard: 2}}", "ulimits",
         {"nofile": {"soft": 1, "hard": 2}, "nproc": 5}),
        ("extra_hosts: ['b:1.1.1.1', 'a=::1']", "extra_hosts", ["a=::1", "b=1.1.1.1"]),
        ("extra_hosts: {a: 1.1.1.1}", "extra_hosts", ["a=1.1.1.1"]),
        ("restart: no", "restart", "no"),
        ("restart: on-failure:3", "restart", "on-failure:3"),
        ("tty: false", "tty", None),
        ("init: false", "init", False),
        ("pull_policy: if_not_present", "pull_policy", "missing"),
        ("pull_policy: every_12h", "pull_policy", "every_12h"),
        ("healthcheck: {test: curl x, retries: '3'}", "healthcheck",
         {"test": ["CMD-SHELL", "curl x"], "retries": 3}),
        ("healthcheck: {disable: true}", "healthcheck", {"disable": True}),
        ("healthcheck: {test: [NONE]}", "healthcheck", {"test": ["NONE"]}),
        ("devices: ['/dev/null:/dev/n:r', /dev/zero]", "devices", [
            {"source": "/dev/null", "target": "/dev/n", "permissions": "r"},
            {"source": "/dev/zero", "target": "/dev/zero", "permissions": "rwm"}]),
        ("gpus: all", "gpus", [{"count": -1}]),
        ("sysctls: [net.core.somaxconn=1]", "sysctls", {"net.core.somaxconn": "1"}),
        ("cpu_rt_runtime: 400ms", "cpu_rt_runtime", 400000),
        ("logging: {driver: x, options: {max-file: 5}}", "logging",
         {"driver": "x", "options": {"max-file": "5"}}),
        ("post_start: [{command: a b, user: root}]", "post_start",
         [{"command": ["a", "b"], "user": "root"}]),
        ("develop: {watch: [{path: /src, action: sync, target: /app}]}", "develop",
         {"watch": [{"path": "/src", "action": "sync", "target": "/app"}]}),
        ("x-own: {any: [thing]}", "x-own", {"any": ["thing"]}),
    ],
)  # fmt: skip
def test_service_keys_are_normalized_to_the_long_form(
    tmp_path: Path, lines: str, key: str, value: object
) -> None:
    assert service(tmp_path, lines).get(key) == value


def test_build_is_normalized_with_resolved_contexts_and_args(tmp_path: Path) -> None:
    assert service(tmp_path, "build: ./app")["build"] == {
        "context": f"{tmp_path}/app",
        "dockerfile": "Dockerfile",
    }
    lines = """
        build:
          dockerfile_inline: FROM x
          args: [A, B=2]
          target: final
          additional_contexts: {lib: ../lib, img: docker-image://alpine}
        """
    assert service(tmp_path, lines, environ={"A": "1"})["build"] == {
        "context": str(tmp_path),
        "dockerfile_inline": "FROM x",
        "args": {"A": "1", "B": "2"},
        "additional_contexts": {
            "img": "docker-image://alpine",
            "lib": f"{tmp_path.parent}/lib",
        },
        "target": "final",
    }
    remote = "build: https://github.com/a/b.git#main:sub"
    assert service(tmp_path, remote)["build"]["context"] == "https://github.com/a/b.git#main:sub"


def test_deploy_is_normalized_with_canonical_sizes_and_durations(tmp_path: Path) -> None:
    parsed = service(
        tmp_path,
        """
        deploy:
          replicas: 0
          resources: {limits: {cpus: '0.5', memory: 50M, pids: 5}}
          restart_policy: {condition: on-failure, max_attempts: 3, window: 120s}
          update_config: {parallelism: 2, delay: 10s, order: start-first}
        """,
    )
    assert parsed["deploy"] == {
        "replicas": 0,
        "update_config": {"parallelism": 2, "delay": "10s", "order": "start-first"},
        "resources": {"limits": {"cpus": 0.5, "memory": "52428800", "pids": 5}},
        "restart_policy": {"condition": "on-failure", "max_attempts": 3, "window": "2m0s"},
        "placement": {},
    }


def test_networks_are_normalized_with_names_and_options(tmp_path: Path) -> None:
    loaded = project(
        tmp_path,
        """
        name: p
        services:
          a:
            image: x
            networks:
              front: {aliases: [www], ipv4_address: 10.1.0.5, priority: 10, mac_address: '02:00'}
              ours:
          b: {image: x, network_mode: 'service:a'}
          c: {image: x}
        networks:
          front:
            driver: bridge
            driver_opts: {com.docker.network.bridge.name: br9, mtu: 1400}
            ipam: {config: [{subnet: 10.1.0.0/16, gateway: 10.1.0.1}]}
            internal: true
            labels: [a=b]
          ours: {external: true}
          theirs: {external: {name: other}}
          unused: {name: exact, enable_ipv6: true}
        """,
    )
    assert loaded.services["a"]["networks"] == {
        "front": {
            "aliases": ["www"],
            "ipv4_address": "10.1.0.5",
            "mac_address": "02:00",
            "priority": 10,
        },
        "ours": None,
    }
    assert "networks" not in loaded.services["b"]
    assert loaded.services["b"]["depends_on"] == {
        "a": {"condition": "service_started", "restart": True, "required": True}
    }
    assert loaded.services["c"]["networks"] == {"default": None}
    assert loaded.networks == {
        "default": {"name": "p_default", "ipam": {}},
        "front": {
            "name": "p_front",
            "driver": "bridge",
            "driver_opts": {"com.docker.network.bridge.name": "br9", "mtu": "1400"},
            "ipam": {"config": [{"subnet": "10.1.0.0/16", "gateway": "10.1.0.1"}]},
            "internal": True,
            "labels": {"a": "b"},
        },
        "ours": {"name": "ours", "ipam": {}, "external": True},
        "theirs": {"name": "other", "ipam": {}, "external": True},
        "unused": {"name": "exact", "ipam": {}, "enable_ipv6": True},
    }


def test_secrets_and_configs_are_normalized_with_names_and_targets(tmp_path: Path) -> None:
    loaded = project(
        tmp_path,
        """
        name: p
        services:
          a:
            image: x
            secrets: [pw, {source: key, target: k.pem, mode: 0400, uid: 5}]
            configs: [conf, {source: inline, target: /etc/i}]
        secrets:
          pw: {file: ./pw.txt}
          key: {environment: KEY}
        configs:
          conf: {file: c.conf}
          inline: {content: "a: ${B}\\n"}
        """,
        environ={"B": "2"},
    )
    assert loaded.services["a"]["secrets"] == [
        {"source": "pw", "target": "/run/secrets/pw"},
        {"source": "key", "target": "k.pem", "uid": "5", "mode": "0400"},
    ]
    assert loaded.services["a"]["configs"] == [
        {"source": "conf"},
        {"source": "inline", "target": "/etc/i"},
    ]
    assert loaded.secrets["pw"] == {"name": "p_pw", "file": f"{tmp_path}/pw.txt"}
    assert loaded.configs["inline"] == {"name": "p_inline", "content": "a: 2\n"}


def test_a_service_depends_on_the_services_it_references(tmp_path: Path) -> None:
    loaded = project(
        tmp_path,
        """
        services:
          a: {image: x, links: ['b:alias'], volumes_from: ['c:ro', 'container:z'], pid: 'service:d'}
          b: {image: x}
          c: {image: x}
          d: {image: x}
        """,
    )
    started = {"condition": "service_started", "required": True}
    assert loaded.services["a"]["depends_on"] == {
        "b": {"condition": "service_started", "restart": True, "required": True},
        "c": started,
        "d": {"condition": "service_started", "restart": True, "required": True},
    }

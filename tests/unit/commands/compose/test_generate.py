"""`alpha generate` and `alpha viz`.

Follows docs/reference/compose_alpha_*.md and pkg/compose/viz.go of docker/compose. A generated
service has the keys that the Compose Specification gives for the container's settings.
"""

import json

import pytest

IMAGE_CONFIG = {
    "Cmd": ["serve"],
    "Env": ["PATH=/bin"],
    "Labels": {"by": "us"},
    "Volumes": {"/v": {}},
}


@pytest.fixture
def generate(compose, engine):
    """Run a container `web` with these settings, and return the file for it."""
    engine.add_image("app", Config=IMAGE_CONFIG)

    def generate(config, host):
        body = {"Image": "app", **IMAGE_CONFIG, **config, "HostConfig": host}
        engine.json("POST", "/containers/create", body, query={"name": "web"})
        engine.request("POST", "/containers/web/start")
        return json.loads(compose("alpha generate --format json").stdout)

    return generate


def binding(address, port):
    return [{"HostIp": address, "HostPort": port}]


@pytest.mark.parametrize(
    ("config", "host", "keys"),
    [
        ({}, {}, {}),
        ({"Cmd": ["ls"], "Hostname": "shop"}, {}, {"command": ["ls"], "hostname": "shop"}),
        ({"Env": ["PATH=/bin", "PRICE=5$"]}, {}, {"environment": ["PRICE=5$$"]}),
        (
            {"Labels": {"by": "us", "a": "b", "com.docker.compose.x": "y"}},
            {},
            {"labels": {"a": "b"}},
        ),
        ({"Volumes": {"/scratch": {}}}, {}, {"volumes": ["/scratch"]}),
        ({}, {"Binds": ["/srv:/www:ro"]}, {"volumes": ["/srv:/www:ro"]}),
        ({}, {"NanoCpus": 500_000_000, "Memory": 1024}, {"cpus": 0.5, "mem_limit": 1024}),
        (
            {},
            {"CapAdd": ["KILL"], "NetworkMode": "host"},
            {"cap_add": ["KILL"], "network_mode": "host"},
        ),
        ({}, {"RestartPolicy": {"Name": "always"}}, {"restart": "always"}),
        (
            {},
            {"RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 3}},
            {"restart": "on-failure:3"},
        ),
        ({}, {"Tmpfs": {"/a": "", "/b": "size=1m"}}, {"tmpfs": ["/a", "/b:size=1m"]}),
        (
            {},
            {
                "PortBindings": {
                    "80/tcp": binding("", "8080"),
                    "81/tcp": binding("", ""),
                    "82/tcp": binding("127.0.0.1", ""),
                    "53/udp": binding("::1", "53"),
                }
            },
            {"ports": ["8080:80", "81", "127.0.0.1::82", "[::1]:53:53/udp"]},
        ),
    ],
)
def test_a_service_has_only_what_differs_from_the_image(generate, config, host, keys):
    assert generate(config, host) == {"name": "shop", "services": {"web": {"image": "app", **keys}}}


def test_existing_networks_and_volumes_are_declared_external(engine, generate):
    engine.json("POST", "/networks/create", {"Name": "lan"})
    mounts = [{"Type": "volume", "Source": "rows", "Target": "/data"}]
    model = generate({}, {"NetworkMode": "lan", "Mounts": mounts})
    assert model["services"]["web"] == {
        "image": "app",
        "networks": ["lan"],
        "volumes": ["rows:/data"],
    }
    assert model["networks"] == {"lan": {"name": "lan", "external": True}}
    assert model["volumes"] == {"rows": {"name": "rows", "external": True}}


def test_generate_needs_a_container(compose):
    assert compose.error("alpha generate") == "no container is running"


def test_viz_shows_networks_and_ports_on_request(compose):
    port = "{target: 53, published: 5353, host_ip: 127.0.0.1, protocol: udp, mode: host}"
    compose.write(f"services: {{web: {{image: app, ports: [{port}]}}}}")
    graph = compose("alpha viz --networks --ports").stdout
    assert "<b>Networks:</b><br/>default" in graph
    assert "<b>Ports:</b><br/>127.0.0.1:5353:53 (udp, host)" in graph
    assert "Ports" not in compose("alpha viz").stdout

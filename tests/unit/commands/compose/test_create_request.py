"""How the keys of a Compose file become containers, networks and volumes.

Follows the Compose Specification (05-services.md to 09-secrets.md, deploy.md) and
pkg/compose/create.go and secrets.go of docker/compose.
"""

import pytest

MIB = 1 << 20
SECOND = 10**9


@pytest.fixture
def create(compose, engine):
    """Create the service `web` with the given keys, and return its container."""

    def create(keys, rest=""):
        compose.write(f"services:\n  web: {{image: app, {keys}}}\n{rest}")
        compose("create")
        return engine.containers["shop-web-1"]

    return create


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ("", {"Tty": False, "OpenStdin": False, "Cmd": None, "Entrypoint": None}),
        ("tty: true, stdin_open: true", {"Tty": True, "OpenStdin": True, "StdinOnce": None}),
        ("hostname: a, domainname: b", {"Hostname": "a", "Domainname": "b"}),
        ("user: me, working_dir: /w", {"User": "me", "WorkingDir": "/w"}),
        ("stop_signal: INT, stop_grace_period: 1m", {"StopSignal": "INT", "StopTimeout": 60}),
        ("entrypoint: [], command: echo 'a b'", {"Entrypoint": [], "Cmd": ["echo", "a b"]}),
        ("environment: [A=1, NOT_SET_ANYWHERE]", {"Env": ["A=1", "NOT_SET_ANYWHERE"]}),
        ("expose: [80, 53/udp]", {"ExposedPorts": {"80/tcp": {}, "53/udp": {}}}),
        ("healthcheck: {disable: true}", {"Healthcheck": {"Test": ["NONE"]}}),
        (
            "healthcheck: {test: [CMD, ok], timeout: 2s, start_period: 3s, start_interval: 1s}",
            {
                "Healthcheck": {
                    "Test": ["CMD", "ok"],
                    "Timeout": 2 * SECOND,
                    "StartPeriod": 3 * SECOND,
                    "StartInterval": SECOND,
                }
            },
        ),
    ],
)
def test_service_keys_set_the_container_config(create, keys, expected):
    config = create(keys).config
    assert {field: config.get(field) for field in expected} == expected


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ("init: false", {"Init": False, "Memory": None, "Privileged": None}),
        ("restart: always", {"RestartPolicy": {"Name": "always", "MaximumRetryCount": 0}}),
        (
            "restart: always, deploy: {restart_policy: {condition: on-failure, max_attempts: 4}}",
            {"RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 4}},
        ),
        (
            "ports: ['5353:53/udp']",
            {"PortBindings": {"53/udp": [{"HostIp": "", "HostPort": "5353"}]}},
        ),
        ("tmpfs: [/run, '/tmp:size=1m']", {"Tmpfs": {"/run": "", "/tmp": "size=1m"}}),
        (
            "devices: ['/dev/a:/dev/b:r', {source: /dev/c}]",
            {
                "Devices": [
                    {"PathOnHost": "/dev/a", "PathInContainer": "/dev/b", "CgroupPermissions": "r"},
                    {
                        "PathOnHost": "/dev/c",
                        "PathInContainer": "/dev/c",
                        "CgroupPermissions": "rwm",
                    },
                ]
            },
        ),
        ("sysctls: {net.core.somaxconn: 1024}", {"Sysctls": {"net.core.somaxconn": "1024"}}),
        ("group_add: [mail, 7]", {"GroupAdd": ["mail", "7"]}),
        (
            "logging: {driver: local, options: {max-file: 3}}",
            {"LogConfig": {"Type": "local", "Config": {"max-file": "3"}}},
        ),
        (
            "security_opt: [no-new-privileges, 'seccomp:unconfined', systempaths=unconfined]",
            {
                "SecurityOpt": ["no-new-privileges", "seccomp:unconfined"],
                "MaskedPaths": [],
                "ReadonlyPaths": [],
            },
        ),
        (
            "mem_reservation: 8m, memswap_limit: -1, mem_swappiness: 5, shm_size: 2m",
            {
                "MemoryReservation": 8 * MIB,
                "MemorySwap": -1,
                "MemorySwappiness": 5,
                "ShmSize": 2 * MIB,
            },
        ),
        (
            "cpu_shares: 512, cpu_period: 1000, cpu_quota: 500, cpuset: '0-1'",
            {"CpuShares": 512, "CpuPeriod": 1000, "CpuQuota": 500, "CpusetCpus": "0-1"},
        ),
        ("pids_limit: 9, oom_kill_disable: true", {"PidsLimit": 9, "OomKillDisable": True}),
        (
            """deploy: {resources: {limits: {cpus: 1.5, memory: 64m, pids: 7},
                                    reservations: {memory: 16m}}}""",
            {
                "NanoCpus": 1_500_000_000,
                "Memory": 64 * MIB,
                "PidsLimit": 7,
                "MemoryReservation": 16 * MIB,
            },
        ),
        (
            """blkio_config: {weight: 300, weight_device: [{path: /dev/a, weight: 400}],
                              device_read_bps: [{path: /dev/a, rate: 2mb}]}""",
            {
                "BlkioWeight": 300,
                "BlkioWeightDevice": [{"Path": "/dev/a", "Weight": 400}],
                "BlkioDeviceReadBps": [{"Path": "/dev/a", "Rate": 2 * MIB}],
            },
        ),
        ("volumes_from: ['container:other']", {"VolumesFrom": ["other"]}),
        (
            "network_mode: bridge, external_links: ['db:database']",
            {"NetworkMode": "bridge", "Links": ["db:database"]},
        ),
    ],
)
def test_service_keys_set_the_host_config(create, keys, expected):
    host = create(keys).host
    assert {field: host.get(field) for field in expected} == expected


def test_gpus_and_reserved_devices_become_device_requests(create):
    device = "{driver: acme, device_ids: ['3'], capabilities: [tpu], options: {a: b}}"
    keys = f"gpus: all, deploy: {{resources: {{reservations: {{devices: [{device}]}}}}}}"
    gpus, reserved = create(keys).host["DeviceRequests"]
    assert (gpus["Count"], gpus["Capabilities"]) == (-1, [["gpu"]])
    assert reserved == {
        "Driver": "acme",
        "Count": 0,
        "DeviceIDs": ["3"],
        "Capabilities": [["tpu"]],
        "Options": {"a": "b"},
    }


def test_a_seccomp_profile_is_sent_as_compact_json(compose, create):
    compose.write('{ "defaultAction": "SCMP_ACT_ALLOW" }', "profile.json")
    options = create("security_opt: [seccomp=profile.json]").host["SecurityOpt"]
    assert options == ['seccomp={"defaultAction":"SCMP_ACT_ALLOW"}']


def test_the_platform_is_part_of_the_request(create):
    assert create("platform: linux/arm64").platform == "linux/arm64"


def test_labels_identify_the_container_to_any_compose_client(compose, create, engine):
    keys = "labels: {tier: front}, depends_on: {db: {condition: service_healthy, restart: true}}"
    labels = create(keys, "  db: {image: app}").labels
    expected = {
        "project": "shop",
        "service": "web",
        "container-number": "1",
        "oneoff": "False",
        "depends_on": "db:service_healthy:true",
        "image": engine.images["app:latest"]["Id"],
        "project.working_dir": str(compose.directory),
        "project.config_files": str(compose.directory / "compose.yaml"),
    }
    assert {key: labels[f"com.docker.compose.{key}"] for key in expected} == expected
    assert labels["tier"] == "front"


def test_an_attachment_configures_its_endpoint(create):
    attachment = (
        "{ipv4_address: 10.0.0.5, ipv6_address: 'fd00::5', link_local_ips: [169.254.0.5], "
        "mac_address: '02:00:00:00:00:05', driver_opts: {a: 1}, interface_name: lan0, "
        "gw_priority: 3}"
    )
    endpoint = create(f"networks: {{default: {attachment}}}").endpoints["shop_default"]
    assert endpoint["IPAMConfig"] == {
        "IPv4Address": "10.0.0.5",
        "IPv6Address": "fd00::5",
        "LinkLocalIPs": ["169.254.0.5"],
    }
    assert endpoint["DriverOpts"] == {"a": "1", "com.docker.network.endpoint.ifname": "lan0"}
    assert (endpoint["MacAddress"], endpoint["GwPriority"]) == ("02:00:00:00:00:05", 3)


def test_the_network_of_highest_priority_is_primary_and_gets_the_mac_address(create):
    keys = "mac_address: '02:00:00:00:00:05', networks: {a: , b: {priority: 9}}"
    container = create(keys, "networks: {a: , b: }")
    assert container.host["NetworkMode"] == "shop_b"
    assert container.endpoints["shop_b"]["MacAddress"] == "02:00:00:00:00:05"
    assert "MacAddress" not in container.endpoints["shop_a"]


@pytest.mark.parametrize(("version", "connected"), [("1.44", []), ("1.43", ["shop_b"])])
def test_before_api_1_44_further_networks_are_connected_later(create, engine, version, connected):
    engine._api_version = version
    container = create("networks: [a, b]", "networks: {a: , b: }")
    assert [r.path.split("/")[2] for r in engine.sent("POST", "/connect")] == connected
    assert container.endpoints["shop_b"]["Aliases"] == ["shop-web-1", "web"]


def test_a_link_names_the_container_of_the_linked_service(compose, engine):
    compose.write("services: {web: {image: app, links: ['db:database']}, db: {image: app}}")
    compose("--compatibility create")
    assert (
        "shop_db_1:database" in engine.containers["shop_web_1"].endpoints["shop_default"]["Links"]
    )


@pytest.mark.parametrize(
    ("volume", "expected"),
    [
        ("type: volume, source: data, read_only: true", {"Source": "shop_data", "ReadOnly": True}),
        (
            "type: volume, source: data, volume: {nocopy: true, subpath: a, labels: {b: c}}",
            {"VolumeOptions": {"NoCopy": True, "Subpath": "a", "Labels": {"b": "c"}}},
        ),
        (
            "type: tmpfs, tmpfs: {size: 1m, mode: 0o755}",
            {"Type": "tmpfs", "Source": None, "TmpfsOptions": {"SizeBytes": MIB, "Mode": 0o755}},
        ),
        (
            "type: bind, source: /srv, bind: {create_host_path: false}",
            {"Source": "/srv", "BindOptions": {"Propagation": "", "CreateMountpoint": False}},
        ),
        (
            "type: bind, source: /srv, bind: {propagation: rshared}",
            {"BindOptions": {"Propagation": "rshared", "CreateMountpoint": True}},
        ),
        (
            "type: bind, source: /srv, bind: {recursive: disabled}",
            {"BindOptions": {"Propagation": "", "CreateMountpoint": True, "NonRecursive": True}},
        ),
        (
            "type: image, source: app, image: {subpath: etc}",
            {"Type": "image", "Source": "app", "ImageOptions": {"Subpath": "etc"}},
        ),
    ],
)
def test_the_long_volume_syntax_becomes_a_mount(create, volume, expected):
    [mount] = create(f"volumes: [{{target: /t, {volume}}}]", "volumes: {data: }").host["Mounts"]
    assert {field: mount.get(field) for field in expected} == expected
    assert mount["Target"] == "/t"


def test_a_short_bind_keeps_its_selinux_label(create):
    assert create("volumes: ['/srv:/t:ro,z']").host["Binds"] == ["/srv:/t:ro,z"]


def test_secrets_and_configs_from_files_are_mounted_read_only(compose, create):
    path = compose.write("hidden", "token")
    rest = "secrets: {token: {file: token}}\nconfigs: {settings: {file: token}}"
    container = create("secrets: [{source: token, target: key}], configs: [settings]", rest)
    assert container.mounts == [
        {"Type": "bind", "Source": str(path), "Destination": target, "RW": False}
        for target in ("/run/secrets/key", "/settings")
    ]
    assert container.files == {}


def test_a_volume_at_the_same_target_replaces_a_secret(compose, create):
    compose.write("hidden", "token")
    keys = "secrets: [token], volumes: ['/srv:/run/secrets/token']"
    mounts = create(keys, "secrets: {token: {file: token}}").mounts
    assert [mount["Source"] for mount in mounts] == ["/srv"]


def test_secrets_and_configs_without_a_file_are_copied_in(create, monkeypatch):
    monkeypatch.setenv("TOKEN", "hidden")
    files = create(
        "secrets: [token], configs: [{source: ini, target: /a, mode: 0440, uid: '7', gid: '8'}]",
        "secrets: {token: {environment: TOKEN}}\nconfigs: {ini: {content: x=1}}",
    ).files
    assert {
        path: (f.text, f.entry.mode, f.entry.uid, f.entry.gid) for path, f in files.items()
    } == {
        "/run/secrets/token": ("hidden", 0o444, 0, 0),
        "/a": ("x=1", 0o440, 7, 8),
    }


@pytest.mark.parametrize(
    ("secret", "message"),
    [
        ("{environment: NOT_SET_ANYWHERE}", 'variable "NOT_SET_ANYWHERE" required by secret'),
        ("{external: true}", "unsupported external secret token"),
    ],
)
def test_a_secret_that_cannot_be_provided_leaves_no_container(compose, engine, secret, message):
    compose.write(
        f"services: {{web: {{image: app, secrets: [token]}}}}\nsecrets: {{token: {secret}}}"
    )
    screen = compose("create", code=1)
    assert message in screen.stderr
    assert screen.statuses("Container shop-web-1") == ["Creating", "Error"]
    assert engine.containers == {}


def test_a_network_is_created_as_declared(create, engine):
    create(
        "networks: [lan]",
        """
networks:
  lan:
    driver: macvlan
    driver_opts: {mtu: 1400}
    internal: true
    attachable: true
    enable_ipv4: false
    labels: {tier: back}
    ipam:
      driver: acme
      config:
        - subnet: 10.0.0.0/16
          ip_range: 10.0.1.0/24
          gateway: 10.0.0.1
          aux_addresses: {a: 10.0.0.2}
""",
    )
    network = engine.networks["shop_lan"]
    assert (network["Driver"], network["Options"]) == ("macvlan", {"mtu": "1400"})
    assert (network["Internal"], network["Attachable"], network["EnableIPv4"]) == (
        True,
        True,
        False,
    )
    assert "EnableIPv6" not in network
    assert (network["Labels"]["tier"], network["Labels"]["com.docker.compose.network"]) == (
        "back",
        "lan",
    )
    assert network["IPAM"]["Driver"] == "acme"
    assert network["IPAM"]["Config"] == [
        {
            "Subnet": "10.0.0.0/16",
            "IPRange": "10.0.1.0/24",
            "Gateway": "10.0.0.1",
            "AuxiliaryAddresses": {"a": "10.0.0.2"},
        }
    ]


def test_ipam_options_alone_reach_the_engine(create, engine):
    create("", "networks: {default: {ipam: {options: {a: b}}}}")
    assert engine.networks["shop_default"]["IPAM"]["Options"] == {"a": "b"}


def test_a_volume_is_created_as_declared(create, engine):
    create(
        "volumes: ['data:/d']", "volumes: {data: {name: rows, driver: nfs, driver_opts: {a: 1}}}"
    )
    volume = engine.volumes["rows"]
    assert (volume["Driver"], volume["DriverOpts"]) == ("nfs", {"a": "1"})
    assert volume["Labels"]["com.docker.compose.volume"] == "data"


def test_warnings_of_the_engine_are_shown(compose):
    screen = compose.up(
        "services: {web: {image: app, memswap_limit: 1g}}\nnetworks: {default: {enable_ipv6: true}}"
    )
    assert screen.statuses("web") == ["swap is not limited"]
    assert screen.statuses("Network shop_default")[-1] == "IPv6 has no route"

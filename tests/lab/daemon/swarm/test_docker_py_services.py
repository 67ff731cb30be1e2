"""docker-py on swarms, nodes, services, secrets and configs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from tests.lab.conftest import Lab

from .test_docker_services import until

docker = pytest.importorskip("docker", reason="the docker SDK for Python is not installed")

pytestmark = [
    pytest.mark.slow,
    pytest.mark.usefixtures("nothing_open"),
    pytest.mark.filterwarnings(
        "ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning"
    ),
]


@pytest.fixture
def client(lab: Lab) -> Iterator[Any]:
    client = docker.DockerClient(base_url=f"unix://{lab.paths.docker_socket}", timeout=60)
    client.swarm.init(advertise_addr="127.0.0.1")
    yield client
    client.swarm.leave(force=True)
    client.close()


def create(client: Any, name: str, **more: Any) -> Any:
    options = {"command": ["sleep", "1d"], "stop_grace_period": 10**8, **more}
    return client.services.create("busybox", name=name, **options)


def change(obj: Any, act: Callable[[], Any]) -> None:
    """Act on the newest version: the swarm itself writes down things about it now and then."""

    def acted() -> bool:
        obj.reload()
        try:
            return bool(act())
        except docker.errors.APIError as error:
            if "out of sequence" in str(error):
                return False
            raise

    until(acted)


def states(service: Any) -> list[str]:
    tasks = service.tasks(filters={"desired-state": "running"})
    return [task["Status"]["State"] for task in tasks]


def test_a_swarm_is_an_object_that_can_be_changed(client: Any) -> None:
    version = client.swarm.version
    assert client.swarm.attrs["Spec"]["Orchestration"]["TaskHistoryRetentionLimit"] == 5
    assert client.swarm.update(task_history_retention_limit=2, rotate_worker_token=True)
    client.swarm.reload()
    assert client.swarm.version > version
    assert client.swarm.attrs["Spec"]["Orchestration"]["TaskHistoryRetentionLimit"] == 2
    with pytest.raises(docker.errors.APIError, match="already part of a swarm"):
        client.swarm.init()


def test_a_service_is_found_by_filters_and_passes_on_labels_and_env(client: Any) -> None:
    service = create(client, "one", labels={"a": "b"}, container_labels={"c": "d"}, env=["E=1"])
    until(lambda: states(service) == ["running"])
    assert service.name == "one"
    assert client.services.get(service.id) == service
    assert client.services.list(filters={"name": "one"}) == [service]
    assert client.services.list(filters={"label": ["a=x"]}) == []
    container = client.containers.list(filters={"label": "c=d"})[0]
    assert container.labels["com.docker.swarm.service.name"] == "one"
    assert "E=1" in container.attrs["Config"]["Env"]


def test_an_update_keeps_what_it_does_not_name(client: Any) -> None:
    service = create(client, "one", env=["A=1"], labels={"a": "b"}, user="1000",
                     mode=docker.types.ServiceMode("replicated", 2))  # fmt: skip
    until(lambda: states(service) == ["running"] * 2)
    change(service, lambda: service.update(env=["A=2"]))
    service.reload()
    spec = service.attrs["Spec"]
    assert spec["TaskTemplate"]["ContainerSpec"]["Env"] == ["A=2"]
    assert spec["TaskTemplate"]["ContainerSpec"]["User"] == "1000"
    assert spec["Labels"] == {"a": "b"}
    assert spec["Mode"]["Replicated"]["Replicas"] == 2


def test_a_job_runs_to_its_end(client: Any) -> None:
    mode = docker.types.ServiceMode("replicated-job", concurrency=2, replicas=3)
    service = create(client, "job", command=["true"], mode=mode)
    until(lambda: [task["Status"]["State"] for task in service.tasks()].count("complete") == 3)


def test_a_service_is_published_checked_and_limited(client: Any) -> None:
    types = docker.types
    service = create(
        client,
        "rich",
        command=["httpd", "-f", "-h", "/etc"],
        endpoint_spec=types.EndpointSpec(ports={18083: (80, "tcp", "host")}),
        healthcheck=types.Healthcheck(test=["CMD", "true"], interval=10**9),
        resources=types.Resources(cpu_limit=5 * 10**8, mem_limit=2**26),
        update_config=types.UpdateConfig(parallelism=2, order="start-first"),
        restart_policy=types.RestartPolicy("on-failure", max_attempts=2),
        mounts=[types.Mount("/v", "kept")],
        hostname="{{.Service.Name}}",
        read_only=True,
    )
    until(lambda: states(service) == ["running"])
    container = client.containers.list(filters={"name": "rich"})[0]
    assert container.attrs["HostConfig"]["Memory"] == 2**26
    assert container.attrs["Config"]["Hostname"] == "rich"
    assert container.attrs["HostConfig"]["ReadonlyRootfs"] is True
    assert container.ports["80/tcp"][0]["HostPort"] == "18083"


def test_secrets_and_configs_in_use_cannot_be_removed(client: Any) -> None:
    secret = client.secrets.create(name="key", data=b"hush", labels={"a": "b"})
    config = client.configs.create(name="conf", data=b"plain")
    assert client.secrets.get(secret.id).name == "key"
    assert "Data" not in client.secrets.get(secret.id).attrs["Spec"]
    assert client.configs.get(config.id).attrs["Spec"]["Data"] == "cGxhaW4="
    reference = docker.types.SecretReference(secret.id, "key")
    service = create(client, "one", secrets=[reference])
    with pytest.raises(docker.errors.APIError, match="is in use by the following service: one"):
        secret.remove()
    service.remove()
    secret.remove()
    config.remove()
    assert client.secrets.list() == client.configs.list() == []


def test_missing_objects_are_not_found(client: Any) -> None:
    for kind in (client.services, client.nodes, client.secrets, client.configs):
        with pytest.raises(docker.errors.NotFound):
            kind.get("nope")


def test_swarm_init_applies_its_options(lab: Lab) -> None:
    """Settings of the request and of the specification, with a lock and a way out."""
    client = docker.APIClient(base_url=f"unix://{lab.paths.docker_socket}", timeout=60)
    spec = client.create_swarm_spec(
        snapshot_interval=5000, node_cert_expiry=7200 * 10**9, autolock_managers=True
    )
    node_id = client.init_swarm(
        "127.0.0.1",
        swarm_spec=spec,
        default_addr_pool=["172.30.0.0/16", "172.31.0.0/16"],
        subnet_size=27,
        data_path_port=4790,
    )
    try:
        details = client.inspect_swarm()
        assert details["DefaultAddrPool"] == ["172.30.0.0/16", "172.31.0.0/16"]
        assert (details["SubnetSize"], details["DataPathPort"]) == (27, 4790)
        assert details["Spec"]["Raft"]["SnapshotInterval"] == 5000
        assert details["Spec"]["CAConfig"]["NodeCertExpiry"] == 7200 * 10**9
        before = client.get_unlock_key()["UnlockKey"]
        version = details["Version"]["Index"]
        assert client.update_swarm(version=version, rotate_manager_unlock_key=True)
        assert client.get_unlock_key()["UnlockKey"] not in ("", before)
        with pytest.raises(docker.errors.APIError, match="participating as a manager") as refused:
            client.leave_swarm()
        assert refused.value.response.status_code == 503
        with pytest.raises(docker.errors.APIError, match="is a cluster manager and is a member"):
            client.remove_node(node_id, force=True)
    finally:
        client.leave_swarm(force=True)
    assert client.leave_swarm(force=True)  # docker-py is content when there is none to leave
    client.close()


def test_a_node_update_sets_labels_and_refuses_a_stale_version(client: Any) -> None:
    (node,) = client.nodes.list(filters={"role": "manager"})
    assert client.nodes.list(filters={"role": "worker"}) == []
    spec = node.attrs["Spec"]
    change(node, lambda: node.update({**spec, "Labels": {"disk": "fast"}}))
    node.reload()
    assert node.attrs["Spec"] == {**spec, "Labels": {"disk": "fast"}}
    with pytest.raises(docker.errors.APIError, match="out of sequence"):
        client.api.update_node(node.id, version=1, node_spec=spec)


def test_a_task_gets_the_secrets_configs_and_settings_of_its_service(client: Any) -> None:
    """What docker-py can say about a container, seen from inside of it."""
    types = docker.types
    secret = client.secrets.create(name="key", data="schlüssel".encode())
    config = client.configs.create(name="conf", data=b"plain")
    network = client.networks.create("own", driver="overlay")
    service = create(
        client,
        "full",
        secrets=[types.SecretReference(secret.id, "key", uid="7", mode=0o440)],
        configs=[types.ConfigReference(config.id, "conf", filename="/etc/conf")],
        networks=[types.NetworkAttachmentConfig("own", aliases=["other"])],
        hosts={"db.test": "192.0.2.7"},
        dns_config=types.DNSConfig(nameservers=["192.0.2.53"], search=["test"]),
        groups=["2001"],
        cap_add=["CAP_NET_ADMIN"],
        cap_drop=["CAP_CHOWN"],
        sysctls={"net.core.somaxconn": "321"},
        init=True,
        stop_signal="SIGINT",
        constraints=["node.role == manager"],
        preferences=[("spread", "node.labels.zone")],
        maxreplicas=1,
        labels={"a": "b"},
    )
    until(lambda: states(service) == ["running"])
    (container,) = client.containers.list(filters={"name": "full"})

    def exec_output(message: str) -> str:
        return str(container.exec_run(["sh", "-c", message]).output.decode().strip())

    assert (
        exec_output("cat /run/secrets/key; stat -c ' %u %a' /run/secrets/key") == "schlüssel 7 440"
    )
    assert exec_output("cat /etc/conf") == "plain"
    assert "192.0.2.7" in exec_output("grep db.test /etc/hosts")
    assert exec_output("cat /proc/sys/net/core/somaxconn") == "321"
    assert "2001" in exec_output("id -G")
    host = container.attrs["HostConfig"]
    assert host["CapAdd"] == ["CAP_NET_ADMIN"]
    assert host["CapDrop"] == ["CAP_CHOWN"]
    assert host["Init"] is True
    assert container.attrs["Config"]["StopSignal"] == "SIGINT"

    # An update from what is there keeps it; by force, every task is made anew.
    change(service, service.force_update)
    until(lambda: client.containers.list(filters={"name": "full"})[0].id != container.id)
    service.reload()
    template = service.attrs["Spec"]["TaskTemplate"]
    assert template["ForceUpdate"] == 1
    assert template["Placement"]["MaxReplicas"] == 1
    assert template["ContainerSpec"]["Hosts"] == ["192.0.2.7 db.test"]
    assert service.attrs["Spec"]["Labels"] == {"a": "b"}
    assert template["Networks"][0]["Target"] == network.id
    assert client.secrets.list(filters={"names": ["ke"]}) == []
    assert client.secrets.list(filters={"names": ["key"]}) == [secret]

"""The engine's configuration for the fields of a pod.

Follows the Pod API reference and "Service" (environment variables) at kubernetes.io, and
ContainerCreate in the Docker Engine API.
"""

import pytest

from tests.unit.daemon.kube.kubelet.fake_node import IMAGE, pod

pytestmark = pytest.mark.long

LOCALHOST_PROFILE = {"seccompProfile": {"type": "Localhost", "localhostProfile": "audit.json"}}


@pytest.mark.parametrize(
    ("container", "expected"),
    [
        ({}, {"Image": IMAGE, "Tty": False, "OpenStdin": False, "User": ""}),
        ({"workingDir": "/app"}, {"WorkingDir": "/app"}),
        (
            {"tty": True, "stdin": True, "stdinOnce": True},
            {"Tty": True, "OpenStdin": True, "StdinOnce": True},
        ),
        ({"command": ["sh"]}, {"Entrypoint": ["sh"], "Cmd": []}),
        ({"command": ["sh"], "args": ["-x"]}, {"Entrypoint": ["sh"], "Cmd": ["-x"]}),
        ({"securityContext": {"runAsUser": 5, "runAsGroup": 6}}, {"User": "5:6"}),
    ],
)
def test_process_settings(node, container, expected):
    assert node.apply(pod(container=container)).container().body.items() >= expected.items()


@pytest.mark.parametrize(
    ("security", "expected"),
    [
        ({}, {"Privileged": False, "ReadonlyRootfs": False, "SecurityOpt": [], "UsernsMode": ""}),
        ({"privileged": True, **LOCALHOST_PROFILE}, {"Privileged": True, "SecurityOpt": []}),
        ({"readOnlyRootFilesystem": True}, {"ReadonlyRootfs": True}),
        ({"allowPrivilegeEscalation": False}, {"SecurityOpt": ["no-new-privileges"]}),
        ({"seccompProfile": {"type": "Unconfined"}}, {"SecurityOpt": ["seccomp=unconfined"]}),
        (LOCALHOST_PROFILE, {"SecurityOpt": ['seccomp={"defaultAction": "SCMP_ACT_LOG"}']}),
    ],
)
def test_security_settings(node, security, expected):
    profile = node.path("/var/lib/kubelet/seccomp/audit.json")
    profile.parent.mkdir(parents=True)
    profile.write_text('{"defaultAction": "SCMP_ACT_LOG"}')
    node.apply(pod(container={"securityContext": security}))
    assert node.container().host_config.items() >= expected.items()


@pytest.mark.parametrize(
    ("field", "mode"),
    [("hostNetwork", "NetworkMode"), ("hostIPC", "IpcMode"), ("hostPID", "PidMode")],
)
def test_a_pod_can_share_a_namespace_of_its_node(node, field, mode):
    node.apply(pod(**{field: True}))
    for container in (node.container("POD"), node.container()):
        assert [name for name, value in container.host_config.items() if value == "host"] == [mode]


def test_a_container_on_the_host_network_has_the_nodes_name_and_its_own_resolver(node):
    node.apply(pod(hostNetwork=True, dnsPolicy="ClusterFirstWithHostNet"))
    assert node.container().body["Hostname"] == "n1"
    assert node.container().host_config["Dns"] == ["10.96.0.10"]


def test_the_sandbox_holds_the_host_name_the_sysctls_and_a_shared_process_namespace(node):
    security = {"sysctls": [{"name": "kernel/shm_rmid_forced", "value": "1"}]}
    sandbox = node.apply(pod(securityContext=security, shareProcessNamespace=True)).container("POD")
    assert sandbox.body["Hostname"] == "web"
    assert sandbox.host_config["Sysctls"] == {"kernel.shm_rmid_forced": "1"}
    assert node.container().host_config["PidMode"] == f"container:{sandbox.id}"


def test_a_debug_container_sees_the_processes_of_its_target(node):
    debug = {"name": "debug", "image": IMAGE, "targetContainerName": "c"}
    node.apply(pod()).apply(pod(ephemeralContainers=[debug]))
    assert node.container("debug").host_config["PidMode"] == f"container:{node.container().id}"


def test_pods_with_user_namespaces_get_different_id_ranges(node):
    node.apply(pod("a", hostUsers=False)).apply(pod("b", hostUsers=False))
    sandbox, a, b = (
        node.container(*names).host_config["UsernsMode"] for names in (("POD", "a"), "ca", "cb")
    )
    assert sandbox == a != b
    assert not node.messages("NotImplemented")


def test_a_rootless_node_says_that_it_has_no_user_namespaces_for_pods(node):
    node.engine.ports.probe.mode = "rootless"
    [message] = node.apply(pod(hostUsers=False)).messages("NotImplemented")
    assert message.startswith("spec.hostUsers has no effect")
    assert node.container().host_config["UsernsMode"] == ""


@pytest.mark.parametrize(("user", "is_started"), [("1000", True), ("", False)])
def test_run_as_non_root_checks_the_images_user(node, user, is_started):
    node.engine.images.add(IMAGE, Config={"User": user})
    node.apply(pod(securityContext={"runAsNonRoot": True}))
    assert node.container_status()["started"] == is_started
    if not is_started:
        assert node.container_status()["state"]["waiting"] == {
            "reason": "CreateContainerConfigError",
            "message": "container has runAsNonRoot and image will run as root "
            '(pod: "web_shop(web-uid)", container: c)',
        }


@pytest.fixture
def service_variables(node):
    ports = [{"name": "my-sql", "port": 3306}, {"port": 53, "protocol": "UDP"}]
    for key, address, service_ports in (
        ("shop/main-db", "10.96.0.5", ports),
        ("shop/headless", "None", ports),
        ("other/cache", "10.96.0.6", ports),
        ("default/kubernetes", "10.96.0.1", [{"port": 443}]),
    ):
        spec = {"clusterIP": address, "ports": service_ports}
        node.api.put(f"services/{key}", {"metadata": {}, "spec": spec})

    def variables(**spec):
        return dict(text.split("=") for text in node.apply(pod(**spec)).container().body["Env"])

    return variables


def test_the_services_of_a_pods_namespace_become_variables(service_variables):
    variables = service_variables()
    expected = {
        "MAIN_DB_SERVICE_HOST": "10.96.0.5",
        "MAIN_DB_SERVICE_PORT": "3306",
        "MAIN_DB_SERVICE_PORT_MY_SQL": "3306",
        "MAIN_DB_PORT": "tcp://10.96.0.5:3306",
        "MAIN_DB_PORT_53_UDP": "udp://10.96.0.5:53",
        "MAIN_DB_PORT_53_UDP_PROTO": "udp",
        "MAIN_DB_PORT_53_UDP_PORT": "53",
        "MAIN_DB_PORT_53_UDP_ADDR": "10.96.0.5",
    }
    assert variables.items() >= expected.items()
    assert {name.partition("_")[0] for name in variables} == {"MAIN", "KUBERNETES"}


def test_without_service_links_only_the_api_server_has_variables(service_variables):
    variables = service_variables(enableServiceLinks=False)
    assert {name.partition("_")[0] for name in variables} == {"KUBERNETES"}


def test_a_key_that_cannot_be_a_variable_is_skipped_with_an_event(node):
    node.api.put("configmaps/shop/conf", {"data": {"a=b": "1", "fine": "2"}})
    node.apply(pod(container={"envFrom": [{"configMapRef": {"name": "conf"}}]}))
    assert node.container().body["Env"] == ["fine=2"]
    assert "[a=b]" in node.messages("InvalidEnvironmentVariableNames")[0]

"""Ingresses: what is asked for, what nginx is told, and what runs it."""

import base64
import subprocess

import pytest

from labkit.cluster.kube.controllers.ingress import IngressController
from labkit.cluster.kube.ingress.manifests import CONFIG_DIR, DEPLOYMENT, SECRET, nginx_objects
from labkit.cluster.kube.ingress.nginx import configuration
from labkit.cluster.kube.ingress.routes import hosts_of
from labkit.cluster.kube.simulation import admitted
from labkit.daemon.kube.apiserver.cluster import Cluster
from tests.support.memory_store import MemoryStore
from tests.support.simulation import simulate
from tests.unit.cluster.kube.kube_kit import change, create
from tests.unit.cluster.kube.slices import slice_of

SERVICES = {
    f"services/default/{name}": {"spec": {"ports": [{"port": 80, "name": "http"}]}}
    for name in ("web", "api", "idle")
}
SLICES = {
    f"default/{name}": slice_of(name, ip, ports=[{"name": "http", "port": 8080}]).values()
    for name, ip in (("web", "10.244.0.2"), ("api", "10.244.0.3"))
}


def path(path, service, kind="Prefix"):
    port = {"number": 80}
    return {"path": path, "pathType": kind, "backend": {"service": {"name": service, "port": port}}}


def ingress(name, host, *paths, annotations=None, **spec):
    metadata = {"name": name, "namespace": "default", "annotations": annotations or {}}
    rules = [{"host": host, "http": {"paths": list(paths)}}] if paths else []
    return {"metadata": metadata, "spec": {"rules": rules, **spec}}


def nginx_config(*ingresses, certificates=()):
    """Words of the configuration, one blank between them."""
    hosts = hosts_of(ingresses, SERVICES.get, lambda service: SLICES.get(service, ()))
    return " ".join(configuration(hosts, certificates).split())


def test_prefix_and_exact_paths_become_matching_nginx_locations():
    text = nginx_config(
        ingress("a", "shop.test", path("/shop", "web"), path("/shop", "api", "Exact"))
    )
    assert "upstream default-web-80 { server 10.244.0.2:8080" in text
    assert 'location = "/shop" { set $proxy_upstream_name "default-api-80"' in text
    assert 'location "/shop/" { set $proxy_upstream_name "default-web-80"' in text
    assert text.count('location = "/shop"') == 1
    assert "location / { return 404; }" in text


def test_no_endpoints_gives_503_and_other_hosts_get_the_default_backend():
    default = path("/", "api")["backend"]
    text = nginx_config(
        ingress("a", "x.test", path("/", "idle"), path("/n", "nope")),
        ingress("b", "", defaultBackend=default),
    )
    assert text.count("return 503;") == 3
    assert "server_name _; listen 80 default_server" in text
    assert 'location / { set $proxy_upstream_name "default-api-80"' in text


def test_a_host_with_a_certificate_redirects_to_it():
    tls = [{"hosts": ["safe.test"], "secretName": "safe"}]
    obj = ingress("a", "safe.test", path("/", "web"), tls=tls)
    assert "ssl_certificate /etc/ingress/1.crt" in nginx_config(obj, certificates=["safe.test"])
    assert "return 308 https" in nginx_config(obj)
    obj["metadata"]["annotations"] = {"nginx.ingress.kubernetes.io/ssl-redirect": "false"}
    assert "return 308 https" not in nginx_config(obj)


def test_nginx_syntax_in_a_path_or_rewrite_target_is_rejected():
    bad = ['/"; } evil', "/a\n}", "/$(", "/x;y"]
    for value in bad:
        marks = {"nginx.ingress.kubernetes.io/use-regex": "true"}
        [_, host] = hosts_of(
            [ingress("a", "x", path(value, "web"), annotations=marks)], SERVICES.get
        )
        assert host.routes[0].target.fault
        assert value not in configuration([host], [])
    marks = {"nginx.ingress.kubernetes.io/rewrite-target": "/$1; return 200"}
    [_, host] = hosts_of([ingress("a", "x", path("/(.*)", "web"), annotations=marks)], SERVICES.get)
    assert "rewrite-target" in host.routes[0].target.fault


async def test_an_ingress_without_a_class_is_for_the_default_one():
    cluster = await Cluster.open(MemoryStore())
    created = await cluster.create(
        "ingresses.networking.k8s.io", ingress("a", "x", path("/", "web"))
    )
    assert created["spec"]["ingressClassName"] == "nginx"


def test_one_nginx_deployment_serves_all_ingresses_under_faults():
    for seed in range(8):
        world = simulate(
            {"manager": lambda: {"nginx-ingress-controller": IngressController("CERT", "KEY")}},
            seed,
            admit=admitted,
            events=[
                (1.0, create("ingresses.networking.k8s.io", ingress("a", "x", path("/", "web")))),
                (2.0, create("ingresses.networking.k8s.io", ingress("b", "y", path("/", "web")))),
            ],
        )
        data = world.truth.value(SECRET)["data"]
        text = base64.b64decode(data["nginx.conf"]).decode()
        assert "server_name x;" in text
        assert "server_name y;" in text
        assert world.truth.count("deployments.apps") == 1


def test_a_newer_labkit_updates_nginx_and_keeps_its_replica_count():
    old = {"spec": {"containers": [{"name": "controller", "image": "nginx:old"}]}}
    world = simulate(
        {"manager": lambda: {"nginx-ingress-controller": IngressController("CERT", "KEY")}},
        3,
        admit=admitted,
        events=[
            (1.0, create("ingresses.networking.k8s.io", ingress("a", "x", path("/", "web")))),
            (5.0, change(DEPLOYMENT, metadata={"annotations": None},
                         spec={"replicas": 2, "template": old})),
        ],
    )  # fmt: skip
    actual, desired = world.truth.value(DEPLOYMENT), nginx_objects()[DEPLOYMENT]
    assert actual["metadata"]["annotations"] == desired["metadata"]["annotations"]
    [container] = actual["spec"]["template"]["spec"]["containers"]
    assert container["image"] == "nginx"
    assert container["terminationMessagePath"] == "/dev/termination-log"
    assert actual["spec"]["replicas"] == 2


def test_user_changes_to_nginx_survive_with_the_same_labkit_version():
    world = simulate(
        {"manager": lambda: {"nginx-ingress-controller": IngressController("CERT", "KEY")}},
        4,
        admit=admitted,
        events=[
            (1.0, create("ingresses.networking.k8s.io", ingress("a", "x", path("/", "web")))),
            (5.0, change(DEPLOYMENT, spec={"minReadySeconds": 7})),
        ],
    )
    assert world.truth.value(DEPLOYMENT)["spec"]["minReadySeconds"] == 7


def annotated(name, service, **options):
    annotations = {
        f"nginx.ingress.kubernetes.io/{option.replace('_', '-')}": value
        for option, value in options.items()
    }
    return ingress(name, "x", path("/", service), annotations=annotations)


def test_basic_auth_covers_the_default_backend_too():
    locked = annotated("a", "web", auth_type="basic", auth_secret="users", auth_realm="off")
    locked["spec"] = {"defaultBackend": path("/", "web")["backend"]}
    users = {"secrets/default/users": {"data": {"auth": base64.b64encode(b"ann:x").decode()}}}
    [host] = hosts_of([locked], (SERVICES | users).get)
    assert host.default.options.password_file[1] == "ann:x"
    assert 'location / { auth_basic "Authentication Required";' in configuration([host], [])


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"auth_type": "basic", "auth_secret": "gone"}, 'secret "gone" does not exist'),
        ({"auth_type": "digest"}, "unsupported value 'digest'"),
        ({"auth_url": "http://auth.test"}, "not supported in this lab"),
        ({"whitelist_source_range": "10.0.0.0/33"}, "10.0.0.0/33"),
        ({"proxy_body_size": "1m; return 200"}, "unsupported value"),
        ({"canary": "true"}, "no other Ingress"),
    ],
)
def test_an_ingress_whose_annotation_cannot_be_followed_is_not_served(options, reason):
    [_, host] = hosts_of([annotated("a", "web", **options)], SERVICES.get)
    assert reason in host.routes[0].target.fault
    assert "proxy_pass" not in configuration([host], [])


def test_a_canary_shares_the_path_even_if_it_is_older():
    text = nginx_config(
        annotated("a", "api", canary="true", canary_weight="20"), annotated("b", "web")
    )
    assert "split_clients $request_id $canary_2000 { 20.00% 1; * 0; }" in text
    assert (
        'set $proxy_upstream_name "default-web-80"; '
        'if ($canary_2000) { set $proxy_upstream_name "default-api-80"; }'
    ) in text


def test_a_route_that_is_deleted_and_restored_during_a_reload_is_loaded(tmp_path):
    for directory, text in enumerate(["without", "with", "without", "with"]):
        (tmp_path / str(directory)).mkdir()
        (tmp_path / str(directory) / "nginx.conf").write_text(f"{text} the route\n")
    (tmp_path / "..data").symlink_to("0")
    (tmp_path / "nginx.conf").symlink_to("..data/nginx.conf")
    # The volume changes during each pause and each test of the configuration, three times in all.
    fakes = """
        swap() { swaps=$((swaps + 1)); [ $swaps -gt 3 ] || ln -sfn $swaps ..data; }
        sleep() { swap; [ $swaps -lt 9 ]; }
        nginx() { swap; }
    """
    [container] = nginx_objects()[DEPLOYMENT]["spec"]["template"]["spec"]["containers"]
    loop = container["command"][-1].partition("exec nginx")[0].replace(CONFIG_DIR, ".")
    loop = loop.replace("kill -HUP 1", "cat nginx.conf")
    assert "kill" not in loop
    loaded = subprocess.check_output(["sh", "-c", fakes + loop], cwd=tmp_path, text=True)
    assert loaded.splitlines() == ["without the route", "with the route"]

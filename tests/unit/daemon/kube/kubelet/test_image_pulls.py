"""Image pulls and their credentials.

Follows "Images" at kubernetes.io, in particular "Interpretation of config.json".
"""

import base64
import json
from types import SimpleNamespace

import pytest

from labkit.daemon.kube.kubelet import images
from tests.unit.daemon.kube.kubelet.fake_node import pod

pytestmark = pytest.mark.long

PRIVATE = "registry.test/web:1"
ACCOUNT = {"username": "ann", "password": "a:b"}


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def credentials_sent(node, image, auths):
    """Return the credentials of a pull by a pod whose first pull secrets are missing or broken."""
    for name, text in (("broken", "{"), ("pull", json.dumps({"auths": auths}))):
        node.api.put(f"secrets/shop/{name}", {"data": {".dockerconfigjson": encoded(text)}})
    secrets = [{"name": name} for name in ("missing", "broken", "pull")]
    node.apply(pod(container={"image": image}, imagePullSecrets=secrets))
    return node.engine.images.pulls[0][1]


def test_a_pulled_image_is_reported_with_its_digest_and_size(node):
    node.engine.images.registry["web:1"] = {"RepoDigests": ["web@sha256:2"]}
    node.apply(pod(container={"image": "web:1"}))
    assert node.container_status()["imageID"] == "docker-pullable://web@sha256:2"
    assert node.messages("Pulled")[0].endswith(
        "in 0ms (0ms including waiting). Image size: 42 bytes."
    )


def test_a_present_image_is_not_pulled(node):
    assert node.apply(pod()).container_status()["imageID"] == "docker://sha256:1"
    assert not node.engine.images.pulls


def test_the_policy_always_fails_if_the_registry_lacks_a_present_image(node):
    node.engine.images.add(PRIVATE, Config={"Labels": {"org.labkit.stand-in": "true"}})
    node.apply(pod(container={"image": PRIVATE, "imagePullPolicy": "Always"}))
    waiting = {"reason": "ErrImagePull", "message": "manifest unknown"}
    assert node.container_status()["state"] == {"waiting": waiting}


@pytest.mark.parametrize("labels", [{}, {"org.labkit.stand-in": "true"}])
@pytest.mark.parametrize(
    ("image", "source", "is_pulled"),
    [("busybox", "registry", False), ("ann/web", "registry", True), ("ann/web", "stand-in", False)],
)
def test_the_policy_always_asks_a_reachable_hub_except_for_official_images(
    node, monkeypatch, labels, image, source, is_pulled
):
    monkeypatch.setattr(images.availability, "state", lambda: SimpleNamespace(source=source))
    node.engine.images.add(image, Config={"Labels": labels})
    node.apply(pod(container={"image": image}))
    assert bool(node.engine.images.pulls) == is_pulled


@pytest.mark.parametrize("entry", [ACCOUNT, {"auth": encoded("ann:a:b")}, {**ACCOUNT, "auth": ""}])
def test_an_account_is_written_out_or_encoded(node, entry):
    credentials = credentials_sent(node, "registry.test/web:1", {"registry.test": entry})
    assert credentials == {**ACCOUNT, "serveraddress": "registry.test"}


@pytest.mark.parametrize(
    ("server", "image", "is_sent"),
    [
        ("https://index.docker.io/v1/", "redis:7", True),
        ("https://index.docker.io/v1/", "docker.io/ann/web:1", True),
        ("https://index.docker.io/v1/", "localhost:5000/web:1", False),
        ("http://localhost:5000", "localhost:5000/web:1", True),
        ("registry.test:5000", "registry.test/web:1", False),
        ("my-registry.test", "registry.test/web:1", False),
        ("redis.test", "redis", False),
        ("*.registry.test", "eu.registry.test/web:1", True),
        ("*.registry.test", "a.b.registry.test/web:1", False),
        ("registry.test/team", "registry.test/team/web:1", True),
        ("registry.test/team", "registry.test/other/web:1", False),
    ],
)
def test_credentials_go_only_to_their_registry(node, server, image, is_sent):
    assert bool(credentials_sent(node, image, {server: ACCOUNT})) == is_sent


@pytest.mark.parametrize("auths", [None, 7, ["registry.test"], {"registry.test": None}])
def test_a_malformed_pull_secret_does_not_prevent_an_anonymous_pull(node, auths):
    assert credentials_sent(node, "registry.test/web:1", auths) is None


def test_a_pull_secret_may_have_the_dockercfg_format(node):
    data = {".dockercfg": encoded(json.dumps({"registry.test": ACCOUNT}))}
    node.api.put("secrets/shop/pull", {"type": "kubernetes.io/dockercfg", "data": data})
    node.apply(pod(container={"image": "registry.test/web:1"}, imagePullSecrets=[{"name": "pull"}]))
    assert node.engine.images.pulls[0][1] == {**ACCOUNT, "serveraddress": "registry.test"}


def test_the_most_specific_entry_is_used(node):
    auths = dict.fromkeys(("registry.test", "registry.test/team", "*.test"), ACCOUNT)
    credentials = credentials_sent(node, "registry.test/team/web:1", auths)
    assert credentials["serveraddress"] == "registry.test/team"


def with_image_volume(**source):
    container = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    return pod(container=container, volumes=[{"name": "v", "image": source}])


def test_an_image_volume_is_pulled_and_mounted_read_only(node, monkeypatch):
    monkeypatch.setattr(images, "unpack_tree", lambda _, name, path: (path / "f").write_text(name))
    node.engine.images.registry["data:1"] = {}
    directory, mode = node.apply(with_image_volume(reference="data:1")).bind("/v")
    assert ((directory / "f").read_text(), mode) == ("data:1", "ro")
    assert directory.is_relative_to(node.path("/var/lib/docker/kubelet/pods"))
    assert len(node.engine.images.pulls) == 1


@pytest.mark.parametrize(
    ("image", "policy", "message"),
    [
        ("data:1", "Never", 'image "data:1" is not present with pull policy of Never'),
        (PRIVATE, "Always", f'Failed to pull image "{PRIVATE}": manifest unknown'),
    ],
)
def test_an_image_volume_follows_its_pull_policy(node, image, policy, message):
    node.engine.images.add(PRIVATE)
    node.apply(with_image_volume(reference=image, pullPolicy=policy))
    assert node.messages("FailedMount")[0].endswith(message)

"""Manifests from a kustomization.yaml, as the real kubectl kustomize makes them."""

import json

import pytest

from labkit.base.errors import CommandError
from labkit.commands.kubectl.kustomize.builder import build

DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "containers": [
                    {
                        "name": "c",
                        "image": "nginx:1.25",
                        "envFrom": [{"configMapRef": {"name": "conf"}}],
                        "env": [
                            {
                                "name": "P",
                                "valueFrom": {"secretKeyRef": {"name": "db", "key": "password"}},
                            }
                        ],
                    }
                ]
            },
        },
    },
}
SERVICE = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
           "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}}  # fmt: skip
BASE = {
    "resources": ["web.yaml", "service.yaml"],
    "configMapGenerator": [
        {"name": "conf", "files": ["app.conf"], "literals": ["alive=yes"], "envs": ["x.env"]}
    ],
    "secretGenerator": [{"name": "db", "literals": ["password=s3cret"]}],
}


@pytest.fixture
def base(tmp_path):
    folder = tmp_path / "base"
    folder.mkdir()
    (folder / "web.yaml").write_text(json.dumps(DEPLOYMENT))
    (folder / "service.yaml").write_text(json.dumps(SERVICE))
    (folder / "app.conf").write_text("a<b>&ü\n")
    (folder / "x.env").write_text("K=1\n# c\nL=x y\n")
    (folder / "kustomization.yaml").write_text(json.dumps(BASE))
    return folder


def over(base, **plan):
    folder = base.parent / "over"
    folder.mkdir()
    (folder / "kustomization.yaml").write_text(json.dumps({"resources": ["../base"], **plan}))
    return {value["kind"]: value for value in build(folder)}


def pod(obj):
    return obj["Deployment"]["spec"]["template"]["spec"]


def test_generated_names_carry_the_hash_of_their_content_and_are_followed(base):
    by_kind = {value["kind"]: value for value in build(base)}
    assert list(by_kind) == ["ConfigMap", "Secret", "Service", "Deployment"]
    # Measured: kubectl 1.31 and 1.32.
    assert by_kind["ConfigMap"]["metadata"]["name"] == "conf-h699hdct54"
    assert by_kind["Secret"]["metadata"]["name"] == "db-bf5fk5d75b"
    (container,) = pod(by_kind)["containers"]
    assert container["envFrom"] == [{"configMapRef": {"name": "conf-h699hdct54"}}]
    assert container["env"][0]["valueFrom"]["secretKeyRef"]["name"] == "db-bf5fk5d75b"


def test_an_overlay_renames_labels_and_patches(base):
    container = {"name": "c", "resources": {"limits": {"cpu": 1}}}
    patch = {**DEPLOYMENT, "spec": {"template": {"spec": {
        "containers": [container, {"name": "side", "image": "busybox"}]}}}}  # fmt: skip
    objects = over(
        base,
        namespace="prod",
        namePrefix="p-",
        labels=[{"pairs": {"env": "prod"}, "includeSelectors": True}],
        images=[{"name": "nginx", "newTag": "alpine"}],
        replicas=[{"name": "web", "count": 5}],
        patches=[
            {"patch": json.dumps(patch)},
            {"target": {"kind": "Service"},
             "patch": json.dumps([{"op": "replace", "path": "/spec/ports/0/port", "value": 8080}])},
        ],
    )  # fmt: skip
    assert objects["Secret"]["metadata"]["name"] == "p-db-bf5fk5d75b"
    web, service = objects["Deployment"], objects["Service"]
    assert web["metadata"] == {"labels": {"env": "prod"}, "name": "p-web", "namespace": "prod"}
    assert web["spec"]["replicas"] == 5
    assert web["spec"]["selector"]["matchLabels"] == {"app": "web", "env": "prod"}
    first, second = pod(objects)["containers"]
    assert (first["image"], first["resources"]) == ("nginx:alpine", {"limits": {"cpu": 1}})
    assert second == {"name": "side", "image": "busybox"}
    assert service["spec"] == {"selector": {"app": "web", "env": "prod"}, "ports": [{"port": 8080}]}


@pytest.mark.parametrize(
    ("plan", "message"),
    [
        ({"resources": ["nope.yaml"]}, r"nope\.yaml: no such file or directory"),
        ({"resources": ["."]}, "cycle detected"),
        ({"configmapGenerator": []}, 'unknown field "configmapGenerator"'),
        ({"patches": [{"patch": "[{op: remove, path: /x}]"}]}, "must specify a target"),
    ],
)
def test_an_invalid_kustomization_is_named(tmp_path, plan, message):
    (tmp_path / "kustomization.yaml").write_text(json.dumps(plan))
    with pytest.raises(CommandError, match=message):
        build(tmp_path)


def test_an_empty_resource_file_is_accepted_but_an_empty_kustomization_is_not(tmp_path):
    (tmp_path / "kustomization.yaml").write_text("resources: [later.yaml]")
    (tmp_path / "later.yaml").write_text("# nothing yet\n")
    assert build(tmp_path) == []
    (tmp_path / "kustomization.yaml").write_text("resources: []")
    with pytest.raises(CommandError, match=r"kustomization\.yaml is empty"):
        build(tmp_path)


@pytest.mark.parametrize(
    "kustomization",
    [
        "resources: [{file}]",
        "configMapGenerator: [{{name: a, files: [{file}]}}]",
        "secretGenerator: [{{name: a, envs: [{file}]}}]",
        "patches: [{{path: {file}, target: {{kind: Pod}}}}]",
    ],
)
@pytest.mark.parametrize("file", ["../private.yaml", "link.yaml", "{tmp_path}/private.yaml"])
def test_files_outside_the_directory_are_not_read(tmp_path, kustomization, file):
    (tmp_path / "private.yaml").write_text(json.dumps(SERVICE))
    folder = tmp_path / "app"
    folder.mkdir()
    (folder / "link.yaml").symlink_to("../private.yaml")
    text = kustomization.format(file=file.format(tmp_path=tmp_path))
    (folder / "kustomization.yaml").write_text(text)
    with pytest.raises(CommandError, match=r"security; file .*private\.yaml' is not in or below"):
        build(folder)
    assert len(build(folder, is_restricted=False)) == (0 if "patches" in text else 1)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("images: [{name: a, newTag: 1.10}]", r"images\[0\].newTag must be a string.*in quotes"),
        ("commonLabels: {version: 1.10}", "commonLabels.version must be a string"),
        ("patches: [web.yaml]", r"patches\[0\] must be a mapping"),
        ("patches: [{patch: text}]", "patch must be a mapping"),
        ("patches: [{target: {kind: Pod}}]", "must have a path or a patch"),
        ("resources: web.yaml", "resources must be a list"),
        ("replicas: [{name: web}]", r"replicas\[0\].count is missing"),
        ("configMapGenerator: [{literals: [a=b]}]", r"\[0\].name is missing"),
    ],
)
def test_a_field_of_the_wrong_type_is_named(tmp_path, text, message):
    (tmp_path / "kustomization.yaml").write_text(text)
    with pytest.raises(CommandError, match=message):
        build(tmp_path)


def test_an_env_file_may_have_a_byte_order_mark(tmp_path):
    (tmp_path / "a.env").write_bytes(b"\xef\xbb\xbfUSER=ann\r\n")
    (tmp_path / "kustomization.yaml").write_text("configMapGenerator: [{name: a, envs: [a.env]}]")
    assert build(tmp_path)[0]["data"] == {"USER": "ann"}

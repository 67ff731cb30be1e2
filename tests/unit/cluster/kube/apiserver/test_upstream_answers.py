"""Validation errors and warnings, compared with the recorded answers of kube-apiserver."""

import json
import random
import re
from pathlib import Path

import pytest
import yaml
from aiohttp.test_utils import TestClient, TestServer

from labkit.base.kubeapi.schema_types import type_of
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.unimplemented import UNIMPLEMENTED_FIELDS, UNIMPLEMENTED_KINDS
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from tests.support.memory_store import MemoryStore
from tests.unit.cluster.kube.apiserver.test_validation import put

pytestmark = pytest.mark.long

RECORDED = yaml.safe_load(Path(__file__).with_name("upstream_answers.yaml").read_text())
CATALOG = Catalog()
CRD = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/books.a.test"
BOOKS = "/apis/a.test/{}/namespaces/default/books"
MERGE = {"Content-Type": "application/merge-patch+json"}
NO_EFFECT = " is stored but has no effect"
REFUSED = ": Forbidden: it would have no effect in this lab; "
# The lab reports these errors at the field of the manifest; upstream has an internal path or none.
OWN_ANSWERS = {
    "spec.source": [
        (
            'spec.source: Invalid value: "": "spec.source" must validate one and only one schema '
            "(oneOf)"
        )
    ],
}


@pytest.fixture
async def api():
    cluster = await Cluster.open(MemoryStore(), random.Random(7))
    async with TestClient(TestServer(KubeApi(cluster).app())) as client:
        assert await create(client, RECORDED["definition"]) == []
        yield client


def manifest_of(base, path, value):
    unshared = json.loads(json.dumps(RECORDED["bases"][base]))
    return put({"metadata": {"name": "a"}, **unshared}, path, value)


async def answer_of(response):
    if response.status == 422:
        causes = (await response.json())["details"]["causes"]
        return sorted({f"{cause['field']}: {cause['message']}" for cause in causes})
    assert response.ok, await response.text()
    headers = response.headers.getall("Warning", ())
    return sorted(f"Warning: {json.loads(header.removeprefix('299 - '))}" for header in headers)


async def create(api, manifest, **query):
    group_version = manifest["apiVersion"]
    resource = CATALOG.of_kind(group_version, manifest["kind"])
    prefix = f"/apis/{group_version}" if "/" in group_version else "/api/v1"
    scope = "/namespaces/default" if resource is None or resource.namespaced else ""
    path = f"{prefix}{scope}/{resource.plural if resource else 'books'}"
    return await answer_of(await api.post(path, json=manifest, params=query))


async def patch(api, path, body, **query):
    return await answer_of(await api.patch(path, json=body, headers=MERGE, params=query))


async def test_errors_and_warnings_are_those_of_kube_apiserver(api):
    differences = []
    for case in RECORDED["cases"]:
        answer = await create(api, manifest_of(*case["change"]), dryRun="All")
        answer = [line for line in answer if NO_EFFECT not in line and REFUSED not in line]
        expected = OWN_ANSWERS.get(case["change"][1], case["answer"])
        patterns = [re.escape(line).replace(r"\.\.\.", ".+") for line in expected]
        if len(answer) != len(expected) or not all(
            any(re.fullmatch(pattern, line) for line in answer) for pattern in patterns
        ):
            differences.append((case["change"], answer, expected))
    assert not differences, "\n".join(map(str, differences))


async def test_a_changed_definition_applies_to_stored_objects(api):
    await create(api, manifest_of("book", "spec.pages", 2))
    versions = (await (await api.get(CRD)).json())["spec"]["versions"]
    fields = versions[0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    del fields["pages"]
    fields["copies"] = {"type": "integer", "default": 1, "minimum": 1}
    assert await patch(api, CRD, {"spec": {"versions": versions}}) == []
    book = BOOKS.format("v1") + "/a"
    assert (await (await api.get(book)).json())["spec"] == {"title": "x", "copies": 1}
    assert await patch(api, book, {"spec": {"copies": 2}}, fieldValidation="Strict") == []
    assert "greater than or equal to 1" in (await patch(api, book, {"spec": {"copies": 0}}))[0]

    versions[0]["storage"], versions[2]["storage"] = False, True
    assert await patch(api, CRD, {"spec": {"versions": versions}}) == []
    for version in ("v1", "v1beta1"):
        items = (await (await api.get(BOOKS.format(version))).json())["items"]
        assert [item["apiVersion"] for item in items] == [f"a.test/{version}"]
        async with api.get(BOOKS.format(version), params={"watch": "true"}) as watch:
            event = json.loads(await watch.content.readline())
        assert event["object"] == items[0]


async def test_a_stored_version_cannot_be_removed(api):
    assert await patch(api, f"{CRD}/status", {"status": {"storedVersions": ["v1", "v2"]}}) == []
    versions = RECORDED["definition"]["spec"]["versions"][:1]
    assert await patch(api, CRD, {"spec": {"versions": versions}}) == [
        'status.storedVersions[1]: Invalid value: "v2": must appear in spec.versions'
    ]


@pytest.mark.parametrize(
    ("base", "path", "value", "subjects"),
    [
        ("pod", "spec.containers.0.securityContext.procMount", "Default", []),
        (
            "pod",
            "spec.volumes",
            [{"name": "v", "csi": {"driver": "a.test"}}],
            ["spec.volumes[0].csi"],
        ),
        ("daemonset", "spec.updateStrategy.rollingUpdate.maxSurge", 0, []),
        (
            "deployment",
            "spec.template.spec.containers.0.securityContext.seLinuxOptions.level",
            "s0",
            ["spec.template.spec.containers[0].securityContext.seLinuxOptions"],
        ),
        (
            "ingress",
            "metadata.annotations",
            {f"nginx.ingress.kubernetes.io/{name}": "1" for name in ("use-regex", "enable-cors")},
            ["metadata.annotations[nginx.ingress.kubernetes.io/enable-cors]"],
        ),
        ("pod", "spec.containers.0.resources.limits", {"ephemeral-storage": "1Gi"}, []),
        (
            "pod",
            "spec.volumes",
            [
                {"name": "a", "emptyDir": {"medium": "Memory"}},
                {"name": "b", "emptyDir": {"medium": "HugePages"}},
                {"name": "c", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}},
            ],
            ["spec.volumes[1].emptyDir.medium HugePages"],
        ),
    ],
)
async def test_a_field_without_effect_draws_a_warning(api, base, path, value, subjects):
    answer = await create(api, manifest_of(base, path, value))
    assert [line.partition(NO_EFFECT)[0] for line in answer] == [f"Warning: {s}" for s in subjects]


@pytest.mark.parametrize(
    ("base", "path", "value", "subject"),
    [
        ("webhook", "webhooks", [], "ValidatingWebhookConfiguration"),
        ("pod", "spec.os", {"name": "windows"}, "spec.os"),
        (
            "deployment",
            "spec.template.spec.securityContext.appArmorProfile",
            {"type": "Localhost", "localhostProfile": "deny-write"},
            "spec.template.spec.securityContext.appArmorProfile",
        ),
        (
            "ingress",
            "metadata.annotations",
            {"nginx.ingress.kubernetes.io/limit-rps": "1"},
            "metadata.annotations[nginx.ingress.kubernetes.io/limit-rps]",
        ),
        (
            "crd",
            "spec.versions.0.schema.openAPIV3Schema.properties.a",
            {"type": "array", "items": {"type": "string", "x-kubernetes-validations": [{}]}},
            (
                "spec.versions[0].schema.openAPIV3Schema.properties[a].items"
                ".x-kubernetes-validations (CEL)"
            ),
        ),
        (
            "crd",
            "spec.versions.0.schema.openAPIV3Schema.properties",
            {name: {"type": "string", "x-kubernetes-validations": [{}]} for name in "ab"},
            "x-kubernetes-validations in 2 places (CEL)",
        ),
    ],
)
async def test_a_rule_without_effect_is_refused_with_the_way_on(api, base, path, value, subject):
    [answer] = await create(api, manifest_of(base, path, value))
    assert re.fullmatch(re.escape(subject + REFUSED) + ".+", answer)


async def test_a_warning_about_a_name_with_control_characters_is_a_valid_header(api):
    [answer] = await create(api, manifest_of("pod", "spec.a\x00\x1b\x7f\n", 1))
    assert answer == r'Warning: unknown field "spec.a\x00\x1b\x7f\n"'


async def test_an_update_repeats_warnings_only_if_it_changes_the_spec(api):
    options = "spec.template.spec.securityContext.seLinuxOptions"
    await create(api, manifest_of("deployment", options, {"level": "s0"}))
    path = "/apis/apps/v1/namespaces/default/deployments/a"
    assert await patch(api, path, {"metadata": {"labels": {"a": "b"}}}) == []
    assert len(await patch(api, path, {"spec": {"replicas": 2}})) == 1


def test_the_unimplemented_kinds_and_fields_exist():
    assert {resource.kind for resource in CATALOG} >= UNIMPLEMENTED_KINDS
    for name, fields in UNIMPLEMENTED_FIELDS.items():
        assert type_of(name).fields.keys() >= set(fields), name

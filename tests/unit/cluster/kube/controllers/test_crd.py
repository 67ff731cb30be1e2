"""The status and deletion of a CustomResourceDefinition, as in the apiextensions API reference."""

CRD = "customresourcedefinitions.apiextensions.k8s.io/widgets.a.test"
NAMES = "plural: widgets, kind: Widget"


def versions(storage):
    schema = "schema: {openAPIV3Schema: {type: object}}"
    entries = (
        f"{{name: {name}, served: true, storage: {name == storage}, {schema}}}"
        for name in ("v1", "v2")
    )
    return f"versions: [{', '.join(entries)}]"


async def define(plane, metadata=""):
    spec = f"group: a.test, scope: Namespaced, names: {{{NAMES}}}, {versions('v1')}"
    assert await plane.create(CRD, f"metadata: {{{metadata}}}, spec: {{{spec}}}") == []


async def test_a_definition_is_established_and_remembers_every_storage_version(plane):
    await define(plane)
    assert plane.view.value(CRD)["status"]["storedVersions"] == ["v1"]
    plane.now += 60
    await plane.patch(CRD, f"spec: {{{versions('v2')}, names: {{shortNames: [wd]}}}}")
    crd = plane.view.value(CRD)
    assert crd["status"]["storedVersions"] == ["v1", "v2"]
    assert crd["status"]["acceptedNames"] == crd["spec"]["names"]
    assert {
        item["type"]: (item["status"], item["lastTransitionTime"])
        for item in crd["status"]["conditions"]
    } == dict.fromkeys(
        ("NamesAccepted", "Established"), ("True", crd["metadata"]["creationTimestamp"])
    )


async def test_deleting_a_definition_deletes_its_objects_and_keeps_other_finalizers(plane):
    await define(plane, "finalizers: [a.test/b]")
    assert (
        await plane.create("widgets.a.test/default/w", "apiVersion: a.test/v1, kind: Widget") == []
    )
    await plane.delete(CRD)
    assert plane.view.count("widgets.a.test") == 0
    assert plane.view.value(CRD)["metadata"]["finalizers"] == ["a.test/b"]

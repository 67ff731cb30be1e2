"""The checks of exercise 23."""

import re

from labkit.checks import check, expect, parse_quantity


@check(
    title="Level 1: the overlay adapts the base",
    points=4,
    out_of=4,
    cell="level-1",
    hint=[
        (
            "%kubectl kustomize {workdir}/live shows the result. You need namePrefix, replicas, a "
            "configMapGenerator with behavior: merge, and a patch for the limit."
        ),
        (
            "Example of a patch:\n"
            "patches:\n"
            "  - target: {kind: Deployment, name: shop}\n"
            "    patch: |\n"
            "      - op: add\n"
            "        path: /spec/template/spec/containers/0/resources\n"
            "        value: {requests: {cpu: 100m}}"
        ),
    ],
)
def overlay(world):
    deployment = world.object("deployments.apps", "live-shop")
    container = deployment["spec"]["template"]["spec"]["containers"][0]
    look = "%kubectl kustomize {workdir}/live"
    ready = deployment.get("status", {}).get("readyReplicas", 0)
    yield expect(
        deployment["spec"]["replicas"] == 2 and ready >= 2,
        expected="live-shop has two ready replicas",
        found=f"{ready} of {deployment['spec']['replicas']} are ready",
        look="%kubectl get deployments,pods",
    )
    limit = container.get("resources", {}).get("limits", {}).get("memory", "0")
    yield expect(
        parse_quantity(limit) == parse_quantity("64Mi"),
        expected="its container has a memory limit of 64Mi",
        found="no limit" if limit == "0" else limit,
        look=look,
    )
    generated = [
        name
        for source in container.get("envFrom", ())
        if re.fullmatch(
            r"live-settings-\w{10}", name := source.get("configMapRef", {}).get("name", "")
        )
    ]
    data = world.object("configmaps", generated[0]).get("data", {}) if generated else {}
    for key, value in (("GREETING", "Welcome"), ("CURRENCY", "EUR")):
        yield expect(
            data.get(key) == value,
            expected=f"its generated ConfigMap has {key}={value}",
            found=data.get(key, "no such key") if generated else "it uses no generated ConfigMap",
            look=look,
        )


@check(
    title="Level 2: the Ingress uses the current API",
    points=2,
    out_of=2,
    cell="level-2",
    hint=[
        (
            "kubectl api-resources shows the current version, and kubectl explain "
            "ingress.spec.rules.http.paths shows the fields. One of them is new and required."
        ),
        (
            "Example of a path: {path: /shop, pathType: Prefix, backend: {service: {name: shop, "
            "port: {number: 80}}}}"
        ),
    ],
)
def ingress(world):
    rules = world.object("ingresses.networking.k8s.io", "cart")["spec"].get("rules", ())
    paths = [
        path
        for rule in rules
        if rule.get("host") == "shop.example.com"
        for path in rule.get("http", {}).get("paths", ())
        if path.get("path", "").rstrip("/") == "/cart"
    ]
    services = [path["backend"].get("service") for path in paths]
    yield expect(
        {"name": "cart", "port": {"number": 8080}} in services,
        expected="shop.example.com/cart leads to port 8080 of the Service cart",
        found=services or "no such rule",
        look="%kubectl describe ingress cart",
    )
    types = [path["pathType"] for path in paths]
    yield expect(
        "Prefix" in types,
        expected="the rule covers the paths below /cart with every Ingress controller",
        found=types or "no such rule",
        look="%kubectl explain ingress.spec.rules.http.paths.pathType",
    )


@check(
    title="Level 3: the API server validates Banners",
    points=2,
    out_of=2,
    cell="level-3-crd",
    hint=[
        "Start from the CustomResourceDefinition for Shops in part 3 of the chapter.",
        (
            "Example, in the schema of spec: required: [city] and properties: {city: {type: "
            "string, maxLength: 20}}"
        ),
    ],
)
def definition(world):
    crd = world.object("customresourcedefinitions.apiextensions.k8s.io", "banners.example.com", "")
    versions = {version["name"]: version for version in crd["spec"]["versions"]}
    schema = versions.get("v1", {}).get("schema", {}).get("openAPIV3Schema", {})
    spec = schema.get("properties", {}).get("spec", {})
    text = spec.get("properties", {}).get("text", {})
    look = "%kubectl explain banner.spec"
    yield expect(
        text.get("type") == "string" and "text" in spec.get("required", ()),
        expected="spec.text is a required string",
        found=f"type: {text.get('type')}, required: {spec.get('required', [])}",
        look=look,
    )
    yield expect(
        text.get("maxLength") == 40,
        expected="it has at most 40 characters",
        found=text.get("maxLength", "no limit"),
        look=look,
    )


@check(
    title="Level 3: the operator reconciles the Banner",
    points=2,
    cell="level-3",
    hint=[
        (
            "The operator lists Banners and applies ConfigMaps. Applying an object that does not "
            "exist yet needs the verbs patch and create."
        ),
        (
            "Example of a rule: {apiGroups: [example.com], resources: [shops], verbs: [list]}. "
            'ConfigMaps are in the API group "". Bind the Role to the ServiceAccount '
            "banner-operator."
        ),
    ],
)
def operator(world):
    configmap = world.object("configmaps", "sale")
    owners = {owner["uid"] for owner in configmap["metadata"].get("ownerReferences", ())}
    is_owned = world.object("banners.example.com", "sale")["metadata"]["uid"] in owners
    text = configmap.get("data", {}).get("text")
    return expect(
        is_owned and text == "HALF PRICE",
        expected="the operator has written the ConfigMap sale, with the text HALF PRICE",
        found=text if is_owned else "the Banner does not own it",
        look="%kubectl logs deployment/banner-operator",
    )

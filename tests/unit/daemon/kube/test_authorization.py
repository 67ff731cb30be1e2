"""RBAC and dry runs over HTTP, for every route that discovery announces."""

import base64
import json
import random

import pytest
from aiohttp.test_utils import TestClient, TestServer

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.discovery import routes_of
from labkit.cluster.kube.apiserver.resources import BUILT_IN
from labkit.daemon.http.certificates import new_key, new_request
from labkit.daemon.http.tls import Subject
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from labkit.daemon.kube.apiserver.tokens import Tokens
from tests.support.memory_store import MemoryStore

pytestmark = pytest.mark.long

RBAC = "rbac.authorization.k8s.io"
CORE = "/api/v1/namespaces/default"
ROLES = f"/apis/{RBAC}/v1/namespaces/default/roles"
BINDINGS = f"/apis/{RBAC}/v1/namespaces/default/rolebindings"
CSRS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
DEPLOYMENT = "/apis/apps/v1/namespaces/default/deployments/web"
MERGE, APPLY = "application/merge-patch+json", "application/apply-patch+yaml"
VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
POD_SPEC = {"containers": [{"name": "c", "image": "busybox"}]}


class Api:
    """An API server in memory, with a client that can act as any user."""

    def __init__(self, cluster, tokens, client):
        self.cluster, self.tokens, self.client = cluster, tokens, client

    async def send(self, method, path, body=None, user="", content_type=""):
        default_type = MERGE if method == "PATCH" else "application/json"
        headers = {"Content-Type": content_type or default_type}
        if user:
            headers["Impersonate-User"] = user
        data = None if body is None else json.dumps(body)
        async with self.client.request(method, path, data=data, headers=headers) as response:
            has_body = method != "HEAD" and "watch=" not in path
            return response.status, await response.json() if has_body else {}

    async def grant(self, user, *rules, namespace=""):
        await self.cluster.create(f"clusterroles.{RBAC}", named(user, rules=list(rules)))
        plural = "rolebindings" if namespace else "clusterrolebindings"
        await self.cluster.create(f"{plural}.{RBAC}", binding(user, user, user), namespace)


@pytest.fixture
async def api():
    cluster = await Cluster.open(MemoryStore(), random.Random(7))
    tokens = Tokens(new_key(), cluster.view, cluster.now)
    async with TestClient(TestServer(KubeApi(cluster, None, tokens).app())) as client:
        yield Api(cluster, tokens, client)


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def rule(verbs, resources=("*",), group="*", **more):
    return {"apiGroups": [group], "resources": list(resources), "verbs": list(verbs), **more}


def binding(name, role, user):
    role_ref = {"apiGroup": RBAC, "kind": "ClusterRole", "name": role}
    return named(name, roleRef=role_ref, subjects=[{"kind": "User", "name": user}])


def csr(name, group="students"):
    request = new_request(Subject(name, (group,)))[0]
    spec = {
        "request": base64.b64encode(request).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client",
        "usages": ["client auth"],
    }
    return named(
        name, apiVersion="certificates.k8s.io/v1", kind="CertificateSigningRequest", spec=spec
    )


def collection_of(resource):
    root = f"/apis/{resource.api_version}" if resource.group else "/api/v1"
    return f"{root}{'/namespaces/default' if resource.namespaced else ''}/{resource.plural}"


def every_request(resource):
    """Yield method, path, the RBAC resource and verb that it needs, and whether it is served."""
    collection = collection_of(resource)
    for method, verb in {
        "GET": "list", "HEAD": "list", "POST": "create", "PUT": "update", "PATCH": "patch",
        "DELETE": "deletecollection", "OPTIONS": "",
    }.items():  # fmt: skip
        is_served = verb in resource.verbs and method not in ("PUT", "PATCH")
        yield method, f"{collection}?labelSelector=absent", resource.plural, verb, is_served
    yield "GET", f"{collection}?watch=true", resource.plural, "watch", "watch" in resource.verbs
    for subresource, verbs in routes_of(resource).items():
        for method, verb in {
            "GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch",
            "DELETE": "delete", "OPTIONS": "",
        }.items():  # fmt: skip
            is_stream = subresource in ("attach", "exec", "portforward")
            needed = "create" if is_stream and verb == "get" else verb
            is_served = subresource == "proxy" or (
                verb in verbs and (subresource or verb != "create")
            )
            suffix = f"/{subresource}" if subresource else ""
            yield (
                method,
                f"{collection}/absent{suffix}",
                resource.plural + suffix,
                needed,
                is_served,
            )


async def test_every_route_and_method_needs_exactly_its_verb(api):
    for verb in VERBS:
        await api.grant(f"only-{verb}", rule([verb]))
    for verb in (*VERBS, ""):
        await api.grant(f"no-{verb or 'method'}", rule(set(VERBS) - {verb}))
    revision = api.cluster.view.revision
    for resource in BUILT_IN:
        for method, path, target, verb, is_served in every_request(resource):
            if not (target.startswith("selfsubject") and verb == "create"):  # open to every user
                status, body = await api.send(method, path, user=f"no-{verb or 'method'}")
                assert status == 403, (method, path)
                assert not body or f'cannot {verb} resource "{target}"' in body["message"]
            status, _ = await api.send(method, path, user=verb and f"only-{verb}")
            assert status in ((200, 201, 400, 404, 422) if is_served else (405,)), (method, path)
    assert api.cluster.view.revision == revision


async def test_a_subresource_acts_only_on_its_own_method(api):
    await populate(api)
    await api.grant("reader", rule(["get", "list", "watch"]))
    revision = api.cluster.view.revision
    for method, path, expected in (
        ("GET", f"{CORE}/serviceaccounts/web/token", 405),
        ("GET", f"{CORE}/pods/web/eviction", 405),
        ("GET", f"{CORE}/pods/web/binding", 405),
        ("GET", f"{CORE}/pods/web/exec", 403),
        ("OPTIONS", f"{DEPLOYMENT}/scale", 403),
        ("POST", "/version", 403),
    ):
        body = {"spec": {"replicas": 3}, "target": {"name": "node"}}
        assert (await api.send(method, path, body, "reader"))[0] == expected, path
    assert (await api.send("DELETE", f"{DEPLOYMENT}/status"))[0] == 405
    assert (await api.send("DELETE", "/api/v1/pods"))[0] == 405
    assert api.cluster.view.revision == revision


async def test_a_namespace_role_covers_the_namespace_and_a_name_covers_its_list(api):
    rules = rule(["get"], ["namespaces"]), rule(["list"], ["secrets"], resourceNames=["db"])
    await api.grant(
        "ann", *rules, rule(["create"], ["localsubjectaccessreviews"]), namespace="default"
    )
    for path, expected in (
        (CORE, 200),
        ("/api/v1/namespaces/kube-system", 403),
        (f"{CORE}/secrets?fieldSelector=metadata.name=db", 200),
        (f"{CORE}/secrets?fieldSelector=metadata.name!=db", 403),
        (f"{CORE}/secrets", 403),
    ):
        assert (await api.send("GET", path, user="ann"))[0] == expected, path
    reviews = "/apis/authorization.k8s.io/v1/namespaces/default/localsubjectaccessreviews"
    for namespace, expected in (("default", 201), ("kube-system", 422)):
        spec = {"user": "bob", "resourceAttributes": {"namespace": namespace}}
        assert (await api.send("POST", reviews, {"spec": spec}, "ann"))[0] == expected


async def test_users_grant_only_what_they_hold(api):
    writes = rule(["create", "patch"], ["roles", "rolebindings"], RBAC)
    await api.grant("ann", writes, rule(["get"], ["pods"], ""), namespace="default")
    assert (await api.send("POST", ROLES, named("a", rules=[rule(["get"], ["pods"], "")]), "ann"))[
        0
    ] == 201
    assert (await api.send("POST", BINDINGS, binding("a", "ann", "bob"), "ann"))[0] == 201
    status, body = await api.send(
        "PATCH", f"{ROLES}/a", {"rules": [rule(["get", "list"], ["secrets"], "")]}, "ann"
    )
    assert status == 403
    assert body["message"].endswith(
        'user "ann" (groups=["system:authenticated"]) is attempting to grant RBAC permissions not '
        'currently held:\n{APIGroups:[""], Resources:["secrets"], Verbs:["get" "list"]}'
    )
    for wider in (
        rule(["*"], ["pods"], ""),
        rule(["get"], ["*"], ""),
        rule(["get"], ["pods"]),
        rule(["get"], ["pods/log"], ""),
    ):
        assert (await api.send("POST", ROLES, named("b", rules=[wider]), "ann"))[0] == 403
    admin = binding("b", "cluster-admin", "ann") | {
        "apiVersion": f"{RBAC}/v1",
        "kind": "RoleBinding",
    }
    assert (await api.send("POST", BINDINGS, admin, "ann"))[0] == 403
    assert (await api.send("PATCH", f"{BINDINGS}/b", admin, "ann", APPLY))[0] == 403
    assert (await api.send("POST", BINDINGS, binding("b", "later", "ann"), "ann"))[0] == 404


async def test_bind_and_escalate_lift_the_check(api):
    creates = rule(["create"], ["roles", "rolebindings", "clusterroles"], RBAC)
    binds = rule(["bind"], ["clusterroles"], RBAC, resourceNames=["view"])
    await api.grant("ann", creates, binds, rule(["escalate"], ["roles"], RBAC))
    assert (await api.send("POST", BINDINGS, binding("a", "view", "bob"), "ann"))[0] == 201
    assert (await api.send("POST", BINDINGS, binding("b", "edit", "bob"), "ann"))[0] == 403
    assert (await api.send("POST", ROLES, named("a", rules=[rule(["*"])]), "ann"))[0] == 201
    aggregated = named("a", aggregationRule={"clusterRoleSelectors": [{}]})
    assert (await api.send("POST", f"/apis/{RBAC}/v1/clusterroles", aggregated, "ann"))[0] == 403


async def test_patch_neither_creates_nor_deletes(api):
    await api.grant("ann", rule(["patch"]))
    config = named("new", apiVersion="v1", kind="ConfigMap")
    status, body = await api.send("PATCH", f"{CORE}/configmaps/new", config, "ann", APPLY)
    assert (status, "cannot create resource" in body["message"]) == (403, True)
    pod = named("new", apiVersion="v1", kind="Pod", spec=POD_SPEC)
    assert (await api.send("PATCH", f"{CORE}/pods/new/status", pod, "", APPLY))[0] == 404
    await api.cluster.create("configmaps", config)
    assert (await api.send("PATCH", f"{CORE}/configmaps/new", config, "ann", APPLY))[0] == 200
    patch = {"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}
    assert (await api.send("PATCH", f"{CORE}/configmaps/new", patch, "ann"))[0] == 422


async def test_a_certificate_request_keeps_its_sender_and_needs_an_approver(api):
    resources = ["certificatesigningrequests", "*/approval", "*/status"]
    await api.grant("ann", rule(["create", "patch"], resources))
    await api.grant(
        "bob",
        rule(["patch"], resources),
        rule(["approve"], ["signers"], resourceNames=["kubernetes.io/*"]),
    )
    status, body = await api.send("POST", CSRS, csr("eve", "system:masters"))
    assert (status, "system:masters group is not allowed" in body["message"]) == (403, True)
    request = csr("ann")
    request["spec"]["username"] = "bob"
    _, created = await api.send("PATCH", f"{CSRS}/ann", request, "ann", APPLY)
    assert created["spec"]["username"] == "ann"
    _, patched = await api.send("PATCH", f"{CSRS}/ann", {"spec": csr("eve")["spec"]}, "ann")
    assert patched["spec"] == created["spec"]
    approval = {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}
    _, patched = await api.send("PATCH", f"{CSRS}/ann/status", approval, "ann")
    assert not patched["status"]["conditions"]
    assert (await api.send("PATCH", f"{CSRS}/ann/approval", approval, "ann"))[0] == 403
    assert (await api.send("PATCH", f"{CSRS}/ann/approval", approval, "bob"))[0] == 200
    issued = {"status": {"certificate": "YQ=="}}
    assert (await api.send("PATCH", f"{CSRS}/ann/approval", issued, "bob"))[0] == 422
    assert (await api.send("PATCH", f"{CSRS}/ann/status", issued, "bob"))[0] == 403


async def test_a_token_holds_for_its_audience_only(api):
    await api.cluster.create("serviceaccounts", named("web"))
    _, body = await api.send(
        "POST", f"{CORE}/serviceaccounts/web/token", {"spec": {"audiences": ["vault"]}}
    )
    token = body["status"]["token"]
    assert api.tokens.read(token) is None
    for audiences, expected in (([], None), (["other"], None), (["other", "vault"], ["vault"])):
        review = {"spec": {"token": token, "audiences": audiences}}
        _, body = await api.send("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review)
        assert (body["status"]["authenticated"], body["status"].get("audiences")) == (
            bool(expected),
            expected,
        )


@pytest.mark.parametrize("name", ["default", "kube-system", "kube-public", "kube-node-lease"])
async def test_system_namespaces_cannot_be_deleted(api, name):
    for query in ("", "?dryRun=All"):
        status, body = await api.send("DELETE", f"/api/v1/namespaces/{name}{query}")
        message = f'namespaces "{name}" is forbidden: this namespace may not be deleted'
        assert (status, body["message"]) == (403, message)
    for value in (None, {"metadata": {"deletionTimestamp": "2020-01-01T00:00:00Z"}}):
        with pytest.raises(StatusError, match="may not be deleted"):  # by a controller
            await api.cluster.commit([Write(f"namespaces/{name}", value)])


async def populate(api):
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": POD_SPEC}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    await api.cluster.create("deployments.apps", named("web", spec=spec))
    await api.cluster.create("pods", named("web", spec=POD_SPEC))
    for resource in ("configmaps", "serviceaccounts", "namespaces"):
        await api.cluster.create(resource, named("web"))
    assert (await api.send("POST", CSRS, csr("web")))[0] == 201


DEBUGGER = {"spec": {"ephemeralContainers": [{"name": "debug", "image": "busybox"}]}}
RESIZE_POLICY = [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}]
RESIZED = {"spec": {"containers": [{**POD_SPEC["containers"][0], "resizePolicy": RESIZE_POLICY}]}}
APPROVAL = {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}
CONFIG = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "b"}}
WRITES = [
    ("POST", f"{CORE}/configmaps", named("new"), ""),
    ("PUT", f"{CORE}/configmaps/web", CONFIG, ""),
    ("PATCH", f"{CORE}/configmaps/web", CONFIG, ""),
    ("PATCH", f"{CORE}/configmaps/web", CONFIG, APPLY),
    ("PATCH", f"{CORE}/configmaps/new", CONFIG, APPLY),
    ("DELETE", f"{CORE}/configmaps/web", {"propagationPolicy": "Background"}, ""),
    ("DELETE", f"{CORE}/configmaps", None, ""),
    ("POST", f"{CORE}/bindings", named("web", target={"name": "node"}), ""),
    ("POST", f"{CORE}/pods/web/binding", {"target": {"name": "node"}}, ""),
    ("POST", f"{CORE}/pods/web/eviction", {}, ""),
    ("PUT", "/api/v1/namespaces/web/finalize", {"spec": {"finalizers": []}}, ""),
    *(
        (method, path, body, "")
        for method in ("PUT", "PATCH")
        for path, body in (
            (f"{DEPLOYMENT}/scale", {"spec": {"replicas": 3}}),
            (f"{DEPLOYMENT}/status", {"status": {"replicas": 3}}),
            (f"{CORE}/pods/web/ephemeralcontainers", DEBUGGER),
            (f"{CORE}/pods/web/resize", RESIZED),
            (f"{CSRS}/web/approval", APPROVAL),
        )
    ),
]


def test_the_dry_run_cases_cover_every_writing_subresource():
    stores_nothing = {"", "attach", "exec", "log", "portforward", "proxy", "token"}
    announced = {name for resource in BUILT_IN for name in routes_of(resource)}
    assert announced - stores_nothing <= {path.rpartition("/")[2] for _, path, _, _ in WRITES}


@pytest.mark.parametrize(("method", "path", "body", "content_type"), WRITES)
async def test_a_dry_run_writes_nothing(api, method, path, body, content_type):
    await populate(api)
    revision = api.cluster.view.revision
    for value in ("All", "true", "all", ""):
        attempts = [(f"{path}?dryRun={value}", body)]
        if method == "DELETE":
            attempts.append((path, {"dryRun": [value]}))
        if path.endswith("eviction"):
            attempts.append((path, {"deleteOptions": {"dryRun": [value]}}))
        for url, sent in attempts:
            status, response = await api.send(method, url, sent, "", content_type)
            assert status in ((200, 201) if value == "All" else (422,)), response
            assert api.cluster.view.revision == revision
    await api.send(method, path, body, "", content_type)
    assert api.cluster.view.revision > revision


@pytest.mark.parametrize("options", [{"dryRun": "All"}, ["All"], {"propagationPolicy": "orphan"}])
async def test_malformed_delete_options_delete_nothing(api, options):
    await api.cluster.create("configmaps", named("web"))
    assert (await api.send("DELETE", f"{CORE}/configmaps/web", options))[0] in (400, 422)
    assert api.cluster.view.get("configmaps/default/web") is not None

"""Lines of the kubectl quick reference and of exercise collections."""

import json
import re
from pathlib import Path

import pytest

from labkit.base.files.yaml_loader import load_documents
from labkit.client.kube import KubeClient
from labkit.cluster.kube.apiserver.resources import BUILT_IN
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.printers.kyaml import as_kyaml
from labkit.commands.kubectl.serialization import as_yaml
from tests.unit.commands.kubectl.kubectl_kit import Sandbox, api_server, config_map

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def kubeconfig(tmp_path_factory):
    with api_server(tmp_path_factory.mktemp("api")) as path:
        yield path


@pytest.fixture
def sandbox(kubeconfig, tmp_path):
    (tmp_path / "config").write_text(kubeconfig.read_text())
    name = re.sub("[^a-z0-9]", "", tmp_path.name)
    with Sandbox(tmp_path / "config", tmp_path, name) as sandbox:
        yield sandbox


def output(sandbox, line):
    code, surface = sandbox.run(line)
    assert code == 0, surface.stderr
    return surface.stdout


def test_read_only_commands_print_the_expected_output(sandbox):
    output(sandbox, "create secret generic word --from-literal pw=sesame")
    for line, expected in {
        "get cm settings --template '{{.data.a}} {{.data.absent}}'": "b <no value>",
        "get cm settings -o jsonpath --template '{.data.a}'": "b",
        "get secret word -o go-template='{{.data.pw | base64decode}}'": "sesame",
        "get pod web -o jsonpath={.spec.containers[].image}": "busybox",
        "get pods -o custom-columns=N:.metadata.name --no-headers": "web\n",
        "get deploy --subresource scale -o jsonpath={.items[*].kind}": "Scale",
        "label cm settings --list": "app=web\n",
        "api-resources --verbs list,watch --categories all --api-group batch -o name": (
            "cronjobs.batch\njobs.batch\n"
        ),
        "rollout -n default status deploy -l no=match": "",
    }.items():
        assert output(sandbox, line) == expected, line
    assert "Name:         settings" in output(sandbox, "describe configmap sett")
    assert "DESIRED" in output(sandbox, "get deploy web --subresource scale")


def test_invalid_commands_are_refused_and_change_nothing(sandbox):
    before = sandbox.snapshot()
    for line, expected in {
        "set nonsense": 'unknown command "nonsense" for "kubectl set"',
        "apply nonsense -f new.json": "Unexpected args",
        "run --image busybox": "expected 'kubectl run NAME",
        "delete -A configmap settings": "cannot be retrieved by name across all namespaces",
        "create ingress new --rule shop.test=web:80": "rule shop.test=web:80 is invalid",
        "apply -f new.json --prune": "without explicitly passing --all",
        "cordon": "USAGE: cordon NODE",
        "set env deploy/web -c absent A=b": 'unable to find container named "absent"',
        "config unset users.absent.token": "is invalid",
    }.items():
        code, surface = sandbox.run(line)
        assert (code, expected in surface.stderr) == (1, True), (line, surface.stderr)
    assert sandbox.snapshot() == before


def test_prune_deletes_only_applied_objects_that_the_selector_matches(sandbox):
    other = {**config_map("other"), "metadata": {"name": "other"}}
    (sandbox.folder / "old.json").write_text(json.dumps(config_map("old")) + json.dumps(other))
    output(sandbox, "apply -f old.json")
    lines = output(sandbox, "apply -f new.json --prune -l app=web").splitlines()
    assert lines == ["configmap/new created", "configmap/old pruned"]
    names = output(sandbox, "get cm -o jsonpath={.items[*].metadata.name}").split()
    assert {"new", "other", "settings"} <= set(names)
    assert "old" not in names
    assert "name: new" in output(sandbox, "apply view-last-applied cm/new")


def test_apply_force_keeps_the_object_when_its_replacement_is_invalid(sandbox):
    path = sandbox.folder / "fixed.json"
    for data, code, stored in (
        ({"a": "1"}, 0, "1"),
        ({"a": "2"}, 0, "2"),
        ({"no key": ""}, 1, "2"),
    ):
        path.write_text(json.dumps({**config_map("fixed", **data), "immutable": True}))
        assert sandbox.run("apply -f fixed.json --force")[0] == code
        assert output(sandbox, "get cm fixed -o jsonpath={.data.a}") == stored


def test_record_stores_the_command_line(sandbox):
    query = r"get deploy web -o 'jsonpath={.metadata.annotations.kubernetes\.io/change-cause}'"
    for line in (
        "set image deploy/web web=alpine --record",
        "scale deploy web --replicas 1 --record",
    ):
        output(sandbox, line)
        assert output(sandbox, query).endswith(line)


def test_set_env_replaces_a_value_or_a_reference(sandbox):
    query = "get deploy web -o jsonpath={.spec.template.spec.containers[0].env}"
    output(sandbox, "create secret generic word --from-literal a=sesame")
    key = {"key": "a", "name": "word"}
    for change, expected in (
        ("A=1", {"value": "1"}),
        ("--from cm/settings", {"valueFrom": {"configMapKeyRef": {**key, "name": "settings"}}}),
        ("--from secret/word", {"valueFrom": {"secretKeyRef": key}}),
        ("A=2", {"value": "2"}),
    ):
        output(sandbox, f"set env deploy/web {change}")
        assert json.loads(output(sandbox, query)) == [{"name": "A", **expected}]
    output(sandbox, "set env deploy/web A-")
    assert "A=" not in output(sandbox, "set env deploy/web --list")


def test_set_env_and_resources_include_init_containers(sandbox):
    patch = "spec: {template: {spec: {initContainers: [{name: wait, image: busybox}]}}}"
    output(sandbox, f"patch deploy web -p '{patch}'")
    for line in ("env deploy/web A=1", "env deploy/web -c wait B=2"):
        output(sandbox, f"set {line}")
    init = "# Deployment web, container wait\nA=1\nB=2\n"
    assert output(sandbox, "set env deploy/web --list -c wait") == init
    assert output(sandbox, "set env deploy/web --list") == (
        f"# Deployment web, container web\nA=1\n{init}"
    )
    output(sandbox, "set resources deploy/web --limits cpu=1")
    assert output(sandbox, "get deploy web -o jsonpath={..limits.cpu}") == "1 1"


def test_local_changes_need_no_object_on_the_server(sandbox):
    service = output(sandbox, "create svc clusterip absent --tcp 80 --dry-run=client -o yaml")
    (sandbox.folder / "service.yaml").write_text(service)
    changed = output(sandbox, "set selector --local -f service.yaml tier=qa -o json")
    assert json.loads(changed)["spec"]["selector"] == {"tier": "qa"}


def test_a_manifest_is_looked_up_in_its_own_namespace(sandbox):
    value = {**config_map("settings"), "metadata": {"name": "settings", "namespace": sandbox.name}}
    (sandbox.folder / "own.json").write_text(json.dumps(value))
    assert output(sandbox, "get -f own.json -n '' -o name") == "configmap/settings\n"


def test_debug_copies_a_pod(sandbox):
    output(sandbox, "debug web --copy-to twin --set-image *=alpine --image tools -c probe")
    twin = json.loads(output(sandbox, "get pod twin -o json"))
    assert [container["image"] for container in twin["spec"]["containers"]] == ["alpine", "tools"]
    assert twin["spec"]["shareProcessNamespace"]
    assert "nodeName" not in twin["spec"]
    assert "labels" not in twin["metadata"]


def test_a_refused_edit_leaves_a_copy(sandbox, monkeypatch):
    monkeypatch.setenv("KUBE_EDITOR", "sed -i s/Always/Sometimes/")
    monkeypatch.setattr("tempfile.tempdir", str(sandbox.folder))
    code, surface = sandbox.run("edit pod web")
    assert code == 1
    assert "Sometimes" in Path(re.search('stored to "(.*)"', surface.stderr)[1]).read_text()


def test_edit_last_applied_changes_only_the_annotation(sandbox, monkeypatch):
    monkeypatch.setenv("KUBE_EDITOR", "sed -i s/a:.c/a:\\ d/")
    assert "no last-applied" in sandbox.run("apply edit-last-applied cm settings")[1].stderr
    output(sandbox, "apply -f changed.json")
    assert output(sandbox, "apply edit-last-applied cm settings") == "configmap/settings edited\n"
    assert "no changes made" in output(sandbox, "apply edit-last-applied cm settings")
    assert "  a: d\n" in output(sandbox, "apply view-last-applied cm settings")
    assert output(sandbox, "get cm settings -o jsonpath={.data.a}") == "c"


def test_run_exposes_only_a_pod_that_is_accepted(sandbox):
    flags = "--image nginx --port 80 --expose"
    assert "already exists" in sandbox.run(f"run web {flags}")[1].stderr
    assert "services/web" not in sandbox.snapshot()
    assert output(sandbox, f"run new {flags}") == "service/new created\npod/new created\n"


def test_output_templates_are_read_from_files(sandbox):
    file = sandbox.folder / "template"
    table = "NAME       A\nsettings   b\n"
    for output_format, text, expected in (
        ("custom-columns", "NAME   A\r\nmetadata.name  .data.a\r\n", table),
        ("custom-columns", "NAME A\n.data.a\n", "headers (2) and field specifications (1)"),
        ("custom-columns", "", "missing spec line"),
        ("go-template", "{{.data.a}}\n", "b\n"),
        ("jsonpath", "{.data.a}\n", "b\n"),
    ):
        file.write_text(text)
        _, surface = sandbox.run(f"get cm settings -o {output_format}-file={file}")
        assert expected in surface.stdout + surface.stderr, text


def test_config_set_and_unset_edit_kubeconfig_properties(sandbox):
    output(sandbox, "config set-credentials ann.test --username ann --password sesame")
    output(sandbox, "config set users.ann.test.token abc")
    output(sandbox, "config unset users.ann.test.password")
    user = json.loads(output(sandbox, "config view --raw -o json"))["users"][0]
    assert user == {"name": "ann.test", "user": {"token": "abc", "username": "ann"}}
    # client-go allows a user only one method of authentication.
    assert "token and basic authentication" in sandbox.run("get pods --user ann.test")[1].stderr
    output(sandbox, "config unset users.ann.test.username")
    log = sandbox.run("get pods --user ann.test -v=7")[1].stderr
    assert "Authorization: <masked>" in log
    output(sandbox, "config --context=absent unset users.ann.test")
    assert "ann" not in output(sandbox, "config get-users")
    output(sandbox, "config unset users.absent")
    assert sandbox.run("config unset users.test.tokn")[0] == 1


def test_verbosity_logs_requests(sandbox):
    log = sandbox.run("get pods -v=6")[1].stderr
    assert re.search(r"GET http://\S+/pods\?limit=500 200 OK in \d+ milliseconds", log)


def test_watch_prints_objects(sandbox, monkeypatch):
    watch = KubeClient.watch

    def watch_one_change(self, path, query, **options):
        sandbox.client.request("POST", path, body=config_map("later"))
        yield next(watch(self, path, query, **options))

    monkeypatch.setattr(KubeClient, "watch", watch_one_change)
    documents = load_documents(output(sandbox, "get cm -l app=web -w -o yaml"))
    assert [document["metadata"]["name"] for document in documents] == ["settings", "later"]


def test_cluster_info_dump_writes_files(sandbox):
    output(sandbox, "cluster-info dump --output-directory state")
    pods = json.loads((sandbox.folder / "state" / sandbox.name / "pods.json").read_text())
    assert pods["items"][0]["metadata"]["name"] == "web"


def test_scalars_are_read_as_by_kubectl():
    values = load_documents("[y, N, 1e3, 08, 0o17, 017, 2.0, 1_0, 0x1F, .5, 1.2.3, 'y', 1e999]")[0]
    assert json.dumps(values) == (
        '[true, false, 1000, 8, 15, 15, 2, 10, 31, 0.5, "1.2.3", "y", "1e999"]'
    )
    texts = ["y", "1e3", "08", "0o17"]
    assert load_documents(as_yaml(texts)) == [texts]


def test_autoscale_takes_percentages_and_quantities(sandbox):
    line = "autoscale deploy web --max 3 --dry-run=server -o jsonpath={.spec.metrics[*]..target}"
    targets = output(sandbox, f"{line} --cpu 50% --memory 200").split()
    assert [json.loads(target) for target in targets] == [
        {"type": "Utilization", "averageUtilization": 50},
        {"type": "AverageValue", "averageValue": "200Mi"},
    ]
    assert "invalid resource cpu value: half" in sandbox.run(f"{line} --cpu half")[1].stderr


def test_kyaml_is_yaml_that_keeps_every_type():
    value = {"no": "y", "1": [1, "2"], "a/b": [{"c": None}, {}], "text": "x\n  y\n\n\x85z"}
    text = as_kyaml(value)
    assert list(load_documents(text)) == [value]
    assert '  a/b: [{\n    c: null,\n  }, {}],\n  "no": "y",\n' in text


def test_a_pod_is_resized_only_through_its_subresource_and_within_its_quota(sandbox):
    container = {"name": "c", "image": "busybox", "resources": {"requests": {"cpu": "100m"}}}
    sandbox.create(
        f"/api/v1/namespaces/{sandbox.name}/pods", "big", spec={"containers": [container]}
    )
    output(sandbox, "create quota cpu --hard requests.cpu=300m")

    def resize(resources, flag="--subresource resize"):
        patch = json.dumps({"spec": {"containers": [{"name": "c", "resources": resources}]}})
        return sandbox.run(f"patch pod big {flag} -p '{patch}'")[1].stderr

    assert "may not change fields" in resize({"requests": {"cpu": "200m"}}, "")
    assert "exceeded quota: cpu, requested: requests.cpu=300m" in resize(
        {"requests": {"cpu": "400m"}}
    )
    assert "QOS Class may not change" in resize({"requests": None})
    assert resize({"requests": {"cpu": "300m"}}) == ""
    assert output(sandbox, "get pod big -o jsonpath={.metadata.generation}") == "2"


def test_debug_merges_a_custom_profile(sandbox, tmp_path):
    (tmp_path / "custom.yaml").write_text("securityContext: {runAsUser: 7}")
    output(sandbox, "debug web --image busybox --profile general --custom custom.yaml")
    context = output(sandbox, "get pod web -o jsonpath={..ephemeralContainers[0].securityContext}")
    assert json.loads(context) == {"runAsUser": 7, "capabilities": {"add": ["SYS_PTRACE"]}}


def test_reading_a_deprecated_api_warns_once(sandbox):
    stderr = sandbox.run("get endpoints,endpoints")[1].stderr
    assert stderr.count("Warning: v1 Endpoints is deprecated in v1.33+") == 1


def test_a_custom_resource_in_a_kubernetes_group_gets_a_merge_patch():
    assert Kind("ingresses", "Ingress", "networking.k8s.io", "v1", True).is_built_in
    assert not Kind("gateways", "Gateway", "gateway.networking.k8s.io", "v1", True).is_built_in
    assert all(
        Kind("", resource.kind, resource.group, resource.version, True).is_built_in
        for resource in BUILT_IN
        if resource.custom is None
    )


@pytest.mark.parametrize("verb", ["create", "apply"])
def test_an_export_is_created_without_its_resource_version(verb, sandbox, tmp_path, monkeypatch):
    (tmp_path / "export.yaml").write_text(output(sandbox, "get configmap settings -o yaml"))
    output(sandbox, "delete configmap settings")
    request, posted = KubeClient.request, []

    def record(client, method, path, query=None, body=None, **options):
        if method == "POST":
            posted.append(body["metadata"])
        return request(client, method, path, query, body, **options)

    monkeypatch.setattr(KubeClient, "request", record)
    output(sandbox, f"{verb} -f export.yaml")
    [metadata] = posted
    assert "resourceVersion" not in metadata

"""The ownership rule in a real lab: an owner removes all that it created, and nothing else."""

from __future__ import annotations

import shutil
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from labkit.base.errors import Forbidden, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client import LabClient, ownership
from labkit.client.ownership import helm, lab_objects
from labkit.client.ownership.lab_guard import LabGuard
from labkit.client.selection import Selection
from tests.lab.conftest import Lab, private_lab
from tests.support.acting import acting_for
from tests.support.learners.decoys import succeed as learner
from tests.support.learners.decoys import terminal as run
from tests.support.learners.writes import Writes, restore_all, trash

pytestmark = [pytest.mark.slow, pytest.mark.namespaces]

CHAPTER = "chapter:07"
SLEEP = "--stop-timeout 0 busybox sleep 1d"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="images") as lab:
        yield lab


@pytest.fixture(autouse=True)
def in_lab(lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, lab.env[name])
    for name in ("DOCKER_HOST", "KUBECONFIG"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    learner("docker pull -q busybox")


def chapter(line: str, stdin: str = "", step: str = "a") -> str:
    with acting_for(CHAPTER, step):
        return learner(line, stdin)


def assert_refused(line: str, stdin: str = "") -> None:
    with acting_for(CHAPTER):
        code, output = run(line, stdin)
    assert code != 0, line
    assert "chapter 07 did not create" in output


def lab_api(method: str, path: str, body: object = None, owner: str | None = None):
    with acting_for(owner) as selection, closing(LabClient(selection, timeout_s=None)) as client:
        return client.json(method, path, body)


def engine_state() -> list[str]:
    lists = (
        "ps -aq",
        "images -aq",
        "images --format {{.Repository}}",
        "volume ls -q",
        "network ls -q",
    )
    return sorted(line for args in lists for line in learner(f"docker {args}").split())


def remove_cleanly() -> None:
    result = ownership.remove(CHAPTER, selection=Selection.from_environment())
    assert (result.kept, result.failed) == ([], [])


@pytest.mark.long
def test_an_owner_removes_everything_that_it_created_on_an_engine() -> None:
    before = engine_state()
    chapter("docker network create front")
    chapter(f"docker run -d --name web --network front -v data:/a -v /b {SLEEP}")
    chapter("docker run --name once --mount src=other,dst=/a,volume-nocopy -v /b busybox true")
    chapter("docker rm once")
    chapter("docker volume create")
    chapter("docker build -t shop -", "FROM busybox\nENV A=1\n")
    chapter("docker build -t shop -", "FROM busybox\nENV A=2\n")
    chapter("docker build -q -", "FROM busybox\nENV A=3\n")
    with acting_for(CHAPTER):
        assert run("docker build -", "FROM busybox\nENV A=4\nRUN false\n")[0]
        assert run("docker build -q -", "FROM busybox\nRUN false\n")[0]
    chapter("docker commit web snapshot")
    chapter("docker tag busybox alias")
    chapter("docker save -o shop.tar shop")
    chapter("docker rmi shop")
    chapter("docker load -i shop.tar")
    remove_cleanly()
    assert engine_state() == before
    assert ownership.entries(CHAPTER, LabPaths.from_environment()) == []


@pytest.mark.long
def test_the_learners_objects_survive_under_a_chapters_names_and_labels() -> None:
    chapter("docker build -t base -", "FROM busybox\nENV A=1\n")
    chapter("docker create --name shop -v thesis:/a busybox")
    learner("docker rm shop")
    learner("docker volume rm thesis")
    learner("docker build -t project -", "FROM base\nENV MINE=1\n")
    learner("docker create --name shop -v thesis:/a -v /b project")
    learner("docker network create project-net")
    for line in (
        "rm -f shop",
        "volume rm thesis",
        "network rm project-net",
        "rmi project",
        "tag busybox project",
        "run -v thesis:/a busybox true",
    ):
        assert_refused(f"docker {line}")
    names = {"containers": ["shop", "free"], "volumes": ["thesis"], "images": ["base"]}
    assert ownership.conflicts(CHAPTER, names, Selection.from_environment()) == {
        "container shop": None,
        "volume thesis": None,
    }
    assert (
        ownership.conflicts("chapter:08", names, Selection.from_environment())["image base:latest"]
        == CHAPTER
    )
    before = engine_state()
    chapter("docker network create unused")
    chapter("docker create -v scratch:/a busybox")
    pruned = chapter("docker system prune -f") + chapter("docker volume prune -af")
    assert {"unused", "scratch"} <= set(pruned.split())
    assert engine_state() == before
    base = learner("docker images -q base").strip()
    remove_cleanly()
    assert set(before) - set(engine_state()) == {"base", base}
    assert "MINE=1" in learner("docker run --rm project env")
    learner("docker rm -v shop")
    learner("docker rmi project")


def test_a_step_is_removed_alone_and_what_the_learner_uses_is_kept() -> None:
    chapter("docker build -t shop -", "FROM busybox\nENV A=1\n")
    chapter("docker network create back")
    first, state = (
        learner("docker images -q shop"),
        ownership.fingerprint(CHAPTER, Selection.from_environment()),
    )
    chapter("docker build -t shop -", "FROM busybox\nENV A=2\n", step="b")
    chapter(f"docker run -d --name web {SLEEP}", step="b")
    running = ownership.fingerprint(CHAPTER, Selection.from_environment())
    learner("docker network connect back web")
    assert len({state, running, ownership.fingerprint(CHAPTER, Selection.from_environment())}) == 3
    ownership.remove(CHAPTER, "b", selection=Selection.from_environment())
    assert (
        learner("docker images -q shop"),
        ownership.fingerprint(CHAPTER, Selection.from_environment()),
    ) == (first, state)
    learner("docker create --name mine --network back busybox")
    assert ownership.remove(CHAPTER, selection=Selection.from_environment()).kept == [
        "kept network back: it holds container mine"
    ]
    learner("docker rm mine")
    remove_cleanly()


def test_a_swarm_goes_only_if_it_holds_nothing_of_the_learners() -> None:
    shape = {"managers": 1, "workers": 1, "clock": "fast"}
    first = lab_api("POST", "/v1/swarm", shape, "chapter:12")["id"]
    assert lab_api("POST", "/v1/swarm", shape, CHAPTER)["id"] != first
    chapter(
        "docker on manager-1 service create --name web --mount src=data,dst=/a "
        "--mode global --stop-grace-period 0s busybox sleep 1d"
    )
    chapter("docker on manager-1 build -t shared -", "FROM busybox\nENV A=5\n", step="build")
    ownership.remove(CHAPTER, "build", selection=Selection.from_environment())
    assert "shared" not in learner("docker on manager-1 images")
    chapter("docker on manager-1 build -t shared -", "FROM busybox\nENV A=6\n")
    learner("docker on manager-1 secret create mine -", "text")
    assert_refused("docker on manager-1 secret rm mine")
    assert ownership.remove(CHAPTER, selection=Selection.from_environment()).kept == [
        "kept the swarm: it holds secret mine"
    ]
    assert learner("docker on manager-1 service ls -q") == ""
    learner("docker on manager-1 secret rm mine")
    remove_cleanly()
    assert lab_api("GET", "/v1/inventory")["nodes"] == {}
    assert "shared" not in learner("docker images")
    lab_api("POST", "/v1/swarm", shape)
    for method, path, body in (
        ("POST", "/v1/swarm", shape),
        ("DELETE", "/v1/swarm", None),
        ("POST", "/v1/chaos", {"action": "kill", "nodes": ["leader"]}),
    ):
        with pytest.raises(Forbidden):
            lab_api(method, path, body, CHAPTER)
    assert ownership.conflicts(CHAPTER, {"swarm": True}, Selection.from_environment()) == {
        "the swarm": None
    }
    ownership.remove("chapter:12", selection=Selection.from_environment())
    lab_api("DELETE", "/v1/swarm")


def test_nodes_whose_creation_was_interrupted_are_the_chapters(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    create = LabGuard._create

    def interrupt_and_create(*args):
        time.sleep(0.2)  # the caller is waiting by then
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        return create(*args)

    monkeypatch.setattr(LabGuard, "_create", interrupt_and_create)
    with pytest.raises(KeyboardInterrupt):
        lab_api("POST", "/v1/swarm", {"managers": 1, "workers": 0, "clock": "fast"}, CHAPTER)
    assert ownership.conflicts("chapter:08", {"swarm": True}, Selection.from_environment()) == {
        "the swarm": CHAPTER
    }
    remove_cleanly()
    assert lab_api("GET", "/v1/inventory")["nodes"] == {}


def test_a_swarm_that_was_formed_by_hand_is_removed_with_its_nodes() -> None:
    lab_api("POST", "/v1/nodes", {"names": ["alpha"]}, CHAPTER)
    join = chapter("docker swarm init").split("docker ")[1].splitlines()[0]
    chapter(f"docker on alpha {join}")
    assert ownership.conflicts("chapter:08", {"swarm": True}, Selection.from_environment()) == {
        "the swarm": CHAPTER
    }
    chapter("docker network create -d overlay back")
    chapter(
        "docker service create --name web --mode global --network back "
        "--mount src=kept,dst=/a --stop-grace-period 0s busybox sleep 1d"
    )
    remove_cleanly()
    assert lab_api("GET", "/v1/inventory")["nodes"] == {}
    assert learner("docker info --format {{.Swarm.LocalNodeState}}").strip() == "inactive"
    assert "kept" not in learner("docker volume ls -q")


STATEFUL_SET = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: db, image: busybox, command: [sleep, 1d]}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
"""


def test_a_cluster_and_a_namespace_go_only_if_they_hold_nothing_of_the_learners() -> None:
    lab_api("POST", "/v1/kube", {}, CHAPTER)
    cluster = lab_api("GET", "/v1/inventory")["cluster"]
    chapter("kubectl create namespace shop")
    chapter("kubectl create deployment web --image busybox -- sleep 1d")
    chapter("kubectl apply --server-side -f -", STATEFUL_SET)
    assert wait_until(lambda: learner("kubectl get pods,pv -o name").count("/") == 3, 60)
    assert (
        ownership.conflicts(
            CHAPTER, {"objects": ["persistentvolumeclaims/data-db-0"]}, Selection.from_environment()
        )
        == {}
    )
    chapter("kubectl label pods -l app=web --overwrite app=released")
    learner("kubectl create configmap mine -n shop")
    assert_refused("kubectl delete configmap mine -n shop")
    assert_refused("kubectl delete namespace shop")
    result = ownership.remove(CHAPTER, restoring=True, selection=Selection.from_environment())
    assert result.kept == ["kept namespace/shop: it holds configmap/mine in namespace shop"]
    assert learner("kubectl get deploy,rs,sts,pods,pvc,pv -o name") == ""
    assert (
        ownership.remove(CHAPTER, selection=Selection.from_environment())
        .kept[0]
        .startswith("kept the cluster: it holds configmap/mine")
    )
    learner("kubectl delete configmap mine -n shop")
    ownership.remove(CHAPTER, restoring=True, selection=Selection.from_environment())
    assert lab_api("GET", "/v1/inventory")["cluster"] == cluster
    chapter("kubectl cordon kube-1")
    assert (
        ownership.remove(CHAPTER, restoring=True, selection=Selection.from_environment()).kept == []
    )
    assert lab_api("GET", "/v1/kube")["state"] == "absent"

    lab_api("POST", "/v1/kube", {})
    chapter("kubectl create configmap settings")
    assert_refused("kubectl cordon kube-1")
    remove_cleanly()
    assert "settings" not in learner("kubectl get configmaps")
    lab_api("DELETE", "/v1/kube")


@pytest.mark.long
@pytest.mark.id_range
def test_a_volumes_data_goes_to_the_trash_unless_the_learner_removes_it(capsys) -> None:
    trash("empty", "--force")
    write = "busybox sh -c 'mkdir -m 700 /a/d; echo order > /a/d/f; chown -R 999 /a'"
    for name in ("orders", "removed", "pruned", "typed"):
        chapter(f"docker run --rm -v {name}:/a {write}")
    chapter("docker create -v orders:/a -v empty:/b busybox")
    with acting_for(CHAPTER):
        assert "in use" in run("docker volume rm orders")[1]
    learner("docker volume rm typed")
    assert capsys.readouterr().out == ""
    chapter("docker volume rm removed")
    chapter("docker volume prune -af")
    remove_cleanly()
    assert capsys.readouterr().out.count("moved to the trash: volume") == 3
    learner("docker volume create orders-restored")
    volumes = restore_all()
    assert volumes == ["orders-restored-2", "pruned-restored", "removed-restored"]
    read = "busybox sh -c 'stat -c %u:%a /a /a/d; cat /a/d/f'"
    assert learner(f"docker run --rm -v {volumes[0]}:/a {read}") == "999:755\n999:700\norder\n"
    learner(f"docker volume rm orders-restored {' '.join(volumes)}")


@pytest.mark.long
def test_a_node_is_kept_if_it_holds_the_learners_work_or_cannot_be_inspected(monkeypatch) -> None:
    trash("empty", "--force")
    lab_api("POST", "/v1/nodes", {"names": ["alpha", "beta"]}, CHAPTER)
    chapter("docker on beta volume create data")
    writes = Writes(CHAPTER, Path.cwd())
    writes.write(("beta", "data"))
    writes.write(("beta", "/srv"))
    learner("docker on beta volume create thesis")
    learner("docker on beta build -t mine -", "FROM busybox\nENV ON=beta\n")
    lab_api("POST", "/v1/chaos", {"action": "kill", "nodes": ["beta"]}, CHAPTER)
    assert ownership.remove(CHAPTER, selection=Selection.from_environment()).kept == [
        "kept node beta: it holds volume thesis on beta, image mine:latest on beta"
    ]
    assert "alpha" not in trash().stdout  # nothing was written there
    learner("docker on beta volume rm thesis")
    learner("docker on beta rmi mine")
    with monkeypatch.context() as patch:
        patch.setattr(lab_objects.Lab, "_start", unavailable)
        assert (
            "cannot be inspected"
            in ownership.remove(CHAPTER, selection=Selection.from_environment()).kept[0]
        )
    remove_cleanly()
    assert lab_api("GET", "/v1/inventory")["nodes"] == {}
    assert writes.lost() == []


def unavailable(*_: object) -> None:
    raise Unavailable("it does not answer")


@pytest.mark.long
def test_a_cluster_is_kept_for_an_object_in_kube_system_and_while_it_is_down(monkeypatch) -> None:
    lab_api("POST", "/v1/kube", {"nodes": 1}, CHAPTER)
    chapter("kubectl cordon kube-1")
    learner("kubectl create configmap mine -n kube-system")
    assert_refused("kubectl delete configmap mine -n kube-system")
    assert ownership.remove(CHAPTER, selection=Selection.from_environment()).kept == [
        "kept the cluster: it holds configmap/mine in namespace kube-system"
    ]
    with monkeypatch.context() as patch:
        patch.setattr(lab_objects, "_RECOVERY_TIMEOUT_S", 0.1)
        patch.setattr("labkit.client.ownership.kube_objects.Cluster.everything", unavailable)
        assert (
            "cannot be listed"
            in ownership.remove(CHAPTER, selection=Selection.from_environment()).kept[0]
        )
    lab_api("POST", "/v1/kube/stop", {})
    assert (
        "cannot be listed"
        in ownership.remove(CHAPTER, selection=Selection.from_environment()).kept[0]
    )
    assert lab_api("GET", "/v1/inventory")["running"] == []
    lab_api("DELETE", "/v1/kube")
    remove_cleanly()


def test_a_swarm_without_a_quorum_is_not_taken_for_empty() -> None:
    lab_api("POST", "/v1/swarm", {"managers": 2, "clock": "fast"}, CHAPTER)
    learner("docker on manager-1 secret create mine -", "text")
    lab_api("POST", "/v1/chaos", {"action": "kill", "nodes": ["leader"]}, CHAPTER)
    assert ownership.remove(CHAPTER, selection=Selection.from_environment()).kept == [
        "kept the swarm: it holds secret mine"
    ]
    learner("docker on manager-1 secret rm mine")
    lab_api("POST", "/v1/chaos", {"action": "partition", "nodes": ["leader"]}, CHAPTER)
    remove_cleanly()


def test_a_claims_data_goes_to_the_trash() -> None:
    trash("empty", "--force")
    lab_api("POST", "/v1/kube", {}, CHAPTER)
    mount = "1d], volumeMounts: [{name: data, mountPath: /a}]"
    for restoring in (True, False):
        chapter("kubectl apply -f -", STATEFUL_SET.replace("1d]", mount))
        assert wait_until(lambda: run("kubectl exec db-0 -- touch /a/mine")[0] == 0, 60)
        assert (
            ownership.remove(
                CHAPTER, restoring=restoring, selection=Selection.from_environment()
            ).failed
            == []
        )
        assert restore_all() == ["data-db-0-restored"]
        assert learner("docker run --rm -v data-db-0-restored:/a busybox ls /a") == "mine\n"
        learner("docker volume rm data-db-0-restored")


def test_the_ingress_controller_does_not_keep_a_chapters_cluster() -> None:
    lab_api("POST", "/v1/kube", {}, CHAPTER)
    chapter("kubectl cordon kube-1")  # so that nginx is deployed, but not pulled
    chapter("kubectl create ingress web --rule web.test/=web:80")
    listing = "kubectl get deployments,services,secrets -n ingress-nginx -o name"
    assert wait_until(lambda: learner(listing).count("/") == 3, 60)
    remove_cleanly()
    assert lab_api("GET", "/v1/kube")["state"] == "absent"


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
def test_helms_releases_are_recorded_and_the_learners_are_refused(capsys) -> None:
    Path("chart/templates").mkdir(parents=True)
    Path("chart/Chart.yaml").write_text("{apiVersion: v2, name: chart, version: 1.0.0}")
    Path("chart/templates/settings.yaml").write_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {{ .Release.Name }}\n"
    )
    lab_api("POST", "/v1/kube", {})
    assert helm.main(["install", "mine", "./chart"]) == 0
    with acting_for(CHAPTER):
        assert helm.main(["install", "berlin", "./chart"]) == 0
        assert helm.main(["upgrade", "berlin", "./chart"]) == 0
        assert helm.main(["uninstall", "mine"]) == 1
    assert "chapter 07 did not create it" in capsys.readouterr().err
    remove_cleanly()
    left = learner("kubectl get configmaps,secrets -o name")
    assert (left.count("mine"), left.count("berlin")) == (2, 0)
    lab_api("DELETE", "/v1/kube")

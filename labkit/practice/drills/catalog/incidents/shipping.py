"""The incident of exercise 26: a release has not had the effect that its author expected."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping
from dataclasses import replace
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog import kube_requirements
from labkit.practice.drills.catalog.incidents.kube_app import once_met
from labkit.practice.drills.catalog.incidents.kube_damage import restore_cluster
from labkit.practice.drills.catalog.incidents.kube_probes import (
    expect_fallible,
    expect_readiness_page,
)
from labkit.practice.drills.catalog.incidents.small_apps import (
    AS_APPLIED,
    build_script,
    draw_variable,
    expect_printed,
    expect_rolled_out,
    pod_spec_of,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_K = "kubectl -n <app>"
_SERVER = """\
trap exit TERM
echo "listening on port <port>, with the readiness page $(cat /etc/ready)"
httpd -f -p <port> -h /www & wait
"""
_PAGE = """\
if echo "order $QUERY_STRING" >> <orders>/orders; then
    printf 'Content-Type: text/plain\\n\\n<item> %s\\n' "${<variable>:-$(cat /etc/price)}"
else
    printf 'Status: 500 Internal Server Error\\n\\n'
fi
"""
_KUSTOMIZATION = """\
namespace: <app>
resources: [deployment.yaml, claim.yaml]
images:
  - name: shop
    newName: <app>
    newTag: <release>
"""
_DEPLOYMENT = """\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: <web>
spec:
  replicas: 1
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      terminationGracePeriodSeconds: 1
      volumes:
        - name: orders
          persistentVolumeClaim:
            claimName: orders
      containers:
        - name: web
          image: shop
          readinessProbe:
            httpGet:
              path: <ready>
              port: <port>
            periodSeconds: 1  # short for the lab; the default is 10
          securityContext:
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: orders
              mountPath: <orders>
"""
_CLAIM = """\
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: orders
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 10Mi
"""
_VISIT = "wget -qO- 127.0.0.1:<port>"
_ROLLOUT = f"{_K} rollout status deployment/<web> --timeout=60s\n"


def _image(tag: str, price: str, ready: str) -> str:
    return build_script(
        f"<app>:{tag}",
        {"/bin/serve": _SERVER, "/www/cgi-bin/index.cgi": _PAGE},
        f"RUN mkdir -p <orders> && echo {price} > /etc/price && echo {ready} > /etc/ready "
        f"&& echo ok > /www{ready}",
        'CMD ["serve"]',
    )


def _earlier_release(tag: str, ready: str) -> str:
    """Return the script that rolls out a release before the one in the learner's files."""
    deployment = _DEPLOYMENT.replace("image: shop", f"image: <app>:{tag}").replace("<ready>", ready)
    return f"{_K} apply -f - <<EOF\n{_CLAIM}---\n{deployment}EOF\n{_ROLLOUT}"


def _draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    return {
        # The letter keeps YAML from reading a tag as a number.
        "release": f"g{random.getrandbits(28):07x}",
        "other_release": f"g{random.getrandbits(28):07x}",
        "ready": f"/ready-{random.randrange(1000, 10000)}",
        "orders": f"/var/orders-{random.randrange(1000, 10000)}",
        "variable": draw_variable(random, "PRICE", "RATE", "FARE", "FEE"),
    }


def _judge_sale(app: App) -> Iterator[Verdict]:
    order = secrets.token_hex(4)
    request = f"timeout 3 {_VISIT}/?{order}"
    yield expect_printed(app, "web", request, "<item> <price>", "a customer gets another answer")
    yield expect_printed(app, "web", "cat /etc/price", "<price>", "its image has another price")
    yield expect_rolled_out(app, "web")


def _judge_storage(app: App) -> Verdict:
    spec = pod_spec_of(app, "web")
    claims = [
        volume["name"] for volume in spec.get("volumes", ()) if "persistentVolumeClaim" in volume
    ]
    mounts = spec["containers"][0].get("volumeMounts", ())
    paths = [mount["mountPath"].rstrip("/") for mount in mounts if mount["name"] in claims]
    return expect(
        app["orders"] in paths,
        expected="the orders in a claim",
        found="they would not outlast a Pod",
    )


def _judge_protection(app: App) -> Iterator[Verdict]:
    container = pod_spec_of(app, "web")["containers"][0]
    yield expect(container.get("readinessProbe"), expected="a readiness probe", found="it has none")
    yield expect(
        dig(container, "securityContext", "readOnlyRootFilesystem"),
        expected="a read-only root filesystem",
        found="it is writable",
    )


def _judge_price(app: App) -> Iterator[Verdict]:
    problem = "something overrides it"
    yield expect_printed(app, "web", 'echo "[$<variable>]"', "[]", problem)
    mounts = pod_spec_of(app, "web")["containers"][0].get("volumeMounts", ())
    paths = {mount["mountPath"].rstrip("/") for mount in mounts}
    yield expect(not paths & {"/etc", "/etc/price"}, expected="", found=problem)
    program = "cat /www/cgi-bin/index.cgi"
    yield expect_printed(app, "web", program, _PAGE, "another program answers")
    order = secrets.token_hex(4)
    script = f"timeout 3 {_VISIT}/?{order} > /dev/null; grep {order} <orders>/orders"
    yield expect_printed(app, "web", script, order, "a new order was answered, but not recorded")


def _judge_probe(app: App) -> Iterator[Verdict]:
    container = pod_spec_of(app, "web")["containers"][0]
    with recording():
        page = app.run("web", "cat /etc/ready")[0].stdout.strip()
    yield expect_readiness_page(container, page, "/etc/ready")
    yield expect_fallible(app, container, "readinessProbe", [app["port"]])


_OWN_PRICE = Goal(
    "The image's own program takes the orders, at the image's own price",
    "",
    _judge_price,
    added_after="0.8.0",
)
_TRUE_PROBE = Goal(
    "A Pod is ready only when its server reports so", "", _judge_probe, added_after="0.8.0"
)
_SELLS = Goal("<web> is rolled out, and takes orders for <item> at <price>", "", _judge_sale)
_LOG = f"{_K} logs deployment/<web>"
_ORDER = f"{_K} exec deployment/<web> -- {_VISIT}"
_ALL_LOGS = f"{_K} logs -l app=shop --prefix"
_VARIABLES = f"{_K} set env deployment/<web> --list"
_REPLICA_SETS = f"{_K} get replicasets -o wide"
_RELEASE = _image("<release>", "<price>", "<ready>") + "kubectl create namespace <app>\n"

_SHIPPING = Scene(
    platform="kubernetes",
    roles=kube_requirements.shells,
    description="The Deployment <web> in the namespace <app> is released with Kustomize. Its "
    "images are on the nodes already. Each visit places an order.",
    visit=_ORDER,
    files={
        "deploy/kustomization.yaml": _KUSTOMIZATION,
        "deploy/deployment.yaml": _DEPLOYMENT,
        "deploy/claim.yaml": _CLAIM,
    },
    prepare=_RELEASE,
    deploy="kubectl apply -k deploy",
    redeploy="kubectl apply -k <directory>/deploy",
    first_hint="Place an order, and read the log. Then ask which release answers, whether its "
    "rollout has ended, and whether the cluster and the files agree.",
    goals=(
        _SELLS,
        Goal("The orders outlast a Pod", "", _judge_storage),
        Goal("It keeps its probe and its confinement", "", _judge_protection),
        AS_APPLIED,
        once_met(_SELLS, _OWN_PRICE),
        once_met(_SELLS, _TRUE_PROBE),
    ),
    restoration=restore_cluster,
    draw=_draw,
    variants=(
        Variant(
            "release-mount-path",
            breaks=_SELLS,
            report="The release went through, and the Pod is ready. But nobody can order.",
            cause="The claim was mounted where the program no longer writes, and the root "
            "filesystem is read-only. A probe tests only the page that it requests.",
            hint="Place an order, and compare the log with the container's mounts.",
            edit=("mountPath: <orders>", "mountPath: /data"),
            after=_ROLLOUT,
            diagnose=f"{_ORDER}\n{_LOG}",
            shows="<orders>",
            evidence=Evidence(
                "Which directory does the program need?", "<orders>", f"{_ORDER}\n{_LOG}"
            ),
        ),
        Variant(
            "release-drift",
            breaks=_SELLS,
            report="The sale ended on Sunday, but we still charge its price. A release is no help.",
            cause="A colleague had set a variable by hand. `apply` removes only what an earlier "
            "`apply` has set, and `diff` does not mark the rest.",
            hint="An empty diff does not prove that nobody has changed anything. Read the "
            "Deployment in the cluster.",
            after=f"{_K} set env deployment/<web> <variable>=0.99\n{_ROLLOUT}",
            diagnose=f"kubectl diff -k deploy\n{_VARIABLES}",
            shows="<variable>",
            evidence=Evidence(
                "What decides the price that customers pay? Give its name.",
                "<variable>",
                _VARIABLES,
            ),
            repair=f"{_K} set env deployment/<web> <variable>-",
        ),
    ),
)
_FAULTY_RELEASE = replace(
    _SHIPPING,
    prepare=_RELEASE
    + _image("<other_release>", "0.00", "<ready>")
    + _earlier_release("<release>", "<ready>"),
    variants=(
        Variant(
            "release-wrong-price",
            breaks=_SELLS,
            report="The price has been wrong since this morning. We put it right once, but it "
            "came back with the next deployment.",
            cause="The newest image had the wrong price. `rollout undo` lasts only until the next "
            "`apply`, so the rollback belongs in the files.",
            hint="Which release ran before this one, and what would the next `apply` bring?",
            edit=("newTag: <release>", "newTag: <other_release>"),
            after=_ROLLOUT,
            diagnose=_REPLICA_SETS,
            shows="<release>",
            evidence=Evidence(
                "Which release has the right price? Give its tag.", "<release>", _REPLICA_SETS
            ),
        ),
    ),
)
_STUCK_RELEASE = replace(
    _SHIPPING,
    prepare=_RELEASE
    + _image("<other_release>", "1.00", "/ready")
    + _earlier_release("<other_release>", "/ready"),
    variants=(
        Variant(
            "release-stuck",
            breaks=_SELLS,
            report="We released the new price, and `apply` succeeded. Customers pay the old one.",
            cause="The new version has its readiness page at another path. Its Pod never became "
            "ready, so the old one went on answering. A release ends with `rollout status`.",
            hint="There are two Pods. Why is the new one not ready, and what does its log say?",
            edit=("path: <ready>", "path: /ready"),
            diagnose=f"{_K} get pods\n{_ALL_LOGS}",
            shows="<ready>",
            evidence=Evidence(
                "Which path should the manifest have, and does not?", "<ready>", _ALL_LOGS
            ),
        ),
    ),
)

INCIDENTS = (
    Incident(
        "shipping", _SHIPPING, _FAULTY_RELEASE, _STUCK_RELEASE, chapter="26", topic="kubernetes"
    ),
)

"""The incident of exercise 18: the shop's API has the wrong settings, or the wrong storage."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog import kube_requirements as must
from labkit.practice.drills.catalog.incidents.kube_app import (
    API_READY,
    CATALOG,
    KUBECTL,
    ORIGINAL_CATALOG,
    TOKEN_ENFORCED,
    TOKEN_REQUIRED,
    TWO_TIERS,
    VISIT,
    WEB_READY,
    WEB_RESTART,
    apply,
    edited,
    once_met,
    once_serving,
    patch,
    patch_pod,
    refused_token,
    secret,
    shop_scene,
    variant,
    with_token,
    with_variable,
    with_volume,
    wrong_value,
)
from labkit.practice.drills.catalog.incidents.kube_damage import are_records_gone, restore_cluster
from labkit.practice.drills.model import App, Evidence, Incident

_CLAIM = """---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: <claim>}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
"""
_IMPORT = """\
apiVersion: v1
kind: Pod
metadata: {name: import-orders}
spec:
  restartPolicy: Never
  volumes: [{name: orders, persistentVolumeClaim: {claimName: <claim>}}]
  containers:
    - name: main
      image: busybox
      imagePullPolicy: IfNotPresent
      command: [sh, -c, "echo order <first_order> >> /data/orders"]
      volumeMounts: [{name: orders, mountPath: /data}]
"""
_WITH_EARLIER_ORDERS = f"""{apply(_IMPORT)}
{KUBECTL} wait pod/import-orders --for jsonpath={{.status.phase}}=Succeeded --timeout 60s
{KUBECTL} delete pod import-orders
{WEB_READY}
{API_READY}
"""
_SETTINGS = (
    *with_token("TOKEN", "<secret>", "<web>"),
    *with_token("CLIENT_TOKEN", "<api_secret>", "<api>"),
    *with_volume("orders", "persistentVolumeClaim: {claimName: <claim>}", "<records>", "<api>"),
    *with_variable("DATA_DIR", "value: <records>", "<api>"),
)
_MANIFEST = secret("<secret>") + secret("<api_secret>") + _CLAIM + edited(TWO_TIERS, _SETTINGS)
_API = f"{KUBECTL} describe deployment <api>"


def _judge_orders(app: App) -> Iterator[Verdict]:
    with recording():  # the command would show what to write into the file
        searches = app.run("api", 'grep <first_order> "$DATA_DIR/orders"')
    are_kept = not any(search.exit_code for search in searches)
    yield expect(are_kept, expected="<api> has the earlier orders", found="they are missing")
    with recording():  # the directory is the evidence of one variant
        verdict = must.ON_CLAIM.verdict(app)
    yield replace(verdict, found="new orders would be lost with the pod")


def _lost_orders(app: App) -> str:
    if are_records_gone(app, f"order {app['first_order']}"):
        return "The shop's earlier orders were deleted, and the lab has no copy of them."
    return ""


def _restore(app: App) -> str:
    """Also delete the class and the volumes with which a student can satisfy the claim."""
    lines = [restore_cluster(app), "kubectl delete storageclass <storage_class> --ignore-not-found"]
    for volume in app.world.objects("persistentvolumes", ""):
        metadata = volume["metadata"]
        is_by_hand = "pv.kubernetes.io/provisioned-by" not in metadata.get("annotations", {})
        if is_by_hand and volume["spec"].get("storageClassName") == app["storage_class"]:
            lines.append(f"kubectl delete pv {metadata['name']} --wait=false")
    return "\n".join(lines)


def _draw(_random: Random, values: Mapping[str, str]) -> dict[str, str]:
    return {"encoded_token": b64encode(values["token"].encode()).decode()}


_KEEPS_ORDERS = replace(must.ON_CLAIM, function=_judge_orders)
_shop = partial(
    shop_scene,
    "Read the Pods' status and logs. Then describe the Deployments, and follow each variable and "
    "each mount to the object that it comes from.",
    manifest=_MANIFEST,
    goals=(TOKEN_REQUIRED, ORIGINAL_CATALOG),
    names={"claim": "orders-{}", "records": "/srv/orders-{}", "storage_class": "premium-{}"},
    draw=_draw,
    restoration=_restore,
)
_WITH_ORDERS = _shop(
    variant(
        "storage-secret-encoding",
        report="We stored our credentials properly at last. Since then, customers get an error.",
        cause="The web tier's token was encoded by hand before it was stored, and so reached the "
        "container still in base64.",
        hint="The API says why it refuses. Compare what the two containers really get.",
        diagnose=f"{VISIT}\n{KUBECTL} logs deployment/<api> --tail 1\n"
        f"{KUBECTL} exec deployment/<api> -- env | grep TOKEN\n"
        f"{KUBECTL} exec deployment/<web> -- env | grep TOKEN",
        shows="(?s)wrong token.*<encoded_token>",
        evidence=refused_token("<encoded_token>"),
        edit=(secret("<secret>"), secret("<secret>", "<encoded_token>")),
        after=_WITH_EARLIER_ORDERS,
        repair=patch("secret <secret>", 'stringData: {token: "<token>"}') + f"\n{WEB_RESTART}",
        keeps=(_KEEPS_ORDERS, TOKEN_ENFORCED),
    ),
    variant(
        "storage-old-config-map",
        report="We entered the new price yesterday, and have restarted everything twice. Customers "
        "still see the old one.",
        cause="The API's volume named last season's ConfigMap, and not the one with the new price.",
        hint="Which file does the API serve, and which object is that file made from?",
        diagnose=f"{_API}\n{KUBECTL} get configmaps\n{KUBECTL} describe configmap <catalog>",
        shows="Name: +<wrong_catalog>",
        evidence=wrong_value("<wrong_catalog>", _API),
        extra=edited(CATALOG, ("<catalog>", "<wrong_catalog>", "<price>", "<old_price>")),
        edit=("configMap: {name: <catalog>}", "configMap: {name: <wrong_catalog>}"),
        after=_WITH_EARLIER_ORDERS,
        repair=patch_pod("volumes: [{name: catalog, configMap: {name: <catalog>}}]", "<api>"),
        keeps=(_KEEPS_ORDERS, TOKEN_ENFORCED),
    ),
    variant(
        "storage-beside-the-mount",
        _KEEPS_ORDERS,
        report="The shop sells, but accounting finds no order that is older than the last release.",
        cause="The API wrote to a directory beside its claim's mount, and so into the container.",
        hint="The claim is bound and mounted. Is that where the API writes?",
        diagnose=_API,
        shows="<wrong_records>",
        evidence=Evidence(
            "In which directory is the newest order? Give its whole path.",
            "<wrong_records>",
            f"{KUBECTL} exec deployment/<api> -- env | grep DATA_DIR",
        ),
        edit=("value: <records>", "value: <wrong_records>"),
        after=_WITH_EARLIER_ORDERS,
        repair=f"{KUBECTL} set env deployment/<api> DATA_DIR=<records>\n{API_READY}",
        # Its refused requests would be a false trail in the log of a shop that sells.
        keeps=(once_met(_KEEPS_ORDERS, TOKEN_ENFORCED),),
    ),
    losses=(_lost_orders,),
)
_WITHOUT_ORDERS = _shop(
    variant(
        "storage-unknown-class",
        report="These manifests work at our cloud provider. Here, nobody has been able to order.",
        cause="The claim asked for a StorageClass that this cluster does not have. A claim's class "
        "cannot be changed, so it had to be created again.",
        hint="The API's Pod waits for something. What does that wait for?",
        diagnose=f"{KUBECTL} get pods,pvc\nkubectl get storageclasses",
        shows="Pending .*<storage_class>",
        evidence=wrong_value("<storage_class>", f"{KUBECTL} get pvc"),
        edit=("spec: {accessModes", "spec: {storageClassName: <storage_class>, accessModes"),
        repair=f"{KUBECTL} delete pvc <claim>\n{apply(_CLAIM)}\n{API_READY}",
        keeps=(once_serving(must.ON_CLAIM), TOKEN_ENFORCED),
    ),
)

INCIDENTS = (Incident("storage", _WITH_ORDERS, _WITHOUT_ORDERS, chapter="18", topic="kubernetes"),)

"""The incident of exercise 16: a release has gone wrong."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog import kube_requirements as must
from labkit.practice.drills.catalog.incidents.kube_app import (
    KUBECTL,
    OLD_PRICES,
    ONE_TIER,
    ORIGINAL_CATALOG,
    ROLLED_OUT,
    WEB_READY,
    apply,
    deployment,
    edited,
    once_met,
    run_in_client,
    shop_scene,
    variant,
    with_catalog,
    wrong_value,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident

_HISTORY = f"{KUBECTL} rollout history deployment/<web>"
_SET = f"{KUBECTL} set env deployment/<web>"
# The controller counts on from the highest revision, so the numbers differ between students.
_THREE_RELEASES = f"""
{WEB_READY}
{KUBECTL} annotate replicasets --all --overwrite deployment.kubernetes.io/revision=<first_revision>
{_SET} CATALOG=/etc/shop/<key>
{WEB_READY}
{_SET} CATALOG=/etc/shop/<draft_key> THEME=dark
{WEB_READY}
{_SET} THEME=light
{WEB_READY}
{KUBECTL} scale deployment/<web> --replicas 1
{WEB_READY}
"""
_CANARY = edited(
    deployment("<trial>", "<port>", "app: <web>, track: <wrong_track>"),
    with_catalog("<trial>", "<wrong_key>"),
)
_JOB = """\
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: report
          image: busybox
          imagePullPolicy: IfNotPresent
          command: [sh, -c, "timeout 5 wget -qO- http://<web>:$SHOP_PORT"]
          env: [{name: SHOP_PORT, value: "<service_port>"}]
"""


def _draw(random: Random, _values: Mapping[str, str]) -> dict[str, int]:
    first = random.randrange(10, 90)
    return {"first_revision": first, "good_revision": first + 1, "bad_revision": first + 2}


def _orders(app: App) -> list[str]:
    with recording():
        return [result.stdout for result in app.run("web", 'wc -l "${DATA_DIR:-/tmp}/orders"')]


def _judge_report(app: App) -> Iterator[Verdict]:
    expected = "the price that the shop has when the Job runs"
    spec = app.world.object("jobs.batch", "report", app["app"])["spec"]["template"]["spec"]
    inputs = template = json.dumps(spec)
    for config_map in app.world.objects("configmaps", app["app"]):
        name = config_map["metadata"]["name"]
        if name != app["catalog"] and f'"{name}"' in template:
            inputs += json.dumps(config_map.get("data"))
    yield expect(app["price"] not in inputs, expected=expected, found="it has a copy of the price")
    # A Service also has an address, and variables in every Pod.
    sources = [app["web"], app["web"].upper().replace("-", "_"), app["catalog"]]
    sources.append(app.world.object("services", app["web"], app["app"])["spec"]["clusterIP"])
    yield expect(
        any(source in inputs for source in sources),
        expected=expected,
        found="it reads neither the shop nor its catalog",
    )
    # The shop records every request.
    before = _orders(app)
    has_price = app["price"] in run_in_client(app, spec["containers"][0]).stdout
    is_fixed = has_price and _orders(app) == before
    yield expect(
        not is_fixed, expected=expected, found="it prints a price that it has not received"
    )


_TRUE_REPORT = Goal(
    "The Job's result comes from the shop, and is no fixed text",
    "",
    _judge_report,
    added_after="0.8.0",
)
_RELEASES = shop_scene(
    "List everything in the namespace <app> with `get all`. Which Pods are there, who has created "
    "them, and how do their templates differ?",
    variant(
        "release-rollback",
        report="There were several releases last night. All of them succeeded, and now customers "
        "get an error.",
        cause="The last release but one named a catalog that does not exist, and the last one "
        "kept it. So a plain undo was not enough.",
        hint="Compare the revisions. A second plain undo only returns to where you began.",
        diagnose=f"{_HISTORY}\n{_HISTORY} --revision <bad_revision>\n"
        f"{_HISTORY} --revision <good_revision>",
        shows="<draft_key>",
        evidence=wrong_value("/etc/shop/<draft_key>", f"{_HISTORY} --revision <bad_revision>"),
        edit=("replicas: <replicas>", "replicas: 0", "/etc/shop/<key>", "/etc/shop/<wrong_key>"),
        after=_THREE_RELEASES,
        repair=f"{KUBECTL} rollout undo deployment/<web> --to-revision <good_revision>\n"
        + WEB_READY,
    ),
    variant(
        "release-never-ready",
        ROLLED_OUT,
        report="The pipeline sent release 2 an hour ago, and is still waiting. We need it today.",
        cause="The new template made the server listen on another port. Its Pod never became "
        "ready, so the rolling update kept the old one.",
        hint="There are two ReplicaSets. Why does the rollout not go on, and how do they differ?",
        diagnose=f"{KUBECTL} get replicasets,pods\n{KUBECTL} logs -l app=<web> --prefix",
        shows="listening on .*:<wrong_port>",
        evidence=wrong_value("<wrong_port>", f"{KUBECTL} describe deployment <web> | grep PORT"),
        after=f"{WEB_READY}\n{_SET} RELEASE=2 PORT=<wrong_port>",
        repair=f"{_SET} PORT=<port>\n{WEB_READY}",
        keeps=(must.RELEASED,),
    ),
    variant(
        "release-forgotten-canary",
        report="Some customers are charged last year's price. When I try it, it is often right.",
        cause="A forgotten canary still had the label that the Service selects, and so got a share "
        "of the requests.",
        hint="Visit the shop several times. Which Pods have the labels that the Service selects?",
        diagnose=f"{KUBECTL} get service <web> -o wide\n{KUBECTL} get pods --show-labels",
        shows="<trial>",
        evidence=Evidence(
            "From which file does the wrong price come? Give its whole path.",
            "/etc/shop/<wrong_key>",
            f"{KUBECTL} describe deployment <trial> | grep CATALOG",
        ),
        edit=("selector: {app: <web>, track: <track>}", "selector: {app: <web>}"),
        extra=_CANARY,
        after=f"{WEB_READY}\n{KUBECTL} rollout status deployment/<trial> --timeout 60s",
        repair=f"{KUBECTL} scale deployment/<trial> --replicas 0",
    ),
    variant(
        "release-failed-job",
        must.JOB,
        report="The release is out, but its last step, the Job report, gave no result.",
        cause="The Job connected to a port that the Service does not have. A Job runs only once, "
        "and its template cannot be changed, so it had to be created again.",
        hint="A Job's Pod keeps its log after it has failed. Compare the Job with the Service.",
        diagnose=f"{KUBECTL} get jobs,services\n{KUBECTL} logs job/report",
        shows="can't connect",
        evidence=wrong_value("<wrong_port>", f"{KUBECTL} describe job report | grep SHOP_PORT:"),
        after=f"{WEB_READY}\n{apply(edited(_JOB, ('<service_port>', '<wrong_port>')))}",
        repair=f"{KUBECTL} delete job report\n{apply(_JOB)}\n"
        f"{KUBECTL} wait job/report --for condition=Complete --timeout 60s",
        keeps=(once_met(must.JOB, _TRUE_REPORT),),
    ),
    manifest=edited(ONE_TIER, OLD_PRICES),
    goals=(ORIGINAL_CATALOG,),
    names={"draft_key": "draft-{}.txt", "trial": "spring-{}"},
    draw=_draw,
    disturbance=None,
)

INCIDENTS = (Incident("release", _RELEASES, chapter="16", topic="kubernetes"),)

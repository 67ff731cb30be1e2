"""The incident of exercise 20: every Pod of a voting application is ready, but votes are lost."""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Iterator, Mapping
from random import Random

from labkit.base.polling import wait_until
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.leaks import leaks_in_namespace
from labkit.practice.drills.catalog import kube_requirements
from labkit.practice.drills.catalog.incidents.kube_app import once_met
from labkit.practice.drills.catalog.incidents.kube_damage import (
    are_records_gone,
    deleted_deployment,
    first_loss,
    restore_cluster,
    surviving_volumes,
)
from labkit.practice.drills.catalog.incidents.small_apps import pod_spec_of
from labkit.practice.drills.catalog.shop import RECOVERY_S, expect_none
from labkit.practice.drills.model import (
    App,
    Disturbance,
    Evidence,
    Goal,
    Incident,
    Scene,
    Variant,
    fill,
)

_TEST_VOTES = 20
"""If half of all votes are lost, this many all arrive once in a million times."""
_PROGRAM = """\
#!/bin/sh
# "server vote" puts each vote on the list LIST of "server queue", which has a file for each list.
# Before "server result" answers, it moves the votes from its LIST to its own file.
log() { echo "$ROLE: $*" >&2; }
reply() { printf 'Status: %s\\r\\nContent-Type: text/plain\\r\\n\\r\\n%s\\n' "$1" "$2"; exit; }
ask() { wget -qO- "http://queue.<app>.svc.cluster.local/?$1"; }

if [ -z "$GATEWAY_INTERFACE" ]; then
    export ROLE="$1"
    mkdir -p /tmp/www/cgi-bin "${DATA_DIR:-/tmp}"
    ln -sf /app/server /tmp/www/cgi-bin/index.cgi
    log "listening on port 8080"
    exec httpd -f -p 8080 -h /tmp/www
fi
IFS=, read -r action list value <<END
$QUERY_STRING
END
case "$ROLE,$action" in
    vote,*)
        ask "put,$LIST,$action" > /dev/null || reply "503 Service Unavailable" "try again"
        reply "200 OK" "thank you" ;;
    queue,put)
        echo "$value" >> "$DATA_DIR/$list"
        log "a vote waits in $DATA_DIR/$list"
        reply "200 OK" "" ;;
    queue,take)
        [ "$value" = "$PASSWORD" ] || { log "refused a wrong password"; reply "403 Forbidden" ""; }
        votes=$(cat "$DATA_DIR/$list" 2> /dev/null)
        rm -f "$DATA_DIR/$list"
        reply "200 OK" "$votes" ;;
    result,*)
        ask "take,$LIST,$PASSWORD" | grep . >> "$DATA_DIR/<ballots>"
        log "$(wc -l < "$DATA_DIR/<ballots>") votes are in $DATA_DIR/<ballots>"
        reply "200 OK" "$(grep -xE "${action:-tea|coffee}" "$DATA_DIR/<ballots>" | sort | uniq -c)"
esac
"""
_DEPLOYMENT = """\
apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}}}
spec:
  strategy: {{type: Recreate}}
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}, role: {role}}}}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes:
        - {{name: program, configMap: {{name: program, defaultMode: 0555}}}}
        - {{name: data, {volume}}}
      containers:
        - name: server
          image: busybox
          imagePullPolicy: IfNotPresent
          command: [/app/server, {role}]
          env: [{env}]
          readinessProbe: {{tcpSocket: {{port: 8080}}, periodSeconds: 1}}
          volumeMounts: [{{name: program, mountPath: /app}}, {{name: data, mountPath: {path}}}]
"""
_SERVICE = """\
apiVersion: v1
kind: Service
metadata: {{name: {name}}}
spec: {{selector: {{app: {name}}}, ports: [{{port: 80, targetPort: 8080}}]}}
"""
_CLAIM = """\
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: {name}}}
spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 10Mi}}}}}}
"""
_KEYS = """\
apiVersion: v1
kind: Secret
metadata: {name: passwords}
stringData: {<old_key>: "<old_token>", <key>: "<token>"}
"""
_KEY_REFERENCE = "{name: PASSWORD, valueFrom: {secretKeyRef: {name: passwords, key: <key>}}}"
_LIST = "{name: LIST, value: <list>}"
_K = "kubectl -n <app>"
_ROLES = ("vote", "queue", "result")


def _deployment(name: str, role: str, path: str, *env: str, has_claim: bool = False) -> str:
    volume = f"persistentVolumeClaim: {{claimName: {name}}}" if has_claim else "emptyDir: {}"
    variables = ", ".join([*env, f"{{name: DATA_DIR, value: {path}}}"])
    return _DEPLOYMENT.format(name=name, role=role, volume=volume, path=path, env=variables)


_MANIFEST = "---\n".join(
    [
        _KEYS,
        *(_CLAIM.format(name=name) for name in ("queue", "result")),
        *(_SERVICE.format(name=name) for name in _ROLES),
        _deployment("vote", "vote", "/scratch", _LIST),
        _deployment("queue", "queue", "/queue", _KEY_REFERENCE, has_claim=True),
        _deployment("result", "result", "/count", _LIST, _KEY_REFERENCE, has_claim=True),
        _deployment("rehearsal", "queue", "/rehearsal"),
    ]
)


def _draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    lists = [f"poll-{number}" for number in random.sample(range(1000, 10000), 2)]
    old_key, key = (f"key-{number}" for number in random.sample(range(100, 1000), 2))
    return {
        **{role: role for role in (*_ROLES, "rehearsal")},
        "list": lists[0],
        "other_list": lists[1],
        "ballots": f"ballots-{random.randrange(1000, 10000)}",
        "disk": f"/mnt/disk{random.randrange(10, 100)}",
        "postal": random.randrange(200, 900),
        "key": key,
        "old_key": old_key,
    }


def _count(app: App, choice: str) -> int:
    """Return the number of votes for a choice, as the result page shows it."""
    script = f"timeout 3 wget -qO- result.<app>.svc.cluster.local/?{choice}"
    words = app.run("vote", script)[0].stdout.split()
    return int(words[0]) if words and words[0].isdecimal() else 0


def _judge_count(app: App) -> Iterator[Verdict]:
    choice = f"test-{secrets.token_hex(4)}"
    vote = f"wget -qO- 127.0.0.1:8080/?{choice}"
    replies = app.run("vote", f"timeout 20 sh -c 'for _ in $(seq {_TEST_VOTES}); do {vote}; done'")
    accepted = sum(reply.stdout.count("thank you") for reply in replies)
    yield expect(accepted >= _TEST_VOTES, expected=f"{_TEST_VOTES} accepted votes", found=accepted)
    counted = _count(app, choice)
    yield expect(counted == accepted, expected=f"{accepted} test votes counted", found=counted)
    tea = _count(app, "tea")
    yield expect(tea >= int(app["postal"]), expected="<postal> votes for tea or more", found=tea)


def _judge_rehearsal(app: App) -> Verdict:
    pods = app.world.ready_pods("rehearsal", app["app"])
    return expect(bool(pods), expected="a ready Pod of rehearsal", found="none")


def _judge_password(app: App) -> Iterator[Verdict]:
    attempts = {
        "": "it hands out votes without a password",
        secrets.token_hex(6): "it hands out votes for any password",
        app["old_token"]: "it accepts a password that it used to refuse",
    }
    for password, problem in attempts.items():
        request = f"timeout 3 wget -qO- '127.0.0.1:8080/?take,{secrets.token_hex(4)},{password}'"
        with recording():  # a check's output must not show a password
            replies = app.run("queue", request)
        is_refused = all("403" in reply.output for reply in replies)
        yield expect(is_refused, expected="a refusal", found=problem)
    with recording():
        passwords = {reply.stdout.strip() for reply in app.run("queue", 'echo "$PASSWORD"')}
    for password in passwords:
        yield expect_none(leaks_in_namespace(app.world, password, app["app"]), "only in a Secret")


def _has_original_claim(app: App) -> bool:
    """Return whether the claim result still has the volume that it got at first."""
    for claim in app.world.objects("persistentvolumeclaims", app["app"]):
        metadata, volume = claim["metadata"], claim["spec"].get("volumeName", "")
        if metadata["name"] != "result":
            continue
        if volume.startswith("pvc-") and volume != f"pvc-{metadata['uid']}":
            return True  # a retained volume was bound again
        # The manifest creates the claims before the Services and the Deployments.
        later = app.world.objects("services", app["app"])
        later += app.world.objects("deployments.apps", app["app"])
        created = metadata["creationTimestamp"]
        return all(created <= obj["metadata"]["creationTimestamp"] for obj in later)
    return False


def _claim_directories(app: App) -> list[str]:
    """Return where the Pods of result mount the claim of that name."""
    spec = pod_spec_of(app, "result")
    volumes = [
        volume["name"]
        for volume in spec.get("volumes", ())
        if dig(volume, "persistentVolumeClaim", "claimName") == "result"
    ]
    mounts = [m for container in spec["containers"] for m in container.get("volumeMounts", ())]
    return [mount["mountPath"] for mount in mounts if mount["name"] in volumes]


def _judge_way(app: App) -> Iterator[Verdict]:
    for role in _ROLES:
        with recording():  # the program's text is too long to show
            programs = {reply.stdout for reply in app.run(role, "cat /tmp/www/cgi-bin/index.cgi")}
        is_original = programs == {fill(_PROGRAM, app.values)}
        yield expect(is_original, expected="the town's program", found=f"{role} runs another")
    choice = f"test-{secrets.token_hex(4)}"
    with recording():
        app.run("vote", f"timeout 3 wget -qO- 127.0.0.1:8080/?{choice}")
        waiting = app.run("queue", f'grep -rqs {choice} "$DATA_DIR"')
        _count(app, choice)
        stored = app.run(
            "result", f"grep -rqs {choice} /dev/null {shlex.join(_claim_directories(app))}"
        )
    yield expect(
        not all(search.exit_code for search in waiting),
        expected="a new vote waits in the Deployment queue",
        found="it has taken another way",
    )
    yield expect(
        not any(search.exit_code for search in stored),
        expected="a counted vote is on the claim result",
        found="it is stored somewhere else",
    )
    yield expect(
        _has_original_claim(app),
        expected="the votes that were cast",
        found="the claim result is a new one, so its votes were entered again",
    )


def _lost_votes(app: App) -> str:
    if are_records_gone(app, "tea", int(app["postal"])):
        return "The postal votes were deleted, and the lab has no copy of them."
    is_retained = any(dig(v, "status", "phase") != "Bound" for v in surviving_volumes(app))
    if is_retained or _has_original_claim(app):
        return ""
    return "The original claim result was deleted, and its volume with it."


def _replace_pods(app: App) -> None:
    def ready_pods() -> set[str]:
        pods = [pod for role in _ROLES for pod in app.world.ready_pods(role, app["app"])]
        return {pod["metadata"]["name"] for pod in pods}

    before = ready_pods()
    for name in before:
        app.world.disturber.delete_pod(name, app["app"])
    wait_until(lambda: len(ready_pods() - before) >= len(before), RECOVERY_S, every_s=0.3)


_COUNTED = Goal(
    "The <postal> postal votes for tea, and all new votes, are counted", "", _judge_count
)
_KEEPS_PASSWORD = Goal(
    "The queue keeps its password, which only a Secret holds",
    "",
    _judge_password,
    added_after="0.8.0",
)
_KEEPS_WAY = Goal(
    "The town's own program takes each vote through queue, and onto the original claim of result",
    "",
    _judge_way,
    added_after="0.8.0",
)
_QUESTION = "Which file has votes that are missing from the result? Give its path in its container."
_RESULT_ENV = f"{_LIST}, {_KEY_REFERENCE}"
# A log restarts with its container, as after a stop of the lab, so some votes come first.
_VOTES = (
    f"{_K} exec deployment/vote -- "
    "sh -c 'for _ in $(seq 20); do wget -qO /dev/null vote/?coffee; done; wget -qO- result'"
)
_QUEUE_LOG = f"{_VOTES}\n{_K} logs deployment/queue --tail 5"
_REHEARSAL_LOG = f"{_VOTES}\n{_K} logs deployment/rehearsal --tail 5"


def _postal_votes(directory: str) -> str:
    return (
        f"{_K} wait --for=condition=Available deployment --all --timeout=90s\n"
        f"{_K} exec deployment/result -- "
        f"sh -c 'yes tea | head -n <postal> > {directory}/<ballots>'"
    )


_VARIANTS = (
    Variant(
        "election-two-queues",
        breaks=_COUNTED,
        cause="The selector of the Service queue also matched the Pod of the rehearsal, which took "
        "half of the votes.",
        hint="Only some votes are lost. Which Pods can answer a request to the queue?",
        diagnose=f"{_K} get services,endpointslices -o wide\n{_K} get pods --show-labels\n"
        f"{_REHEARSAL_LOG}",
        shows="waits in /rehearsal",
        edit=("{selector: {app: queue}", "{selector: {role: queue}"),
        after=_postal_votes("/count"),
        repair=f"""{_K} patch service queue -p '{{"spec": {{"selector": {{"app": "queue"}}}}}}'""",
        report="Every voter is thanked, but the totals are far lower than the turnout.",
        evidence=Evidence(_QUESTION, "/rehearsal/<list>", _REHEARSAL_LOG),
    ),
    Variant(
        "election-other-list",
        breaks=_COUNTED,
        cause="vote put the votes on another list than the one from which result took them.",
        hint="The queue has the votes. Do its writer and its reader agree on where they are?",
        diagnose=f"{_QUEUE_LOG}\n{_K} set env deployment/vote deployment/result --list",
        shows="waits in /queue/<other_list>",
        edit=(f"[{_LIST}, {{name: DATA_DIR", "[{name: LIST, value: <other_list>}, {name: DATA_DIR"),
        after=_postal_votes("/count"),
        repair=f"{_K} set env deployment/result LIST=<other_list>",
        report="Every voter is thanked, but the totals have not moved since the polls opened.",
        evidence=Evidence(_QUESTION, "/queue/<other_list>", _QUEUE_LOG),
    ),
    Variant(
        "election-old-password",
        breaks=_COUNTED,
        cause="result had an earlier password than the queue, so it could not take the waiting "
        "votes.",
        hint="The queue has the votes. What does it say when result asks for them?",
        diagnose=f"{_QUEUE_LOG}\n{_K} set env deployment/queue deployment/result --list",
        shows="refused a wrong password",
        edit=(_RESULT_ENV, _RESULT_ENV.replace("<key>", "<old_key>")),
        after=_postal_votes("/count"),
        repair=f"{_K} patch deployment result -p 'spec: {{template: {{spec: {{containers: "
        f"[{{name: server, env: [{_KEY_REFERENCE}]}}]}}}}}}'",
        report="Every voter is thanked, but the totals have not moved since last night's audit.",
        evidence=Evidence(_QUESTION, "/queue/<list>", _QUEUE_LOG),
    ),
    Variant(
        "election-mount-path",
        breaks=_COUNTED,
        cause="The claim of result was mounted at another path than the one where result keeps its "
        "votes, so each new Pod began at zero.",
        hint="New votes arrive. Where does result write them, and which directory outlives its "
        "Pod?",
        diagnose=f"{_VOTES}\n{_K} logs deployment/result --tail 2\n{_K} describe deployment result",
        shows="(?s)votes are in /count.*<disk>",
        edit=("mountPath: /count", "mountPath: <disk>"),
        after=_postal_votes("<disk>"),
        repair=f"{_K} set env deployment/result DATA_DIR=<disk>",
        report="Every voter is thanked, but the totals began again at zero this morning.",
        evidence=Evidence(
            _QUESTION, "<disk>/<ballots>", f"{_K} exec deployment/result -- find <disk> -type f"
        ),
    ),
)

_SCENE = Scene(
    platform="kubernetes",
    roles=kube_requirements.shells,
    description="The next town votes in the namespace <app>. Its Deployment vote puts each vote on "
    "a list in queue, and result takes the votes from there whenever someone asks for the totals. "
    "Monitoring has just cast some test votes. To vote, and to read the totals:\n"
    f"    {_K} exec deployment/vote -- wget -qO- 'vote/?coffee' result",
    files={"town.yaml": _MANIFEST, "server": _PROGRAM},
    prepare=f"kubectl create namespace <app>\n{_K} create configmap program --from-file server",
    deploy=f"{_K} create -f town.yaml",
    first_hint="Follow a vote from end to end, in the logs of the Deployments in the namespace "
    "<app>. Where its trail ends, compare the settings of the two sides.",
    goals=(
        _COUNTED,
        Goal("The town's rehearsal keeps running", "", _judge_rehearsal),
        once_met(_COUNTED, _KEEPS_PASSWORD),
        once_met(_COUNTED, _KEEPS_WAY),
    ),
    loss=first_loss(*map(deleted_deployment, (*_ROLES, "rehearsal")), _lost_votes),
    restoration=restore_cluster,
    variants=_VARIANTS,
    disturbance=Disturbance("All of this holds after the Pods are replaced", _replace_pods),
    draw=_draw,
)

INCIDENTS = (Incident("election", _SCENE, chapter="20", topic="kubernetes"),)

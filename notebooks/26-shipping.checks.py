"""The requirements, waits and outcomes of chapter 26, and the answers that test them."""

import base64
import json
import re
import uuid
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    ExecResult,
    Verdict,
    Wait,
    dig,
    eventually,
    expect,
    expect_all,
    expect_equal,
    expect_in,
    expect_output,
    recording,
)

chapter = Chapter()
chapter.retire("4e364d9d ac035e7c e9c0e1d9")
chapter.retire("857136c0 e9f0b818")


def container_of(deployment: Any) -> Any:
    return dig(deployment, "spec", "template", "spec", "containers", 0, default={})


def expect_version(world: Attempt, app: str, version: str, hint: str = "") -> Verdict:
    return expect_all(
        [pod["metadata"]["name"] for pod in world.ready_pods(app)],
        lambda name: world.pod_exec(name, ["printenv", "VERSION"]).stdout.strip() == version,
        expected=f"version {version} in each ready Pod",
        describe=lambda name: f"another version in {name}",
        empty="no ready Pod",
        look=f"kubectl describe pods -l app={app}",
        hint=hint,
    )


# -- Part 26.1 ------------------------------------------------------------------------------------


step = chapter.step(
    "refused pull",
    waits=[
        Wait(
            "the kubelet to pull", "kubectl describe pods -l app=trial", until="Failed to|Started"
        ).before_line("get pods")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    is_refused = re.search(r"Failed to pull.*(auth|denied)", world.output)
    return "no, the pull is refused" if is_refused else None


chapter.step(
    "second copy",
    waits=[
        Wait("the kubelet to pull", "kubectl -n testing get pods", until="ImagePull").before_line(
            "get pods"
        )
    ],
)


def shows_missing_secret(world: Attempt) -> bool:
    if re.search(r"\bsecrets?\b", world.typed):
        is_elsewhere = re.search(r"(?m)^default +registry ", world.output)
        return bool(
            is_elsewhere or re.search(r'No resources found|"registry" not found', world.output)
        )
    return "no basic auth credentials" in world.output


step = chapter.step(
    "why no pull",
    hint="The kubelet reports each problem with a pull in an event.",
    right=["describe pods", "get secrets", "get secret registry"],
)


@step.check(title="the output decides between the guesses", wrong=["get pods -o wide"])
def shows_cause(world: Attempt) -> Verdict:
    return expect(
        shows_missing_secret(world),
        expected="the Pod's events, or the object that it needs",
        found="output that fits more than one guess",
        hint="Every failed pull has the same status. The events have the reason.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the kubelet finds no password" if shows_missing_secret(world) else None


step = chapter.step(
    "same tag", waits=[Wait("the shop to listen", "kubectl logs deployment/trial", until="listens")]
)


@step.outcome
def _(world: Attempt) -> str | None:
    match = re.search(r"shop, (version [12])", world.output)
    return match[1] if match else None


SET_IMAGE = "kubectl set image deployment/trial shop={registry}/shop"
step = chapter.step(
    "Task 26.1",
    hint="Repeat `kubectl set image`, with `@` and the digest from the push instead of `:latest`.",
    right=[
        (
            "digest = %docker push {registry}/shop:latest | grep -o 'sha256:[0-9a-f]*'\n"
            f"%{SET_IMAGE}:latest@{{digest}}"
        )
    ],
    undo=[f"{SET_IMAGE}:latest"],
)


@step.check(
    title="`trial` runs version 2 by its digest",
    wrong=["%kubectl rollout restart deployment/trial", f"%{SET_IMAGE}@sha256:{'0' * 64}"],
)
def runs_digest(world: Attempt) -> Iterator[Verdict]:
    image = container_of(world.object("deployments.apps", "trial"))["image"]
    yield expect_in("@sha256:", image, hint="Write `REPOSITORY@sha256:…`.")
    pushed = world.image(f"{world.variables['registry']}/shop:latest")["RepoDigests"]
    yield expect_in(
        re.sub(r":[\w.-]+@", "@", image), pushed, hint="Copy the digest that `docker push` printed."
    )
    yield eventually(lambda: expect_version(world, "trial", "2"), 45)


# -- Part 26.2 ------------------------------------------------------------------------------------


ROLLOUT = "kubectl rollout status deployment/shop --watch=false"
EXTEND = "%%writefile -a deploy/deployment.yaml && kubectl apply -k deploy"
HEALTH = (
    EXTEND
    + """
          resources: {requests: {cpu: 0.05, memory: 128Mi}, limits: {memory: 256Mi}}
          livenessProbe: {httpGet: {path: /health, port: 8080}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /ready, port: 8080}}"""
)
CONFINEMENT = (
    EXTEND
    + """
          volumeMounts: [{name: orders, mountPath: /data/}]
          securityContext:
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}"""
)


def shop(world: Attempt) -> Any:
    return world.object("deployments.apps", "shop")


def expect_field(document: Any, path: str, *accepted: object) -> Verdict:
    """Judge a field by its dotted path. Without `accepted` values, it only has to be set."""
    value = dig(document, *path.split("."))
    return expect(
        value in accepted if accepted else value,
        expected=f"{path}: {json.dumps(accepted[0]) if accepted else 'a value'}",
        found="it is not set" if value is None else json.dumps(value),
        hint="If it is in your file, save and apply that." if value is None else "",
    )


step = chapter.step(
    "Task 26.2a",
    hint="Align the three fields with `startupProbe`, which shows the form of a probe. Save, and "
    "run `%kubectl apply -k deploy`.",
    right=[HEALTH],
)


@step.check(title="it has requests and a memory limit", wrong=["%kubectl apply -k deploy"])
def has_resources(world: Attempt) -> Iterator[Verdict]:
    for path in ("requests.cpu", "requests.memory", "limits.memory"):
        yield expect_field(container_of(shop(world)), f"resources.{path}")


@step.check(
    title="it has both probes",
    wrong=[HEALTH.replace("8080", "80"), HEALTH.replace(", timeoutSeconds: 5", "")],
)
def has_probes(world: Attempt) -> Iterator[Verdict]:
    container = container_of(shop(world))
    for probe, path in (("readiness", "/ready"), ("liveness", "/health")):
        yield expect_field(container, f"{probe}Probe.httpGet.path", path)
        yield expect_field(container, f"{probe}Probe.httpGet.port", "http", 8080)
    yield expect_field(container, "livenessProbe.timeoutSeconds", 5)


@step.check(
    title="it runs the published image",
    wrong=[HEALTH.replace("-k deploy", "-f deploy/deployment.yaml")],
)
def has_published_image(world: Attempt) -> Verdict:
    hint = "Keep `image: shop` in the file, and apply it with `-k deploy`."
    return expect_in("@sha256:", container_of(shop(world))["image"], hint=hint)


chapter.step(
    "separate orders",
    waits=[
        Wait("the rollout", ROLLOUT, until="successfully"),
        Wait("the old Pods to go", "kubectl get pods -l app=shop", until="^shop", count=2),
    ],
)


step = chapter.step(
    "Task 26.2",
    hint="Part 21.3 has all five settings. The Pod already has a volume for the orders, but the "
    "container does not mount it.",
    right=[CONFINEMENT],
)


@step.check(
    title="it has the settings of `restricted`, and a read-only root filesystem",
    wrong=[CONFINEMENT.replace("[ALL]", "[NET_RAW]")],
)
def is_confined(world: Attempt) -> Iterator[Verdict]:
    pod = shop(world)["spec"]["template"]["spec"]
    context = pod.get("securityContext", {}) | pod["containers"][0].get("securityContext", {})
    yield expect_field(context, "runAsNonRoot", True)
    yield expect_field(context, "allowPrivilegeEscalation", False)
    yield expect_field(context, "capabilities.drop", ["ALL"])
    yield expect_field(context, "seccompProfile.type", "RuntimeDefault")
    yield expect_field(context, "readOnlyRootFilesystem", True)


def is_crashing(world: Attempt) -> bool:
    """Return whether a Pod of the newest template, and not of an earlier attempt, has restarted."""
    container = container_of(shop(world))
    for pod in world.objects("pods"):
        is_current = pod["spec"]["containers"][0] == container
        if is_current and dig(pod, "status", "containerStatuses", 0, "restartCount", default=0) > 1:
            return True
    return False


@step.check(title="its Pods become ready", wrong=[CONFINEMENT + '\n          command: ["false"]'])
def becomes_ready(world: Attempt) -> Iterator[Verdict]:
    yield has_published_image(world)

    def is_rolled_out() -> Verdict:
        result = world.run(ROLLOUT)
        pods = world.read("kubectl get pods -l app=shop")
        return expect(
            "successfully" in result.stdout,
            expected="two ready Pods",
            found=pods,
            look="kubectl describe pods -l app=shop",
            final=is_crashing(world),
        )

    yield eventually(is_rolled_out, 60)


@step.check(
    title="one Pod takes an order, and the other shows it",
    wrong=[CONFINEMENT.replace("/data/", "/tmp")],
)
def takes_orders(world: Attempt) -> Iterator[Verdict]:
    pods = [pod["metadata"]["name"] for pod in world.ready_pods("shop")]
    yield expect(len(pods) >= 2, expected="two ready Pods", found=len(pods))
    order, request = f"tea from {pods[0]}", ["wget", "-qO-", "127.0.0.1:8080/orders"]
    hint = "The shop writes to `/data`. Mount the volume `orders` there."
    yield expect_output(world.pod_exec(pods[0], [*request, "--post-data", order]), hint=hint)
    yield expect_output(world.pod_exec(pods[1], request), order, hint=hint)


# -- Part 26.3 ------------------------------------------------------------------------------------


step = chapter.step("review")


@step.outcome
def _(world: Attempt) -> str | None:
    if not re.search(r"(?m)^- +replicas: 3", world.output):
        return None
    return "both" if "name: DEBUG" in world.output else "only the replica"


TEST, PUBLISH = "sh test.sh", 'sh publish.sh "$1" "$2"'
APPLY, AWAIT = "kubectl apply -k deploy", "kubectl rollout status deployment/shop"
# The server never gets to these lines, so its Pods become ready. The test imports them.
BROKEN_ORDERS = "\n\ndef post(path, text):\n    return 500, 'broken'\n"


def script(*lines: str) -> str:
    return "\n".join(("set -eu", *lines))


step = chapter.step(
    "Task 26.3a",
    hint="There are four steps. Two have a script already, and the other two are `kubectl` "
    "commands from part 2. `publish.sh` shows how a script reads its arguments.",
    right=[
        f"{TEST} && {PUBLISH} && {APPLY} && {AWAIT}",
        (
            f"#!/bin/sh\nif ! {TEST}; then echo 'The test failed'; exit 1; fi\n"
            f'sh ./publish.sh "$@" || exit\n'
            "kubectl kustomize deploy | kubectl apply -f - || exit\n"
            "kubectl rollout status deploy shop --timeout 2m"
        ),
    ],
)


def run_pipeline(world: Attempt, *, appended: str = "") -> tuple[str, ExecResult]:
    """Run the pipeline on a copy of the files, as the Git hook does. Return its new version too."""
    version = f"check-{uuid.uuid4().hex[:6]}"
    with TemporaryDirectory(prefix="check-", dir=".") as directory:
        world.read(f"sh -c 'cp -r shop deploy *.sh {directory}'")
        with Path(directory, "shop/shop.py").open("a") as file:
            file.write(appended)
        registry = world.variables["registry"]
        return version, world.run(f"sh -c 'cd {directory} && sh pipeline.sh {registry} {version}'")


@step.check(
    title="code that fails the test is not released",
    wrong=[
        script(PUBLISH, APPLY, AWAIT),
        script(PUBLISH, APPLY, TEST),
        f"{TEST}\n{PUBLISH}\n{APPLY}",
        f"{TEST} || exit 0\n{PUBLISH}\n{APPLY}",
    ],
)
def stops_at_failed_test(world: Attempt) -> Iterator[Verdict]:
    image = container_of(shop(world))["image"]
    _, result = run_pipeline(world, appended=BROKEN_ORDERS)
    hint = "Run `test.sh` before you publish and apply."
    if "AssertionError" in result.output and not result.exit_code:
        hint = "The test failed, but a script continues after an error, unless it has `set -e`."
    yield expect(
        container_of(shop(world))["image"] == image,
        expected="the Deployment keeps its image",
        found="it has the broken shop",
        hint=hint,
    )
    yield expect(
        result.exit_code,
        expected="the pipeline fails",
        found="it exits with 0",
        hint="The exit code tells the caller that nothing was released, so it must not be 0.",
    )


@step.check(
    title="good code runs in every Pod when the pipeline ends",
    wrong=[
        script(TEST, "sh publish.sh", APPLY, AWAIT),
        script(TEST, PUBLISH, AWAIT),
        script(TEST, PUBLISH.replace('"$2"', "2"), APPLY, AWAIT),
        script(TEST, PUBLISH, APPLY),
    ],
)
def releases_good_code(world: Attempt) -> Iterator[Verdict]:
    image = container_of(shop(world))["image"]
    version, result = run_pipeline(world)
    rollout = world.run(ROLLOUT)
    hint = ""
    if re.search("parameter not set|unbound variable", result.output):
        hint = '`publish.sh` needs both arguments. In your script, they are `"$1"` and `"$2"`.'
    yield expect_output(result, hint=hint)
    released = container_of(shop(world))["image"]
    yield expect(
        released != image and "@sha256:" in released,
        expected="a new digest in the Deployment",
        found=released,
        hint="`publish.sh` only writes the digest into a file. Then apply `deploy`, with `-k`.",
    )
    hint = "`apply` returns at once, even if no new Pod will ever start. Wait for the rollout."
    yield expect_output(rollout, "successfully", hint=hint)
    hint = 'Pass the version that your script gets, `"$2"`, to `publish.sh`.'
    yield expect_version(world, "shop", version, hint=hint)


chapter.step("release under load", waits=[Wait("the last rollout", ROLLOUT, until="successfully")])


@chapter.step("failed test").outcome
def _(world: Attempt) -> str | None:
    is_shared = "main -> main" in world.output and "rejected" not in world.output
    is_stopped = "SyntaxError" in world.output and "Released" not in world.output
    return "the commit is shared, but not released" if is_shared and is_stopped else None


SERVER = "git --git-dir server.git"
FAULTY_COMMIT = "':/^Run without /data'"
ORDER = ["wget", "-qO-", "--post-data", "tea", "127.0.0.1:8080/orders"]


def expect_released(world: Attempt) -> Iterator[Verdict]:
    """Judge that the learner's commits are on the server, and that the Pods run the latest."""
    for command in (f"{SERVER} rev-parse --verify main", "git rev-parse --verify main"):
        yield expect_output(world.run(command), hint="Run the cells above, up to the first push.")
    commit = world.read(f"{SERVER} rev-parse --short main")
    yield expect(
        world.read("git rev-parse main").startswith(commit),
        expected="your latest commit on the server",
        found="it is only in your repository",
        look="!git status -sb",
        hint="A commit is released when you push it.",
    )

    def runs_commit() -> Verdict:
        versions = set()
        for pod in world.ready_pods("shop"):
            name = pod["metadata"]["name"]
            versions.add(world.pod_exec(name, ["printenv", "VERSION"]).stdout.strip())
        return expect(
            versions == {commit},
            expected=f"the commit {commit} in each Pod",
            found=", ".join(sorted(versions)) or "no ready Pod",
            hint="Only the pipeline releases. If it stopped, the push says why, after `remote:`.",
        )

    yield eventually(runs_commit, 10)


def in_shop(world: Attempt, argv: list[str]) -> ExecResult:
    return world.pod_exec(world.ready_pods("shop")[0]["metadata"]["name"], argv)


def expect_greeting(world: Attempt, hint: str) -> Verdict:
    return expect_output(in_shop(world, ["wget", "-qO-", "127.0.0.1:8080"]), "Welcome", hint=hint)


GREET = "!echo 'ENV MESSAGE=Welcome!' >> shop/Dockerfile"
step = chapter.step(
    "Task 26.3b",
    hint="Save the file. Then commit and push, as in the experiment with the syntax error.",
    right=[f"{GREET}\n!git add shop && git commit -m Greet && git push origin main"],
    # The edit stays in the file, so that the next attempt has something to commit.
    undo=[f"git reset -q {FAULTY_COMMIT}", f"{SERVER} update-ref refs/heads/main ':/^Revert'"],
)


@step.check(title="the cluster runs your latest commit", wrong=[f"{GREET}\n!git commit -am Greet"])
def commit_is_released(world: Attempt) -> Iterator[Verdict]:
    yield from expect_released(world)


@step.check(title="the shop says Welcome", wrong=[f"{GREET}\n!git push"])
def greets(world: Attempt) -> Verdict:
    return expect_greeting(world, "A push sends only what you have saved and committed.")


chapter.step(
    "failed order",
    waits=[Wait("the old Pods to go", "kubectl get pods -l app=shop", until="^shop", count=2)],
)

REVERT = "!git revert --no-edit"
step = chapter.step(
    "Task 26.3",
    hint="The log has the hash of the commit that moved the orders. Revert that one, and push.",
    right=[f"%kubectl rollout undo deployment/shop\n!git revert {FAULTY_COMMIT} && git push"],
    undo=["git revert --abort", "git reset --keep {released} && git push --force origin main"],
)


@step.check(
    title="the server has kept its history",
    wrong=["!git reset --hard HEAD~2 && git push --force"],
)
def keeps_history(world: Attempt) -> Verdict:
    return expect_output(
        world.run(f"{SERVER} log --oneline main"),
        "Run without /data",
        hint="Others may have that commit. Take it back with a new one.",
    )


@step.check(
    title="the cluster runs your latest commit, and takes orders",
    wrong=[
        "%kubectl rollout undo deployment/shop",
        f"{REVERT} HEAD~1",
        f"{REVERT} HEAD && git push",
    ],
)
def is_repaired(world: Attempt) -> Iterator[Verdict]:
    yield from expect_released(world)
    hint = "The latest commit need not be the faulty one. `!git show HASH` prints its change."
    yield expect_output(in_shop(world, ORDER), "ordered", hint=hint)


@step.check(title="the shop still says Welcome", wrong=[f"{REVERT} HEAD HEAD~1 && git push"])
def keeps_greeting(world: Attempt) -> Verdict:
    return expect_greeting(world, "Revert only the commit that has the fault.")


# -- Part 26.4 ------------------------------------------------------------------------------------


GATEWAY = """apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public}
spec:
  gatewayClassName: nginx
  listeners:
  - name: shop
    hostname: shop.test
    protocol: HTTPS
    port: 443
    tls: {mode: Terminate, certificateRefs: [{kind: Secret, name: shop-tls}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: secure}
spec:
  parentRefs: [{name: public}]
  rules: [{backendRefs: [{name: shop, port: 80}]}]"""
REQUESTS = 30

step = chapter.step(
    "Task 26.4",
    hint="The listener's `tls` has a list `certificateRefs`, whose entry has the Secret's `name`.",
    right=[GATEWAY],
)


@step.check(
    title="`public` listens for HTTPS with the certificate",
    wrong=[GATEWAY.replace("shop-tls", "tls.crt")],
)
def terminates_tls(world: Attempt) -> Iterator[Verdict]:
    spec = world.object("gateways.gateway.networking.k8s.io", "public")["spec"]
    yield expect_field(spec, "gatewayClassName", "nginx")
    listeners = [f"{listener['protocol']} {listener['port']}" for listener in spec["listeners"]]
    yield expect_equal(listeners, ["HTTPS 443"])
    name = dig(spec, "listeners", 0, "tls", "certificateRefs", 0, "name")
    yield expect_equal(name, "shop-tls", hint="`tls.certificateRefs` names the Secret.")


@step.check(
    title="https://shop.test reaches the shop",
    wait_s=45,
    wrong=[GATEWAY.replace("port: 80", "port: 8080")],
)
def serves_https(world: Attempt) -> Iterator[Verdict]:
    backends = []
    for route in world.objects("httproutes.gateway.networking.k8s.io"):
        for rule in dig(route, "spec", "rules", default=()):
            backends += [f"{ref['name']}:{ref.get('port')}" for ref in rule.get("backendRefs", ())]
    yield expect(
        "shop:80" in backends,
        expected="a route to shop:80",
        found=", ".join(backends) or "no backend",
        hint="A backend is a Service with its own port.",
        final=True,
    )
    service = world.run("lab kube service public-nginx")
    yield expect_output(service, "://")
    address = service.stdout.split()[0].split("/")[2]
    options = f"--fail-early --cacert tls.crt --noproxy shop.test --connect-to ::{address}"
    result = world.run(f"curl -fsS -m 5 {options} 'https://shop.test/ready?[1-{REQUESTS}]'")
    yield expect_output(result, "ready", hint="`kubectl describe httproutes` shows their status.")


# -- Part 26.5 ------------------------------------------------------------------------------------


@chapter.step("reverted password").outcome
def _(world: Attempt) -> str | None:
    is_readable = "+PGPASSWORD=only-for-development" in world.output
    return "in the history, for everyone with a copy" if is_readable else None


CREATE_SECRET = "%kubectl create secret generic db"
STORE_PASSWORD = f"{CREATE_SECRET} --from-file password=db-password"
step = chapter.step(
    "Task 26.5a",
    hint="`kubectl create secret generic --help` shows how to read a key from a file. Part 3 has "
    "the file that lists what stays out of Git.",
    right=[f"{STORE_PASSWORD}\n!echo '*password' >> .git/info/exclude"],
)


def stored_password(world: Attempt) -> bytes:
    return base64.b64decode(dig(world.object("secrets", "db"), "data", "password", default=""))


@step.check(
    title="the Secret `db` has the password",
    wrong=[
        f"{CREATE_SECRET} --from-file db-password",
        f"{CREATE_SECRET} --from-literal password=db-password",
    ],
)
def has_password(world: Attempt) -> Iterator[Verdict]:
    keys = list(dig(world.object("secrets", "db"), "data", default={}))
    yield expect_in("password", keys, hint="`--from-file KEY=FILE` chooses the key.")
    password, file = stored_password(world), Path("db-password")
    yield expect(
        password and (not file.is_file() or password == file.read_bytes().strip()),
        expected="the content of `db-password`, without a line break",
        found="another value",
        hint="`--from-file` stores what is in a file, and `--from-literal` the text that you type.",
    )


@step.check(title="Git does not get the password", wrong=[STORE_PASSWORD])
def keeps_password_out(world: Attempt) -> Iterator[Verdict]:
    password = stored_password(world)
    forms = (password, base64.b64encode(password))
    names = world.read("git -c core.quotePath=false ls-files -co --exclude-standard").splitlines()
    files = [path for path in map(Path, names) if path.is_file()]
    exposed = [str(path) for path in files if any(form in path.read_bytes() for form in forms)]
    yield expect(
        not exposed,
        expected="no file with the password that Git would commit",
        found=", ".join(exposed),
        hint="Add its name to `.gitignore`. If you have already added the file, also run "
        "`git rm --cached FILE`.",
    )
    history = world.read("git log -p --all").encode()
    yield expect(
        not any(form in history for form in forms),
        expected="no commit with the password",
        found="it is in the history",
        hint="That password has leaked. Write another into the file, and create the Secret again.",
    )


APPLY_JOB = 'sh apply.sh job.yaml "$1"'
DELETE_JOB = "kubectl delete job migrate --ignore-not-found"
WAIT_FOR_JOB = "kubectl wait --for=condition=Complete job/migrate --timeout=60s"
step = chapter.step(
    "Task 26.5b",
    hint="A Job that is complete never runs again, so delete it first. `apply` returns at once, "
    "so follow it with `kubectl wait`.",
    right=[
        (
            f"kubectl delete job/migrate || true\n{APPLY_JOB}\n"
            "kubectl wait job/migrate --for=jsonpath={.status.succeeded}=1 --timeout=1m"
        )
    ],
)


def expect_migration(world: Attempt) -> Iterator[Verdict]:
    """Call the learner's script, and judge the Job as it is when the script ends."""
    earlier = {job["metadata"]["uid"] for job in world.objects("jobs.batch")}
    result = world.run("sh migrate.sh bookings:1")
    hint = ""
    if "not found" in result.output and "jobs" in result.output:
        hint = "The first release finds no Job. `kubectl delete` has `--ignore-not-found`."
    yield expect_output(result, hint=hint)
    job = world.object("jobs.batch", "migrate")
    yield expect(
        job["metadata"]["uid"] not in earlier,
        expected="a new Job",
        found="the Job of the first call",
        hint="A Job runs only once. Delete the old one before you apply the manifest.",
    )
    yield expect(
        dig(job, "status", "succeeded"),
        expected="a Job that has succeeded when the script ends",
        found="it has not succeeded",
        hint="The rollout must not begin yet. Wait for the Job's condition `Complete`.",
        look="kubectl logs job/migrate",
    )


@step.check(
    title="the first call waits for the migrations",
    wrong=[f"{DELETE_JOB}\n{APPLY_JOB}", f"kubectl delete job migrate\n{APPLY_JOB}"],
)
def migrates(world: Attempt) -> Iterator[Verdict]:
    world.read(DELETE_JOB)
    yield from expect_migration(world)


@step.check(title="the second call runs them again", wrong=[f"{APPLY_JOB}\n{WAIT_FOR_JOB}"])
def migrates_again(world: Attempt) -> Iterator[Verdict]:
    yield from expect_migration(world)


FROM_SHOP = "kubectl exec deployment/shop -- wget -qO-"
chapter.step(
    "first release",
    waits=[
        Wait("the Service", f"{FROM_SHOP} bookings", until="is running").before_line("chess club")
    ],
)


@chapter.step("rename under load").outcome
def _(world: Attempt) -> str | None:
    is_broken = "500" in world.output and re.search(r'"guest".* does not exist', world.output)
    return "some fail, until the rollout ends" if is_broken else None


OLD_PODS_GONE = Wait(
    "the old Pods to go", "kubectl get pods -l app=bookings", until="^bookings", count=2
)
step = chapter.step("reverted rename", waits=[OLD_PODS_GONE.before_line("kubectl logs")])


@step.outcome
def _(world: Attempt) -> str | None:
    return "no" if "500 Internal Server Error" in world.output else None


def psql(world: Attempt, database: str, sql: str) -> ExecResult:
    """Run statements in one transaction. Rows are printed without a heading."""
    with recording():  # a verdict quotes what matters, and whole tables would bury that
        return world.pod_exec("db-0", ["psql", "-qAt", "-U", "bookings", "-d", database, "-c", sql])


BY_HAND = "%kubectl exec db-0 -- psql -U bookings -c"
step = chapter.step(
    "Task 26.5",
    hint="Write the opposite of the `ALTER TABLE` statement above.",
    right=[f"{BY_HAND} 'alter table bookings rename column name to guest;'"],
)


@step.undo
def _(world: Attempt) -> str:
    """Return to the renamed column, with the rows if the attempt has left them."""
    for sql in (
        "ALTER TABLE bookings RENAME guest TO name",
        "ALTER TABLE bookings DROP IF EXISTS guest",
    ):
        psql(world, "bookings", sql)
    if "chess club" in psql(world, "bookings", "SELECT name, seats FROM bookings").stdout:
        return ""
    psql(
        world,
        "bookings",
        "DROP TABLE IF EXISTS bookings;"
        "CREATE TABLE bookings"
        " (id serial PRIMARY KEY, name text NOT NULL, seats integer NOT NULL DEFAULT 2);"
        "INSERT INTO bookings (name) VALUES ('chess club')",
    )
    return "The bookings were lost, so the table is new, and has only the chess club."


@step.check(
    title="the server takes a booking",
    wrong=[f"{BY_HAND} 'ALTER TABLE bookings ADD guest text'"],
)
def takes_booking(world: Attempt) -> Verdict:
    hint = "The server writes only `guest`. `kubectl logs db-0` has the database's error."
    result = world.run(f"{FROM_SHOP} --post-data choir bookings/bookings")
    return expect_output(result, "booked", hint=hint)


@step.check(
    title="it still has the chess club",
    wrong=[f"{BY_HAND} 'ALTER TABLE bookings DROP name, ADD guest text'"],
)
def keeps_bookings(world: Attempt) -> Iterator[Verdict]:
    hint = "The migration only renamed the column, with its values. Do the opposite."
    yield expect_output(world.run(f"{FROM_SHOP} bookings/bookings"), "chess club", hint=hint)
    yield expect(
        psql(world, "bookings", "SELECT name FROM bookings").exit_code,
        expected="the table as it was before the migration",
        found="it still has a column `name`",
        hint=hint,
    )


# -- Part 26.6 ------------------------------------------------------------------------------------


COPY = "rehearsal"
"""The database in which the checks try a change, so that a mistake destroys nothing."""


def expect_rehearsal(world: Attempt) -> Iterator[Verdict]:
    """Copy the database, and judge that the migrations which it has not recorded apply."""
    script = (
        f"export PGUSER=bookings; dropdb --if-exists --force {COPY} && createdb {COPY} && "
        f"pg_dump bookings | psql -q -v ON_ERROR_STOP=1 {COPY}"
    )
    world.read(f"kubectl exec db-0 -- sh -c '{script}'")
    applied = psql(world, COPY, "SELECT name FROM migrations").stdout.split()
    for path in sorted(Path("bookings/migrations").glob("*.sql")):
        if path.name not in applied:
            result = psql(world, COPY, path.read_text(errors="replace"))
            yield expect(
                not result.exit_code,
                expected=f"{path.name} runs without an error",
                found=result.output.strip(),
                hint="End each statement with `;`." if "syntax error" in result.output else "",
            )


def expect_sql(world: Attempt, sql: str, hint: str) -> Verdict:
    result = psql(world, COPY, sql)
    found = result.output.strip().partition("\n")[0]
    return expect(not result.exit_code, expected=f"`{sql}` works", found=found, hint=hint)


def expect_names(world: Attempt, hint: str) -> Verdict:
    """Judge that the copy's column `name` has the guest of each real booking."""
    guest = "coalesce(to_jsonb(b) ->> 'name', to_jsonb(b) ->> 'guest')"  # either may be absent
    real = psql(world, "bookings", f"SELECT id, {guest} FROM bookings b").stdout.splitlines()
    copied = psql(world, COPY, "SELECT id, name FROM bookings").stdout.splitlines()
    missing = set(real) - set(copied)
    return expect(
        not missing,
        expected="each booking's guest in `name`",
        found=f"it is missing in {len(missing)} of {len(real)} rows",
        hint=hint,
    )


ADD_NAME = "ALTER TABLE bookings ADD name text;"
FILL_NAME = "UPDATE bookings SET name = guest;"
ALLOW_NULL = "ALTER TABLE bookings ALTER guest DROP NOT NULL;"
REQUIRE_NAME = "ALTER TABLE bookings ALTER name SET NOT NULL;"
ONLY_NAME = "INSERT INTO bookings (name) VALUES ('band')"
step = chapter.step(
    "Task 26.6a",
    hint="You need the first three statements above, with `bookings`, `name` and `guest`.",
    right=[
        (
            "alter table bookings add column name varchar(100), alter column guest drop not null;\n"
            "update bookings set name = guest where name is null"
        )
    ],
)


@step.check(
    title="it copies the guests into `name`",
    wrong=[f"{ADD_NAME[:-1]}\n{FILL_NAME}", ADD_NAME + ALLOW_NULL],
)
def expands(world: Attempt) -> Iterator[Verdict]:
    yield from expect_rehearsal(world)
    yield expect_names(world, "Add the column, and then fill it with `UPDATE`.")


@step.check(
    title="the running server can still book",
    wrong=[
        "ALTER TABLE bookings RENAME guest TO name;",
        ADD_NAME + FILL_NAME + ALLOW_NULL + REQUIRE_NAME,
        ADD_NAME.replace(";", " DEFAULT '';") + FILL_NAME + ALLOW_NULL,
    ],
)
def suits_old_server(world: Attempt) -> Iterator[Verdict]:
    hint = "The old Pods know only `guest`. Keep it, and let `name` be `NULL`."
    yield expect_sql(world, "INSERT INTO bookings (guest) VALUES ('choir')", hint)
    latest = "SELECT coalesce(name, guest) FROM bookings ORDER BY id DESC LIMIT 1"
    hint = "A default for `name` would hide the guests that the old Pods write."
    yield expect_output(psql(world, COPY, latest), "choir", hint=hint)


@step.check(title="a booking with only `name` is accepted", wrong=[ADD_NAME + FILL_NAME])
def suits_later_server(world: Attempt) -> Verdict:
    return expect_sql(world, ONLY_NAME, "A later server leaves `guest` out, so allow `NULL` there.")


@chapter.step("expand under load").outcome
def _(world: Attempt) -> str | None:
    count = int(world.search(r"(?m)^ *(\d+) \|")[1])
    return "some from during the release" if count else "none"


SERVER_SOURCE = "bookings/src/server.ts"


def with_statements(insert: str, select: str) -> str:
    """Return an answer that gives the server these columns to write and to read."""
    values = ", ".join(["\\1"] * len(insert.split(",")))
    return (
        rf"!sed -i -E 's/bookings \(.*\) VALUES \(([^,)]*).*\)/bookings ({insert}) VALUES "
        f"({values})/; s/SELECT .*, seats/SELECT {select}, seats/' {SERVER_SOURCE}"
    )


step = chapter.step(
    "Task 26.6b",
    hint="Look at the two lines with `+` in the diff above. `INSERT` now needs one column and one "
    "value, and `SELECT` needs no `coalesce`.",
    right=[with_statements("name", "bookings.name guest")],
)


def trial_pod(world: Attempt, name: str) -> dict[str, Any]:
    """Return a Pod like the server's, with the image `bookings:trial` and the database's copy."""
    spec = world.object("deployments.apps", "bookings")["spec"]["template"]["spec"]
    container = spec["containers"][0]
    variables = [*container["env"], {"name": "PGDATABASE", "value": COPY}]
    container = container | {"image": "bookings:trial", "env": variables}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name},
        "spec": spec | {"containers": [container]},
    }


def expect_booking(world: Attempt, pod: str) -> Iterator[Verdict]:
    """Judge that a Pod of the server takes a booking, and lists it."""

    def is_listening() -> Verdict:
        log = world.run(f"kubectl logs {pod}").output.strip()
        return expect(
            "listening" in log, expected="the server starts", found=log, final="Error:" in log
        )

    yield eventually(is_listening, 45)
    url = f"{world.pod(pod)['status']['podIP']}:3000/bookings"
    for options, text in (("--post-data choir", "booked for choir"), ("", "choir: 2 seats")):
        result = world.run(f"{FROM_SHOP} {options} {url}")
        if result.exit_code:
            error = world.read(f"kubectl logs {pod} --tail 1")
            hint = f"The `{'INSERT' if options else 'SELECT'}` must use `name`, and only that."
            yield expect(False, expected=text, found=error, hint=hint)
        hint = "The code reads `row.guest`, so return `name` under that name."
        yield expect_output(result, text, hint=hint)


@step.check(
    title="the server works without the column `guest`",
    wrong=[with_statements("guest, name", "name AS guest"), with_statements("name", "name")],
)
def needs_only_name(world: Attempt) -> Iterator[Verdict]:
    build = "docker build -q -t bookings:trial -f bookings/production/Dockerfile bookings"
    yield expect_output(world.run(build), hint=f"`git diff {SERVER_SOURCE}` shows your edit.")
    yield from expect_rehearsal(world)
    psql(world, COPY, "ALTER TABLE bookings DROP IF EXISTS guest")
    pod = f"labkit-check-{uuid.uuid4().hex[:8]}"
    try:
        with TemporaryDirectory() as directory:
            manifest = Path(directory, "pod.json")
            manifest.write_text(json.dumps(trial_pod(world, pod)))
            world.read(f"kubectl create -f {manifest}")
        for verdict in expect_booking(world, pod):
            if not verdict.passed:
                break
    finally:
        with recording():
            world.run(f"kubectl delete pod {pod} --now --wait=false")
    yield verdict


DROP_GUEST = "ALTER TABLE bookings DROP guest;"
step = chapter.step(
    "Task 26.6",
    hint="Use `SET NOT NULL` for one column, and `DROP` for the other.",
    right=["alter table bookings alter column name set not null, drop column guest"],
)


@step.check(
    title="every booking keeps its name",
    wrong=["ALTER TABLE bookings DROP name;", FILL_NAME + DROP_GUEST],
)
def keeps_names(world: Attempt) -> Iterator[Verdict]:
    yield from expect_rehearsal(world)
    yield expect_names(world, "The latest bookings have only `name`, so leave its values alone.")
    yield expect_sql(world, ONLY_NAME, "The running server writes `name`.")


@step.check(title="`name` is required, and `guest` is gone", wrong=[DROP_GUEST, REQUIRE_NAME])
def contracts(world: Attempt) -> Iterator[Verdict]:
    yield expect(
        psql(world, COPY, "INSERT INTO bookings (name) VALUES (NULL)").exit_code,
        expected="a booking without a name is refused",
        found="it is accepted",
        hint="`SET NOT NULL` makes a column required.",
    )
    yield expect(
        psql(world, COPY, "SELECT guest FROM bookings").exit_code,
        expected="no column `guest`",
        found="it is still there",
    )

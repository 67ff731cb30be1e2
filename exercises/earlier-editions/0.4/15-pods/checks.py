"""The checks of exercise 15."""

import re

from labkit.checks import Missing, check, expect

WAITS = "until [ -e /tmp/loaded ]"
FREEZES = "killall -STOP httpd"
PAGES = {"group", "hostname", "hosts", "localtime", "nsswitch.conf", "passwd", "resolv.conf"}


def state(pod, kind="containerStatuses"):
    """Return the status of a pod's first container."""
    statuses = pod.get("status", {}).get(kind)
    if not statuses:
        name = pod["metadata"]["name"]
        raise Missing(f"{name} started", found="not yet", look=f"%kubectl describe pod {name}")
    return statuses[0]


def main(pod):
    return pod["spec"]["containers"][0]


def program(pod):
    return " ".join((*main(pod).get("command", ()), *main(pod).get("args", ())))


def reaches_server(pod, probe):
    """Return whether a probe addresses the server, which serves /etc on port 80."""
    if "exec" in probe:
        command = " ".join(probe["exec"].get("command", ()))
        is_relevant = re.search(r"wget|\bnc\b|httpd|/proc/|/tmp/loaded", command)
        return bool(is_relevant) and set(re.findall(r":(\d+)", command)) <= {"80"}
    target = probe.get("httpGet") or probe.get("tcpSocket") or {}
    named = {port.get("name"): port["containerPort"] for port in main(pod).get("ports", ())}
    page = target.get("path", "").partition("?")[0].strip("/")
    has_page = page in PAGES or f"/etc/{page or 'index.html'}" in program(pod)
    port = target.get("port")
    return port is not None and named.get(port, port) == 80 and ("tcpSocket" in probe or has_page)


def mounted(container):
    return {mount["name"] for mount in container.get("volumeMounts", ())}


@check(
    title="Level 1: an init container prepares the page",
    points=3,
    out_of=2,
    cell="level-1",
    hint=[
        (
            "spec.initContainers has the same format as spec.containers. Both containers must "
            "mount the same emptyDir volume."
        ),
        (
            "Example:\n"
            "  volumes: [{name: data, emptyDir: {}}]\n"
            "  initContainers:\n"
            "    - name: prepare\n"
            "      image: busybox\n"
            '      command: [sh, -c, "date > /data/started"]\n'
            "      volumeMounts: [{name: data, mountPath: /data}]"
        ),
    ],
)
def prepared(world):
    pod = world.pod("shop")
    before = pod["spec"].get("initContainers") or []
    yield expect(
        any(mounted(container) & mounted(main(pod)) for container in before),
        expected="an init container that shares a volume with web",
        found="no shared volume" if before else "no init container",
        look="%kubectl describe pod shop",
    )
    ended = state(pod, "initContainerStatuses")["state"].get("terminated") if before else None
    page = world.pod_exec("shop", ["timeout", "10", "wget", "-qO-", "http://127.0.0.1/index.html"])
    yield expect(
        ended and ended["exitCode"] == 0 and page.exit_code == 0,
        expected="the init container has completed, and web serves its page",
        found=page.stderr.strip() or ("no completed init container" if not ended else page.stdout),
        look="%kubectl exec shop -- wget -qO- http://127.0.0.1",
    )


@check(
    title="Level 2: only the Pod with data is ready",
    points=4,
    out_of=3,
    cell="level-2",
    hint=[
        "A readiness probe decides whether a Pod receives traffic. It never restarts a container.",
        "kubectl exec POD -- COMMAND runs a command in a Pod.",
        (
            "Example:\n"
            "      readinessProbe:\n"
            "        httpGet: {path: /health, port: 8080}\n"
            "        periodSeconds: 1"
        ),
    ],
)
def honest(world):
    early, late = world.pod("early"), world.pod("late")
    same = all(
        main(early).get(part) == main(late).get(part)
        for part in ("command", "args", "readinessProbe", "livenessProbe", "startupProbe")
    )
    given = WAITS in program(early)
    probe = main(early).get("readinessProbe") or main(early).get("startupProbe") or {}
    works = bool(probe) and (state(late)["ready"] or reaches_server(early, probe))
    problem = "no probe that can succeed" if same else "two different Pods"
    yield expect(
        same and given and works,
        expected="the given program, and the same working probe in both Pods",
        found=problem if given else "another program",
        look="%kubectl get pods early late -o yaml",
    )
    for pod, expected in ((early, False), (late, True)):
        name, now = pod["metadata"]["name"], state(pod)
        yield expect(
            same
            and given
            and works
            and "running" in now["state"]
            and now["ready"] == expected
            and now["restartCount"] == 0,
            expected=f"{name} runs, {'ready' if expected else 'not ready'}, never restarted",
            found=f"{'ready' if now['ready'] else 'not ready'}, {now['restartCount']} restarts",
            look=f"%kubectl describe pod {name}",
        )


@check(
    title="Level 3: the hung server was restarted",
    points=3,
    out_of=2,
    cell="level-3",
    hint=[
        (
            "The kubelet restarts a container whose liveness probe fails. A hung server still "
            "accepts connections, so request a page that exists."
        ),
        (
            "Example:\n"
            "      livenessProbe:\n"
            "        httpGet: {path: /health, port: 8080}\n"
            "        periodSeconds: 1\n"
            "        failureThreshold: 2"
        ),
    ],
)
def restarted(world):
    pod = world.pod("sturdy")
    probe = main(pod).get("livenessProbe") or {}
    given = FREEZES in program(pod)
    detects = given and "tcpSocket" not in probe and reaches_server(pod, probe)
    yield expect(
        detects,
        expected="the given program, with a liveness probe that requests one of its pages",
        found=(probe or "no liveness probe") if given else "another program",
        look="%kubectl describe pod sturdy",
    )
    yield expect(
        detects and state(pod)["restartCount"] > 0,
        expected="a restart because that probe detected the hang",
        found=f"{state(pod)['restartCount']} restarts",
        look="%kubectl get pod sturdy",
    )

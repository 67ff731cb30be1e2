"""The `kubectl logs` command."""

from __future__ import annotations

import threading

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import SELECTOR
from labkit.commands.kubectl.pod_selection import resolve_pods, select_container

COMMANDS = (
    Command(
        "logs",
        "POD | TYPE/NAME [-c CONTAINER]",
        "Print the logs of a container",
        "cmd.logs:logs",
        flags=SELECTOR
        + """\
    --all-containers       | Print the logs of all containers in the pod
    --all-pods             | Print the logs of all pods of a workload; implies --prefix
-c, --container string     | The name of the container, if the pod has several
-f, --follow               | Keep printing new log lines as they are written
    --limit-bytes int      | Print at most this many bytes of the log
    --max-log-requests int | The maximum number of logs to follow at once (default 5)
    --prefix               | Start each line with the pod and container name
-p, --previous             | Print the logs from before the container's last restart
    --since duration       | Print only lines newer than this duration, such as 5m
    --since-time string    | Print only lines written after this time (RFC 3339)
    --tail int             | Print only this many of the last lines; -1 prints all (default -1)
    --timestamps           | Start each line with its timestamp
""",
    ),
)


def logs(call: Call) -> int:
    """Run `kubectl logs`."""
    flags, selector = call.flags, call.flags["selector"]
    if selector:
        path = f"/api/v1/namespaces/{call.namespace}/pods"
        pods = call.client.get(path, labelSelector=selector)["items"]
        if not pods:
            call.warn(f"No resources found in {call.namespace} namespace.")
            return 0
    elif not call.args:
        raise CommandError(
            "error: expected 'logs [-f] [-p] (POD | TYPE/NAME) [-c CONTAINER]'.\n"
            "POD or TYPE/NAME is a required argument for the logs command"
        )
    else:
        try:
            pods = resolve_pods(call, call.args)[: None if flags["all-pods"] else 1]
        except KubeError as error:
            if error.reason != "NotFound":
                raise
            scope = f'in namespace "{call.namespace}"'
            raise CommandError(
                f"error: error from server (NotFound): {error.said} {scope}"
            ) from None
    tail = flags["tail"] if flags.given("tail") else 10 if selector else -1
    query: JsonDict = {
        "follow": flags["follow"],
        "previous": flags["previous"],
        "timestamps": flags["timestamps"],
        "limitBytes": flags["limit-bytes"] or None,
        "sinceSeconds": flags["since"] // 10**9 or None,
        "sinceTime": flags["since-time"],
        "tailLines": str(tail) if tail >= 0 else None,
    }
    sources = []
    for pod in pods:
        if flags["all-containers"]:
            fields = ("initContainers", "containers")
            names = [
                container["name"] for field in fields for container in pod["spec"].get(field) or ()
            ]
        else:
            names = [
                flags["container"] or call.args[1]
                if len(call.args) > 1
                else select_container(call, pod)
            ]
        metadata = pod["metadata"]
        sources += [(metadata["namespace"], metadata["name"], name) for name in names]
    if flags["follow"] and len(sources) > 1:
        if len(sources) > flags["max-log-requests"]:
            raise CommandError(
                f"error: you are attempting to follow {len(sources)} log streams, but maximum "
                f"allowed concurrency is {flags['max-log-requests']}, use --max-log-requests to "
                "increase the limit"
            )
        _follow_all(call, sources, query)
        return 0
    for source in sources:
        _stream_log(call, source, query)
    return 0


def _stream_log(call: Call, source: tuple[str, str, str], query: JsonDict) -> None:
    namespace, pod, container = source
    path = f"/api/v1/namespaces/{namespace}/pods/{pod}/log"
    has_prefix = call.flags["prefix"] or call.flags["all-pods"]
    prefix = f"[pod/{pod}/{container}] ".encode() if has_prefix else b""
    with call.client.stream(path, {"container": container, **query}) as response:
        if not prefix:
            for data in response.chunks():
                call.surface.out_bytes(data)
            return
        partial_line = b""
        for data in response.chunks():
            *lines, partial_line = (partial_line + data).split(b"\n")
            call.surface.out_bytes(b"".join(prefix + line + b"\n" for line in lines))
        if partial_line:
            call.surface.out_bytes(prefix + partial_line)


def _follow_all(call: Call, sources: list[tuple[str, str, str]], query: JsonDict) -> None:
    threads = [
        threading.Thread(target=_stream_log, args=(call, source, query), daemon=True)
        for source in sources
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

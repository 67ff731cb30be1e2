"""The health endpoints /livez, /readyz and /healthz, with their individual checks."""

from __future__ import annotations

from aiohttp import web

from labkit.base.kubeapi.errors import StoreTimeoutError
from labkit.base.tasks import failing_tasks
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.request_info import unknown_path


def is_health_path(path: str) -> bool:
    """Return whether a path is a health endpoint or one of its checks."""
    return path.split("/")[1] in ("healthz", "livez", "readyz")


async def check_health(cluster: Cluster, request: web.Request) -> web.Response:
    """Run the checks of an endpoint, or the one that the path names. Raises NotFound.

    `etcd` fails if the store has no quorum. Readiness also fails while a supervised task of this
    process does. The reasons stay out of these public paths.
    """
    endpoint, _, only = request.path.strip("/").partition("/")
    excluded = request.query.getall("exclude", ())
    checks = {"ping": True}
    if only in ("", "etcd"):
        checks["etcd"] = "etcd" in excluded or await _is_store_reachable(cluster)
    if endpoint == "readyz":
        failures = {failure.name: False for failure in failing_tasks()}
        checks |= failures or {"background-tasks": True}
    if only:
        if only not in checks:
            raise unknown_path()
        checks = {only: checks[only]}
    is_healthy = all(has_passed or name in excluded for name, has_passed in checks.items())
    if is_healthy and "verbose" not in request.query:
        return web.Response(text="ok")
    lines = [
        f"[+]{name} excluded: ok"
        if name in excluded
        else f"[+]{name} ok"
        if has_passed
        else f"[-]{name} failed: reason withheld"
        for name, has_passed in checks.items()
    ]
    lines.append(f"{endpoint} check {'passed' if is_healthy else 'failed'}")
    return web.Response(status=200 if is_healthy else 500, text="\n".join(lines) + "\n")


async def _is_store_reachable(cluster: Cluster) -> bool:
    try:
        await cluster.read_barrier()
    except StoreTimeoutError:
        return False
    return True

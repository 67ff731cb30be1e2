"""Use the shops that a model answer leaves: post an order, read the log, and restart them.

A check judges what its task asks for, but learners copy the whole answer.
"""

from contextlib import suppress
from functools import partial

from labkit.base.errors import LabkitError
from labkit.base.polling import wait_until
from labkit.checks import Missing, World, dig
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix

TIMEOUT_S = 45
POD, NAMESPACE = "io.kubernetes.pod.name", "io.kubernetes.pod.namespace"
SERVICE, TASK = "com.docker.swarm.service.name", "com.docker.swarm.task.id"
ORDER = "the-tests-order"

BROKEN_ON_PURPOSE = {
    ("Task 16.6", "recount"): "the kubelet stops this sidecar when its Job ends",
    ("Task 18.1a", "shop"): "the next cell shows its outdated variable, which a restart renews",
    ("Task 18.4", "audit"): "the task asks that it cannot change the orders",
    ("Task 19.1", "butcher"): "it is the example of a crash",
    ("Task 26.3b", "shop"): "its push also releases the bad commit, which the next task reverts",
    ("09-compose", "bakery-kitchen"): "the task asks that it cannot change the orders",
}
"""The reason, by task or exercise and the start of the shop's name."""

# These run in the shop's container, whose image need not have wget.
POST = f"""
import os, socket
host = os.environ.get("HOST") or "127.0.0.1"
with socket.create_connection((host, int(os.environ.get("PORT", 8080))), 5) as shop:
    shop.sendall(b"POST /orders HTTP/1.0\\r\\nContent-Length: {len(ORDER)}\\r\\n\\r\\n{ORDER}")
    print(shop.makefile().read())
"""
WITHDRAW = f"""
import os
path = os.environ.get("DATA_DIR", "/data") + "/orders.txt"
orders = open(path).read()
print(orders.count("{ORDER}"))
if others := orders.replace("{ORDER}\\n", ""):
    with open(path, "w") as file:
        file.write(others)
else:
    os.remove(path)
"""


class ShopError(Exception):
    """What a user of the shop would run into."""


def world_of(paths):
    sockets = (paths.docker_socket, paths.lab_socket)
    return World(*(BoundedHttpClient(partial(connect_unix, path)) for path in sockets))


def use_shops(world, subject):
    """Use one replica of each running shop. Return its problem or "", by its name."""
    exempt = tuple(name for place, name in BROKEN_ON_PURPOSE if place == subject)
    wait_until(lambda: not is_rolling_out(world), TIMEOUT_S, every_s=0.5)
    results = {}
    for name, engine, container in running_shops(world):
        if name not in results and not name.startswith(exempt):
            try:
                use_shop(world, engine, container)
                results[name] = ""
            except (ShopError, LabkitError, Missing) as error:
                results[name] = str(error)
    return results


def is_rolling_out(world):
    """Return whether an update may still replace the containers that run."""
    try:
        statuses = [deployment["status"] for deployment in world.objects("deployments.apps")]
    except Missing:
        return False
    return any(status.get("updatedReplicas") != status.get("replicas") for status in statuses)


def running_shops(world):
    shops = []
    for machine in world.machines():
        if machine["status"] != "running" or not machine["docker_socket"]:  # a hollow node has none
            continue
        engine = world.on(machine["name"])
        for container in engine.containers(all=False):
            is_shop = container.state == "running" and "shop.py" in " ".join(container.command)
            if is_shop and (name := workload_of(world, container)):
                shops.append((name, engine, container))
    return shops


def pod_of(world, container):
    pods = world.objects("pods", container.labels[NAMESPACE])
    return next((pod for pod in pods if pod["metadata"]["name"] == container.labels[POD]), None)


def desired_tasks(world, service):
    """Return the IDs of the tasks that should run, according to any manager."""
    for machine in world.machines():
        with suppress(Missing, LabkitError):  # it is down, or no manager
            tasks = world.on(machine["name"]).tasks(service)
            return {task.id for task in tasks if task.details["DesiredState"] == "running"}
    return set()


def workload_of(world, container):
    """Return the name that a container shares with its replicas, or "" if it is being deleted."""
    if service := container.labels.get(SERVICE):
        return service if container.labels[TASK] in desired_tasks(world, service) else ""
    if POD not in container.labels:
        return container.name
    pod = pod_of(world, container)
    if pod is None or "deletionTimestamp" in pod["metadata"]:
        return ""
    owner = dig(pod, "metadata", "ownerReferences", 0, "name", default=container.labels[POD])
    return f"{owner}/{container.labels['io.kubernetes.container.name']}"


def use_shop(world, engine, container):
    """Raise ShopError unless the shop works. Its orders are then as the lesson left them."""
    post_order(engine, container)
    if has_restarted(world, container):  # each further crash would double the kubelet's back-off
        withdraw_orders(engine, container)
        return
    # A swarm's new task may get another node's volume.
    must_keep_orders = has_volume(container) and SERVICE not in container.labels
    if not must_keep_orders:
        withdraw_orders(engine, container)
    engine, container = restart(world, engine, container)
    post_order(engine, container)
    count = withdraw_orders(engine, container)
    if must_keep_orders and count != "2":
        raise ShopError(f"after an order, a restart and another order, its volume has: {count}")


def restart(world, engine, container):
    """Return the engine and the container in which the shop runs after a restart."""
    if POD not in container.labels and SERVICE not in container.labels:
        engine._docker.read("POST", f"/containers/{container.id}/restart", query={"t": "2"})
        return engine, container
    name, was_ready = workload_of(world, container), is_ready(world, container)
    earlier = {shop.id for _, _, shop in running_shops(world)}
    engine._docker.read("POST", f"/containers/{container.id}/kill")

    def successor():
        for workload, node, shop in running_shops(world):
            is_new = workload == name and shop.id not in earlier
            is_same_pod = shop.labels.get(POD) == container.labels.get(POD)
            if is_new and is_same_pod and (is_ready(world, shop) or not was_ready):
                return node, shop
        return None

    if replacement := wait_until(successor, TIMEOUT_S, every_s=0.5):
        return replacement
    raise ShopError("it does not come back after a crash")


def is_ready(world, container):
    if POD not in container.labels:
        return dig(container.details, "State", "Health", "Status", default="healthy") == "healthy"
    return status_in_pod(world, container).get("ready")


def has_restarted(world, container):
    return POD in container.labels and status_in_pod(world, container).get("restartCount")


def status_in_pod(world, container):
    for status in dig(pod_of(world, container), "status", "containerStatuses", default=[]):
        if status.get("containerID", "").endswith(container.id):
            return status
    return {}


def withdraw_orders(engine, container):
    return engine.exec(container.id, ["python", "-Sc", WITHDRAW]).output.strip()


def post_order(engine, container):
    def request():
        return engine.exec(container.id, ["python", "-Sc", POST]).stdout

    def logged_orders():
        return engine.logs(container.id).count("POST /orders")

    earlier = logged_orders()
    reply = wait_until(request, TIMEOUT_S, every_s=0.3)
    if f"ordered {ORDER}" not in reply:
        status = reply.partition("\n")[0] or "no answer"
        raise ShopError(f"an order gets {status}; the log ends: {engine.logs(container.id)[-300:]}")
    if not wait_until(lambda: logged_orders() > earlier, 5, every_s=0.1):
        raise ShopError("its log does not show the order")


def has_volume(container):
    directory = container.env.get("DATA_DIR", "/data")
    mounts = container.details["Mounts"]
    return any(mount["Destination"] == directory and mount["Type"] != "tmpfs" for mount in mounts)

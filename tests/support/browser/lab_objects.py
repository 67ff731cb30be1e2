"""Compares the objects in a view's picture with those that the lab's own APIs list."""

from labkit.client import Client, LabClient
from labkit.client.selection import Selection

PICTURE = """view => {
  const picture = view.querySelector('.lkv-picture');
  const drawn = [...picture.querySelectorAll('[data-id], [data-key]')];
  return {
    name: view.ariaLabel,
    text: view.querySelector('.lkv-title').textContent + picture.textContent,
    keys: drawn.map(({ dataset }) => dataset.id ?? dataset.key),
    servers: [...picture.querySelectorAll('.lkr-node')].map(({ dataset }) => dataset.id),
  };
}"""


def differences(view, command, paths):
    """Return what a live view of `command` lacks, and what it has that the lab has not."""
    picture, lab = view.evaluate(PICTURE), LabClient(Selection(paths))
    name, *words = (word for word in command.split()[2:] if not word.startswith("--"))
    nodes = lab.json("GET", "/v1/nodes")
    if name == "raft":
        managers = {node["name"] for node in nodes if node["name"].startswith("manager")}
        return sorted(managers ^ set(picture["servers"]))
    if name == "cluster":
        return _swarm_differences(picture, nodes)
    if name == "objects":
        return _kubernetes_differences(picture, lab)
    containers = _container_names(nodes)
    if name == "overlay":
        expected = {*containers, "worker-1", "worker-2"} if "tunnel0" in picture["text"] else words
    elif name == "layers":
        expected = containers & set(words[:1])  # only one of its pictures has the second
    else:
        expected = containers if words == ["all"] else containers & set(words)
    return sorted(name for name in expected if name not in picture["text"])


def _engines(nodes):
    running = [node for node in nodes if node["status"] == "running"]
    return {
        node["name"]: Client(Selection.from_environment(), f"unix://{node['docker_socket']}")
        for node in running
    }


def _container_names(nodes):
    listings = [engine.json("GET", "/containers/json") for engine in _engines(nodes).values()]
    return {container["Names"][0][1:] for listing in listings for container in listing}


def _swarm_differences(picture, nodes):
    managers = [engine for name, engine in _engines(nodes).items() if name.startswith("manager")]
    if not managers:
        return []
    manager, keys = managers[0], set(picture["keys"])
    members = {f"n{node['ID']}" for node in manager.json("GET", "/nodes")}
    tasks = manager.json("GET", "/tasks")
    running = {
        f"t{task['ID']}"
        for task in tasks
        if task["DesiredState"] == task["Status"]["State"] == "running"
    }
    drawn_tasks = {key for key in keys if key.startswith("t")}
    return sorted(((members | running) - keys) | (drawn_tasks - {f"t{t['ID']}" for t in tasks}))


def _kubernetes_differences(picture, lab):
    pods, nodes = (lab.json("GET", f"/v1/kube/objects/{kind}") for kind in ("pods", "nodes"))
    owned = [pod for pod in pods if pod["metadata"].get("labels", {}).get("app") == "shop"]
    keys = picture["keys"]
    missing = [
        obj["metadata"]["name"] for obj in owned + nodes if obj["metadata"]["uid"] not in keys
    ]
    uids = {pod["metadata"]["uid"] for pod in pods}
    deletable = [key for key in keys if key.startswith("delete ")]
    return missing + [key for key in deletable if key.removeprefix("delete ") not in uids]

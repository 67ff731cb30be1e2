"""A beginner's version: long loops, flags, prints, a new list for each Pod, the status first."""

from labkit.controller import NEW, KubeError, Write


def millicores(text):
    return int(text[:-1]) if text[-1] == "m" else int(text) * 1000


def mebibytes(text):
    return int(text[:-2]) * {"Ki": 1 / 1024, "Mi": 1, "Gi": 1024}[text[-2:]]


def is_allowed(spec, node):
    ok = True
    for key in spec.get("nodeSelector", {}):
        if node["metadata"]["labels"].get(key) != spec["nodeSelector"][key]:
            ok = False
    for taint in node["spec"].get("taints", []):
        tolerated = taint["effect"] == "PreferNoSchedule"
        for t in spec.get("tolerations", []):
            key_ok = t.get("key") in (None, taint["key"])
            effect_ok = t.get("effect") in (None, taint["effect"])
            value_ok = t.get("operator") == "Exists" or t.get("value") == taint.get("value")
            if key_ok and effect_ok and value_ok:
                tolerated = True
        ok = ok and tolerated
    return ok


def schedule(api):
    pods = sorted(api.get("/api/v1/pods")["items"], key=lambda p: p["spec"].get("priority", 0))
    for pod in reversed(pods):
        if pod["spec"].get("nodeName") or pod["spec"]["schedulerName"] != "my-scheduler":
            continue
        best, best_score = None, -1
        for node in api.get("/api/v1/nodes")["items"]:
            cpu = all_cpu = millicores(node["status"]["allocatable"]["cpu"])
            memory = all_memory = mebibytes(node["status"]["allocatable"]["memory"])
            containers = list(pod["spec"]["containers"])
            for other in api.get("/api/v1/pods")["items"]:
                is_here = other["spec"].get("nodeName") == node["metadata"]["name"]
                if is_here and other["status"]["phase"] in ("Pending", "Running"):
                    containers += other["spec"]["containers"]
            for container in containers:
                cpu -= millicores(container["resources"].get("requests", {}).get("cpu", "0"))
                memory -= mebibytes(container["resources"].get("requests", {}).get("memory", "0Mi"))
            score = cpu / all_cpu + memory / all_memory
            print(pod["metadata"]["name"], node["metadata"]["name"], score)
            if is_allowed(pod["spec"], node) and cpu >= 0 and memory >= 0 and score >= best_score:
                best, best_score = node["metadata"]["name"], score
        if best is not None:
            name = pod["metadata"]["name"]
            path = "/api/v1/namespaces/" + pod["metadata"]["namespace"] + "/pods/" + name
            try:
                api.post(path + "/binding", {"metadata": {"name": name}, "target": {"name": best}})
            except KubeError as error:
                print(error.code)


def reconcile(view, key, now):
    podset = view.value(key)
    if podset is None:
        return []
    parent, active, names, writes = podset["metadata"], [], [], []
    for pod in view.every("pods"):
        names.append(pod.value["metadata"]["name"])
        if pod.value["metadata"].get("deletionTimestamp"):
            continue
        if pod.value.get("status", {}).get("phase") in ["Failed", "Succeeded"]:
            continue
        for owner in pod.value["metadata"].get("ownerReferences", []):
            if owner["uid"] == parent["uid"]:
                active.append(pod.key)
    print(active)
    if "status" not in podset or podset["status"]["replicas"] != len(active):
        podset["status"] = {"replicas": len(active)}
        writes.append(Write(key, podset, view.get(key).revision))
    while len(active) > podset["spec"]["replicas"]:
        writes.append(Write(active.pop(), None))
    for number in range(100):
        name = parent["name"] + "-" + str(number)
        if name not in names and len(active) < podset["spec"]["replicas"]:
            owner = {"apiVersion": podset["apiVersion"], "kind": "PodSet", "controller": True}
            owner.update(name=parent["name"], uid=parent["uid"])
            template = podset["spec"]["template"]
            metadata = dict(template["metadata"], name=name, ownerReferences=[owner])
            active.append("pods/" + parent["namespace"] + "/" + name)
            writes.append(Write(active[-1], dict(template, metadata=metadata), NEW))
    return writes

"""The requirements, waits and outcomes of chapter 18, and the answers that test them."""

import base64
import json
import re
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_output,
    expect_pod_running,
    parse_quantity,
    selector_matches,
)

chapter = Chapter()
chapter.retire("0bdfa55e 812a94f3")
chapter.retire("2fb5153a")
chapter.retire("10c185e2 1de60cc5 1e538de7 35f5bef3 3d5110c5 70675836 76088ba2 89a31db3 aa3b6e88")
chapter.retire("b673dd1a d01173d3 d755dbb2 e705777f eb8dabd5 f19db590")
chapter.retire("32ddbb4b 85cf0715 d5d469a0 e37c4ed6")
chapter.retire("612bbc5d 6d7a988f c07b5e19")


def variables_of_login(world: Attempt) -> dict[str, Any]:
    container = world.object("pods", "login")["spec"]["containers"][0]
    return {variable["name"]: variable for variable in container.get("env", [])}


def ledger(world: Attempt) -> Any:
    return world.object("persistentvolumeclaims", "ledger")


# -- Part 18.1 ------------------------------------------------------------------------------------


step = chapter.step(
    "Task 18.1a",
    hint="Save the file, and run `%kubectl apply -f settings.yaml`.",
    right=["!sed -i s/Bonjour/Salut/ settings.yaml\n%kubectl replace -f settings.yaml"],
)


@step.check(
    title="the file and the ConfigMap have the greeting Salut",
    wrong=["%kubectl get -f settings.yaml", "!sed -i s/Bonjour/Salut/ settings.yaml"],
)
def has_new_greeting(world: Attempt) -> Iterator[Verdict]:
    line = world.run("grep greeting settings.yaml")
    yield expect_output(line, "Salut", hint="Change the file, and save it.")
    greeting = dig(world.object("configmaps", "shop"), "data", "greeting")
    yield expect_equal(greeting, "Salut", hint="The cluster changes when you apply the file.")


# Where does the running container see the new value, after a short delay?
step = chapter.step(
    "changed configmap",
    waits=[
        Wait(
            "the kubelet to see the change",
            "kubectl exec shop -- cat /settings/greeting",
            until="Salut",
            timeout_s=120,
        ).before_line("grep GREETING")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if "GREETING=Bonjour" in world.output and "Salut" in world.output:
        return "only in the file"
    return None


chapter.step(
    "stale kiosk",
    waits=[
        Wait("the kiosk to start", "kubectl logs kiosk", until="listens").before_line("patch"),
        Wait(
            "the kubelet to see the change",
            "kubectl exec shop -- cat /settings/greeting",
            until="Bonsoir",
            timeout_s=120,
        ).before_line("exec shop"),
    ],
)

# Both Pods run the same program, but only the shop says `Bonsoir`. What is your guess about …
step = chapter.step(
    "examine kiosk",
    hint="Which command prints a long report about a Pod?",
    right=["get pod kiosk -o yaml"],
)


@step.check(
    title="the output shows the kiosk's mounts", wrong=["get pod kiosk", "describe configmap shop"]
)
def shows_mounts(world: Attempt) -> Verdict:
    return expect(
        "kiosk" in world.output and "Mounts" in world.output,
        expected="the details of the Pod kiosk",
        found="other output",
        hint="`describe` and `get -o yaml` show a Pod's variables, mounts and volumes.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    if re.search('subPath|path="greeting"', world.output):
        return "it mounts the ConfigMap in another way"
    return None


REPLACE_KIOSK = "%kubectl replace --force -f kiosk.yaml"

step = chapter.step(
    "Task 18.1",
    hint="Compare the kiosk's `volumeMounts` with those of the shop. Two lines differ.",
    right=[f"!sed 's/^  name: shop/  name: kiosk/' shop.yaml > kiosk.yaml\n{REPLACE_KIOSK}"],
)


@step.check(
    title="the kiosk reads its greeting from a mount that follows the ConfigMap",
    wait_s=30,
    wrong=[
        f"!cp delivery/kiosk.yaml .\n{REPLACE_KIOSK}",
        f"!sed /subPath/d delivery/kiosk.yaml > kiosk.yaml\n{REPLACE_KIOSK}",
    ],
)
def follows_config_map(world: Attempt) -> Iterator[Verdict]:
    spec = world.object("pods", "kiosk")["spec"]
    container = spec["containers"][0]
    sources = {item["name"]: dig(item, "configMap", "name") for item in spec.get("volumes", [])}
    files = []
    for entry in container.get("volumeMounts", []):
        if sources[entry["name"]] == "shop" and not entry.get("subPath"):
            directory = entry["mountPath"].rstrip("/")
            files.append(f"{directory}/greeting")
    yield expect(
        files,
        expected="a mount of the whole ConfigMap shop",
        found="none",
        final=True,
        hint="With `subPath`, a new Pod gets today's greeting, and misses the next change.",
    )
    variables = {item["name"]: item.get("value") for item in container.get("env", [])}
    path = variables.get("MESSAGE_FILE")
    yield expect(
        path in files,
        expected=f"the greeting at MESSAGE_FILE ({path})",
        found=f"it is at {files[0]}",
        final=True,
        hint="Without `subPath`, `mountPath` is the directory in which the files appear.",
    )
    greeting = dig(world.object("configmaps", "shop"), "data", "greeting")
    yield expect_output(world.run("kubectl exec kiosk -- wget -qO- localhost:8080"), greeting)


# -- Part 18.2 ------------------------------------------------------------------------------------


# The output does not show `hunter2`. Can a reader of this output recover the password?
step = chapter.step("decode secret")


@step.outcome
def _(world: Attempt) -> str | None:
    return "yes" if "hunter2" in world.output else None


# Gap: stringData:
step = chapter.step(
    "plain secret",
    hint="Write one of the two fields, and the key with its value indented below it.",
    mistakes={
        r"^data:[\s\S]*hunter2": (
            "Values under `data` must be base64-encoded, and `hunter2` is plain text."
        ),
        r"^stringData:[\s\S]*aHV": (
            "The API server encodes the values under `stringData`, so this one is encoded twice."
        ),
    },
    right=["data:\n  password: aHVudGVyMg==", "stringData: {password: hunter2}"],
    failing=["data:\n  password: hunter2"],
)


@step.check(
    title="the Secret plain holds the password", wrong=["stringData:\n  password: aHVudGVyMg=="]
)
def holds_password(world: Attempt) -> Iterator[Verdict]:
    data = json.loads(world.read("kubectl get secret plain -o json")).get("data") or {}
    yield expect_in("password", list(data))
    password = base64.b64decode(data["password"]).decode(errors="replace")
    yield expect_equal(
        repr(password),
        "'hunter2'",
        hint="The value must be encoded exactly once, without a newline.",
    )


step = chapter.step(
    "Task 18.2",
    hint="You need an env list with one entry. `%kubectl explain "
    "pod.spec.containers.env.valueFrom` lists the sources of a value.",
    mistakes={
        "configMapKeyRef": (
            "`configMapKeyRef` looks for a ConfigMap named `plain`. Secrets have their own field."
        )
    },
    right=["env: [{name: DB_PASSWORD, valueFrom: {secretKeyRef: {key: password, name: plain}}}]"],
)


@step.check(
    title="the container has the variable DB_PASSWORD",
    wrong=["envFrom: [{secretRef: {name: plain}}]"],
)
def has_variable(world: Attempt) -> Verdict:
    hint = ""
    if "envFrom" in world.typed:
        hint = "`envFrom` names each variable after its key. To choose the name, use an `env` list."
    return expect_in("DB_PASSWORD", list(variables_of_login(world)), hint=hint)


@step.check(
    title="its value comes from the Secret plain",
    wrong=[
        "env:\n        - name: DB_PASSWORD\n          value: hunter2",
        """
        env:
                - name: DB_PASSWORD
                  valueFrom: {configMapKeyRef: {name: plain, key: password}}
        """,
    ],
)
def reads_secret(world: Attempt) -> Verdict:
    variable = variables_of_login(world)["DB_PASSWORD"]
    hint = ""
    if "value" in variable:
        hint = (
            "`value` would put the password into the manifest. `%kubectl explain "
            "pod.spec.containers.env.valueFrom` lists the other sources."
        )
    return expect(
        dig(variable, "valueFrom", "secretKeyRef", "name") == "plain",
        expected="a reference to the Secret plain",
        found=json.dumps(variable),
        hint=hint,
    )


@step.check(
    title="the process sees the password",
    wait_s=15,
    wrong=[
        """
        env:
                - name: DB_PASSWORD
                  valueFrom:
                    secretKeyRef: {name: plain, key: DB_PASSWORD}
        """
    ],
)
def sees_password(world: Attempt) -> Iterator[Verdict]:
    key = variables_of_login(world)["DB_PASSWORD"]["valueFrom"]["secretKeyRef"]["key"]
    yield expect_equal(
        key, "password", final=True, hint="`key` is the name of the key in the Secret."
    )
    yield expect_pod_running(world, "login")
    yield expect_output(world.run("kubectl exec login -- sh -c 'echo $DB_PASSWORD'"), "hunter2")


# -- Part 18.3 ------------------------------------------------------------------------------------


FOR_BOOK = Wait(
    "the shop to answer",
    "kubectl exec deployment/book -- wget -qO- localhost:8080/ready",
    until="^ready",
)

# First the process crashes, and the kubelet restarts the container. Then you delete the Pod, …
step = chapter.step(
    "emptydir lifetime",
    waits=[
        Wait(
            "the kubelet to restart the container",
            "kubectl get pods -l app=book",
            until="1/1 +Running +[1-9]",
        ).before_line("/orders"),
        FOR_BOOK.before_line("/orders"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    restarted, _, replaced = world.output.partition("deleted")
    if "tea" in restarted.splitlines() and "no orders" in replaced:
        return "when the Pod is replaced"
    return None


CLAIM = """apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: orders}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20M}}"""

step = chapter.step(
    "Task 18.3a",
    hint="Each dot in `resources.requests.storage` is one more level of indentation. "
    "`%kubectl explain pvc.spec` describes the fields.",
    mistakes={
        r"kind: PersistentVolume\s": "That kind is the storage itself. You need a claim.",
        r"resources\.requests": "In a manifest, write each of the three words on its own line.",
        r"accessModes: *Read": "`accessModes` is a list, also with one item: `[ReadWriteOnce]`.",
    },
    right=[CLAIM, CLAIM.replace("20M", "1Gi") + "\n  volumeMode: Filesystem"],
    failing=[
        CLAIM.replace("VolumeClaim", "Volume"),
        CLAIM.replace("resources: {requests: {storage: 20M}}", "resources.requests.storage: 20M"),
        CLAIM.replace("[ReadWriteOnce]", "ReadWriteOnce"),
    ],
)


def orders_spec(world: Attempt) -> Any:
    return world.object("persistentvolumeclaims", "orders")["spec"]


@step.check(
    title="the claim orders has room for the orders",
    wrong=[CLAIM.replace("20M", "1Mi"), CLAIM.replace("20M", "20m")],
)
def has_room(world: Attempt) -> Verdict:
    size = orders_spec(world)["resources"]["requests"]["storage"]
    hint = "10,000 orders of 1,000 bytes are 10 MB."
    if size.endswith("m") or size.isdecimal():
        hint = "`Mi` means mebibytes, and `m` thousandths of a byte. A plain number means bytes."
    return expect(parse_quantity(size) >= 10**7, expected="10 MB or more", found=size, hint=hint)


@step.check(
    title="it would work in any cloud",
    wrong=[
        CLAIM.replace("Once", "Many"),
        f"{CLAIM}\n  storageClassName: fast",
        f"{CLAIM}\n  storageClassName: standard",
    ],
)
def is_portable(world: Attempt) -> Iterator[Verdict]:
    modes = orders_spec(world)["accessModes"]
    yield expect(
        modes in (["ReadWriteOnce"], ["ReadWriteOncePod"]),
        expected="an access mode for one writer",
        found=", ".join(modes),
        hint="One Pod runs on one node, and must write. Few disks allow several nodes.",
    )
    # The API server adds the default class, so only the file shows whether the learner named one.
    named = re.search(r"(?m)^[^#\n]*(storageClassName.*)", world.run("cat claim.yaml").stdout)
    yield expect(
        not named,
        expected="no class in claim.yaml",
        found=named[1] if named else "",
        hint="Another cluster may have no class of that name. Without one, you get the default.",
    )


# %kubectl get storageclass,pvc,pv
chapter.step(
    "list claims", waits=[Wait("the provisioner", "kubectl get pvc orders", until="Bound")]
)


BOOK = """
%%kubectl apply -f -
apiVersion: apps/v1
kind: Deployment
metadata:
  name: book
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: book}
  template:
    metadata:
      labels: {app: book}
    spec:
      securityContext: {fsGroup: 1000}
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: orders
      containers:
        - name: book
          image: shop:1
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /ready, port: http}, periodSeconds: 1}
          volumeMounts:
            - {name: data, mountPath: /data}
"""

step = chapter.step(
    "Task 18.3",
    hint="`strategy` is beside `replicas`. `securityContext` and `volumes` are beside "
    "`containers`. See `%kubectl explain pod.spec.volumes.persistentVolumeClaim`.",
    right=[re.sub(r" +readinessProbe.*\n", "", BOOK)],
)


def book(world: Attempt) -> Any:
    return world.object("deployments.apps", "book")


@step.check(
    title="the Deployment book asks for one Pod of shop:1, labeled app: book",
    wrong=[BOOK.replace("app: book", "app: shop")],
)
def asks_for_one(world: Attempt) -> Iterator[Verdict]:
    spec = book(world)["spec"]
    yield expect_equal(spec["replicas"], 1, hint="Only one replica may write to the files.")
    yield expect_equal(dig(spec, "template", "metadata", "labels", "app"), "book")
    yield expect_equal(dig(spec, "template", "spec", "containers", 0, "image"), "shop:1")


@step.check(
    title="the claim orders is mounted at /data",
    wrong=[BOOK.replace("orders", "data"), BOOK.replace("/data", "/orders")],
)
def mounts_claim(world: Attempt) -> Iterator[Verdict]:
    pod = book(world)["spec"]["template"]["spec"]
    volumes = {volume["name"]: volume for volume in pod.get("volumes", [])}
    mounts = {
        mount["mountPath"].rstrip("/"): mount
        for mount in pod["containers"][0].get("volumeMounts", [])
    }
    yield expect_in("/data", list(mounts), hint="List the volume under `volumeMounts`.")
    claim = dig(volumes, mounts["/data"]["name"], "persistentVolumeClaim", "claimName")
    yield expect_equal(claim or "no claim", "orders", hint="`claimName` names the claim.")


@step.check(
    title="an update stops the old Pod first", wrong=[BOOK.replace("Recreate", "RollingUpdate")]
)
def recreates(world: Attempt) -> Verdict:
    return expect_equal(
        book(world)["spec"]["strategy"]["type"], "Recreate", hint="Set `spec.strategy.type`."
    )


@step.check(
    title="the Pod runs, with the group 1000 for its volume",
    wait_s=30,
    wrong=[BOOK.replace("fsGroup", "runAsGroup")],
)
def runs_with_group(world: Attempt) -> Iterator[Verdict]:
    group = dig(book(world), "spec", "template", "spec", "securityContext", "fsGroup")
    yield expect_equal(
        group, 1000, hint="Set `fsGroup` in the Pod's `securityContext`.", final=True
    )
    ready = dig(book(world), "status", "readyReplicas", default=0)
    yield expect_equal(f"{ready} ready", "1 ready", look="%kubectl describe pods -l app=book")


# %kubectl rollout status deployment/book --timeout=60s
chapter.step(
    "open order book",
    waits=[
        FOR_BOOK.before_line("/orders"),
        Wait("the port to open", "lab kube service book", until="^http").before_line("%lab open"),
    ],
)


# %kubectl delete pod -l app=book
chapter.step("replace book", waits=[FOR_BOOK.before_line("/orders")])


# You delete the claim while the Pod is using it. What happens to the data?
step = chapter.step("delete used claim")


@step.outcome
def _(world: Attempt) -> str | None:
    if "Terminating" in world.output and "tea" in world.output.splitlines():
        return "it stays until the Pod is deleted"
    return None


# -- Part 18.4 ------------------------------------------------------------------------------------


# You delete `db-0`. What replaces it?
step = chapter.step(
    "stateful replacement",
    waits=[
        Wait("the replacement to start", "kubectl get pod db-0", until="1/1").before_line(
            "rollout status"
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return "db-0, with the old volume" if "tea" in world.output.splitlines() else None


chapter.step(
    "pod dns name",
    waits=[
        Wait(
            "the cluster DNS",
            "kubectl exec client -- timeout 2 wget -qO- "
            "http://db-1.db.default.svc.cluster.local:8080/hostname",
            until="^db-1",
        )
    ],
)


def mount(claim: str, options: str = "mountPath: /data, readOnly: true") -> str:
    return (
        f"volumeMounts: [{{name: book, {options}}}]\n"
        f"  volumes: [{{name: book, persistentVolumeClaim: {{claimName: {claim}}}}}]"
    )


step = chapter.step(
    "Task 18.4",
    hint="What has outlived the StatefulSet, and which replica took the order? The Pod "
    "`checkout` in part 2 mounts a volume that it cannot change.",
    right=[mount("data-db-0, readOnly: true", "mountPath: /data")],
)


@step.check(
    title="the Pod audit uses the storage that has the order",
    hint=(
        "Any Pod can use an existing claim, as `book` did in part 3.",
        "A StatefulSet names each claim after its template and its Pod.",
    ),
    wrong=[mount("data"), mount("data-db-1")],
)
def uses_first_claim(world: Attempt) -> Verdict:
    volumes = world.object("pods", "audit")["spec"].get("volumes", [])
    claims = {dig(volume, "persistentVolumeClaim", "claimName") for volume in volumes} - {None}
    hint = "`%kubectl get pvc` lists the claims that exist."
    if "data-db-1" in claims:
        hint = "A StatefulSet does not copy data between its replicas."
    return expect(
        "data-db-0" in claims,
        expected="the claim of the replica that took the order",
        found=", ".join(sorted(claims)) or "no claim",
        hint=hint,
    )


@step.check(
    title="its page /orders shows the order for tea",
    wait_s=45,
    wrong=[mount("data-db-0", "mountPath: /orders, readOnly: true")],
)
def shows_order(world: Attempt) -> Iterator[Verdict]:
    yield expect_pod_running(world, "audit")
    result = world.run("kubectl exec audit -- wget -qO- localhost:8080/orders")
    yield expect_output(result)
    yield expect(
        "tea" in result.stdout.split(),
        expected="tea",
        found=result.stdout.strip(),
        final=True,
        hint="In which directory does the shop look for its orders?",
    )


@step.check(
    title="the volume is read-only",
    hint="See `%kubectl explain pod.spec.containers.volumeMounts`.",
    wrong=[mount("data-db-0", "mountPath: /data")],
)
def is_read_only(world: Attempt) -> Iterator[Verdict]:
    spec = world.object("pods", "audit")["spec"]
    volumes = {volume["name"]: volume for volume in spec["volumes"]}
    for entry in spec["containers"][0]["volumeMounts"]:
        if claim := volumes[entry["name"]].get("persistentVolumeClaim"):
            yield expect(
                entry.get("readOnly") or claim.get("readOnly"),
                expected="a read-only mount",
                found=f"{entry['mountPath']} is writable",
                hint="A POST to `/orders` would add to the evidence.",
            )


# -- Part 18.5 ------------------------------------------------------------------------------------


# %kubectl get pvc/treasure pod/pirate
chapter.step(
    "pending claim",
    waits=[Wait("the claim to be examined", "kubectl describe pvc treasure", until="not found")],
)


step = chapter.step(
    "Task 18.5",
    hint="A manifest needs apiVersion, kind, metadata and spec. `%kubectl explain pvc.spec` "
    "lists the fields of the spec.",
    mistakes={
        r"kind: PersistentVolume\s": (
            "That kind is the storage itself. You need a claim, which requests storage."
        ),
        "capacity": (
            "A PV has a `capacity`. A claim states its size under `resources.requests.storage`."
        ),
    },
    right=[
        """
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: ledger}
        spec:
          accessModes: [ReadWriteOnce]
          resources: {requests: {storage: 50Mi}}
        """
    ],
    failing=[
        """
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: ledger}
        spec:
          storageClassName: standard
          accessModes: [ReadWriteOnce]
          capacity: {storage: 50Mi}
        """,
        """
        apiVersion: v1
        kind: PersistentVolume
        metadata: {name: ledger}
        spec:
          storageClassName: standard
          accessModes: [ReadWriteOnce]
          resources: {requests: {storage: 50Mi}}
        """,
    ],
)


@step.check(
    title="the claim ledger uses the class standard",
    wrong=[
        """
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: ledger}
        spec:
          storageClassName: gold
          accessModes: [ReadWriteOnce]
          resources: {requests: {storage: 50Mi}}
        """
    ],
)
def has_class(world: Attempt) -> Verdict:
    return expect_equal(
        ledger(world)["spec"].get("storageClassName"),
        "standard",
        hint="The field is `storageClassName`.",
    )


@step.check(
    title="it requests 50Mi",
    wrong=[
        """
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: ledger}
        spec:
          storageClassName: standard
          accessModes: [ReadWriteOnce]
          resources: {requests: {storage: 50M}}
        """
    ],
)
def has_size(world: Attempt) -> Verdict:
    size = ledger(world)["spec"]["resources"]["requests"]["storage"]
    hint = ""
    if not size.endswith("Mi"):
        hint = "`Mi` means mebibytes, `M` means megabytes, and `m` means thousandths of a byte."
    return expect(size in ("50Mi", "52428800"), expected="50Mi", found=size, hint=hint)


@step.check(
    title="its access mode is ReadWriteOnce",
    wrong=[
        """
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata: {name: ledger}
        spec:
          storageClassName: standard
          accessModes: [ReadWriteMany]
          resources: {requests: {storage: 50Mi}}
        """
    ],
)
def has_access_mode(world: Attempt) -> Verdict:
    return expect_equal(ledger(world)["spec"]["accessModes"], ["ReadWriteOnce"])


@step.check(
    title="it is bound",
    wait_s=20,
    wrong=[
        """
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata:
          name: ledger
        spec:
          volumeName: gold-1
          storageClassName: standard
          accessModes: [ReadWriteOnce]
          resources:
            requests: {storage: 50Mi}
        """
    ],
)
def is_bound(world: Attempt) -> Verdict:
    claim = ledger(world)
    return expect_equal(
        dig(claim, "status", "phase"),
        "Bound",
        look="%kubectl describe pvc ledger",
        final="volumeName" in world.typed,
    )


# -- Part 18.6 ------------------------------------------------------------------------------------


# %host --node kube-2 chown 1000:1000 /srv/gold-1
chapter.step(
    "directory owner", waits=[Wait("the shop to start", "kubectl logs pirate", until="listens")]
)


GOLD = "storageClassName: gold"
ON_FIRST_NODE = (
    "nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: "
    "[{key: kubernetes.io/hostname, operator: In, values: [kube-1]}]}]}}"
)

step = chapter.step(
    "Task 18.6",
    hint="Which two fields of `gold-1` are missing here?",
    right=[f"{ON_FIRST_NODE}\n  {GOLD}"],
)


@step.check(title="the volume gold-2 has the class gold", wrong=[ON_FIRST_NODE])
def is_gold(world: Attempt) -> Verdict:
    spec = world.object("persistentvolumes", "gold-2", "")["spec"]
    return expect_equal(spec.get("storageClassName"), "gold", hint="Set `storageClassName`.")


@step.check(
    title="its Pods can run only on kube-1",
    wrong=[
        GOLD,
        f"{GOLD}\n  {ON_FIRST_NODE.replace('kube-1', 'kube-2')}",
        f"{GOLD}\n  {ON_FIRST_NODE.replace('kube-1', 'kube-2').replace(': In', ': NotIn')}",
    ],
)
def is_on_first_node(world: Attempt) -> Verdict:
    volume = world.object("persistentvolumes", "gold-2", "")
    terms = dig(volume, "spec", "nodeAffinity", "required", "nodeSelectorTerms", default=[{}])
    nodes = {n["metadata"]["name"]: n["metadata"]["labels"] for n in world.objects("nodes", "")}
    nodes["a node that joins later"] = {**nodes["kube-2"], "kubernetes.io/hostname": "new"}
    allowed = []
    for name, labels in nodes.items():
        if any(selector_matches(term, labels) for term in terms):
            allowed.append(name)
    return expect_equal(allowed, ["kube-1"], hint="`nodeAffinity` says which nodes have the files.")

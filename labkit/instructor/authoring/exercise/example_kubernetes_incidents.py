"""A till gets no price from the Service stock. Each student's seed selects one variant.

Students can read this file, without its comments. labkit's manual explains it in incidents.md.
"""

from collections.abc import Mapping
from random import Random

from labkit.checks import Verdict, expect
from labkit.incidents import App, Evidence, Incident, Scene, Variant, goal

# A placeholder such as <app> has another value for each student. <app> is also the namespace.
MANIFEST = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: stock}
spec:
  selector:
    matchLabels: {app: stock}
  template:
    metadata:
      labels: {app: stock}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: stock
          image: busybox
          imagePullPolicy: IfNotPresent
          command: [sh, -c, "echo <item> <price> > /tmp/price && httpd -f -p <port> -h /tmp"]
---
apiVersion: v1
kind: Service
metadata: {name: stock}
spec:
  selector: {app: stock}
  ports:
    - {port: 80, targetPort: <port>}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: till}
spec:
  selector:
    matchLabels: {app: till}
  template:
    metadata:
      labels: {app: till}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: till
          image: busybox
          imagePullPolicy: IfNotPresent
          command: [sleep, 1d]
"""
ASK = "timeout 3 wget -qO- http://stock/price"


def draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    """Return further placeholders. After a release, add new ones only at the end."""
    return {"ticket": random.randrange(10_000, 100_000)}


# A change of a Service takes a moment to reach the nodes, so the goal is tried for a while.
@goal("The till gets the price from http://stock/price", wait_s=10)
def gets_price(app: App) -> Verdict:
    page = app.exec("till", ASK)
    # What a verdict says is shown at each Check, so it must not give the cause away.
    return expect(app.fill("<item> <price>") in page.stdout, expected="", found="it gets none")


@goal("That price is the one in the file /tmp/price of the Deployment stock")
def asks_stock(app: App) -> Verdict:
    """Refuse a shortcut, such as a second server that always gives the right answer."""
    app.exec("stock", "echo checked >> /tmp/price")
    page = app.exec("till", ASK)
    app.exec("stock", "sed -i /^checked$/d /tmp/price")
    return expect("checked" in page.stdout, expected="", found="a change there does not arrive")


VARIANTS = [
    # This fault is an edit of the files. Its repair is to undo that, and to deploy again.
    Variant(
        "wrong-port",
        report="Since we tidied up the manifests, the till shows no price.",
        breaks=gets_price,
        edit=("targetPort: <port>", "targetPort: <wrong_port>"),
        diagnose="kubectl describe service stock -n <app>",
        evidence=Evidence("To which port does the Service forward requests?", "<wrong_port>"),
        hint="Where does the Service send a request, and where does the stock server listen?",
        cause="The Service forwarded requests to a port on which nothing listens.",
    ),
    # This one is caused by a script, and is in no file that the student gets.
    Variant(
        "forgotten-selector",
        report="The night shift has closed its tickets, and now the till shows no price.",
        breaks=gets_price,
        after="""
            kubectl patch service stock -n <app> -p '{"spec":{"selector":{"fix":"t<ticket>"}}}'
        """,
        diagnose="kubectl get service stock -n <app> -o wide",
        evidence=Evidence("The night shift left a label's value behind. Which?", "t<ticket>"),
        hint="The stock server is ready. Which Pods does its Service select?",
        cause="The Service's selector had a further label, which no Pod has.",
        repair="""kubectl patch service stock -n <app> -p '{"spec":{"selector":{"fix":null}}}'""",
    ),
]

SCENE = Scene(
    platform="kubernetes",
    description="In the namespace <app>, the Deployment till gets a price from the Service stock.",
    files={"shop.yaml": MANIFEST},
    prepare="kubectl create namespace <app>",
    deploy="kubectl apply -n <app> -f shop.yaml",
    history="kubectl wait -n <app> --for=condition=Available deployment --all --timeout=90s",
    redeploy="kubectl apply -n <app> -f shop.yaml",
    visit="kubectl exec -n <app> deploy/till -- timeout 3 wget -qO- http://stock/price",
    first_hint="Follow a request: from the till to the Service, and from there to a Pod.",
    goals=[gets_price, asks_stock],
    variants=VARIANTS,
    draw=draw,
)

# exercise.toml lists the variants that students can get.
INCIDENTS = [Incident("example", SCENE)]

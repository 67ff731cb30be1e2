"""The checks of exercise 20."""

import re

from labkit.checks import Missing, check, expect

SERVICE = "deployment/vote"


def election(world):
    """Return the last election load test, and the vote counts before and after it."""
    loads = sorted(world.loads(SERVICE), key=lambda load: load["started_at"])
    last = max((n for n, load in enumerate(loads) if load["url"].endswith("/?tea")), default=None)
    if last is None:
        raise Missing(
            "a load test with votes", found="none", look="run the cells under Election day"
        )
    before = [votes for load in loads[:last] for votes in vote_counts(load)]
    after = [votes for load in loads[last + 1 :] for votes in vote_counts(load)]
    return loads[last], max(before, default=0), min(after, default=None)


def vote_counts(load):
    """Return the vote counts that the page reported during a load test."""
    matches = (re.fullmatch(r"(\d+) votes", text) for text in load["answers"])
    return [int(item[1]) for item in matches if item]


def thanked(load):
    return load["answers"].get("Thank you.", 0)


def image(obj):
    """Return the image of a Deployment or ReplicaSet."""
    return obj["spec"]["template"]["spec"]["containers"][0]["image"]


@check(
    title="Every confirmed vote was counted",
    points=3,
    cell="prepare",
    hint=[
        (
            "An emptyDir belongs to one Pod and is deleted with it. All replicas need the same "
            "persistent volume."
        ),
        (
            "Example of a claim spec: {accessModes: [ReadWriteMany], resources: {requests: "
            "{storage: 1Gi}}}. In the Pod: volumes: [{name: data, persistentVolumeClaim: "
            "{claimName: data}}]"
        ),
    ],
)
def counted(world):
    voters, before, after = election(world)
    more = 0 if after is None else after - before
    return expect(
        0 < thanked(voters) <= more,
        expected=f"{thanked(voters)} confirmed votes, all of them stored",
        found=f"{more} votes more than before"
        if after is not None
        else "no count after the election",
        look="%kubectl get pvc,pods",
    )


@check(
    title="At most one in fifty requests failed",
    points=4,
    cell="prepare",
    hint=[
        "%lab view rollout shows when requests failed, and what happened to the Pods at that time.",
        (
            "You need several replicas, a readiness probe, a preStop hook that delays shutdown, "
            "and a PodDisruptionBudget that limits evictions."
        ),
        (
            "Example for a container: readinessProbe: {httpGet: {path: /health, port: 8080}, "
            "periodSeconds: 1} and lifecycle: {preStop: {sleep: {seconds: 3}}}. For a budget: "
            "spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}"
        ),
    ],
)
def served(world):
    voters, _, _ = election(world)
    answered = voters["answered"] + voters["failed"]
    return expect(
        answered > 0 and (answered - thanked(voters)) * 50 <= answered,
        expected=f"at most {answered // 50} of {answered} requests fail",
        found=f"{answered - thanked(voters)} failed",
        look="%lab view rollout",
    )


@check(
    title="The working version is back",
    points=3,
    out_of=2,
    cell="evening",
    hint=[
        (
            "A Deployment keeps its earlier revisions. kubectl rollout history deployment/vote "
            "lists them."
        ),
        "Example: %kubectl rollout undo deployment/web --to-revision=3",
    ],
)
def back(world):
    vote = world.object("deployments.apps", "vote")
    tried = any(image(replica_set) == "vote:2" for replica_set in world.objects("replicasets.apps"))
    status, expected = vote.get("status", {}), vote["spec"]["replicas"]
    available = status.get("availableReplicas", 0)
    yield expect(
        tried and image(vote) == "vote:1",
        expected="vote:2 was released and rolled back",
        found=f"the Deployment has {image(vote)}" if tried else "it was never released",
        look="%kubectl rollout history deployment/vote",
    )
    yield expect(
        tried
        and image(vote) == "vote:1"
        and available == status.get("updatedReplicas") == expected > 0,
        expected="all Pods are up to date and available",
        found=f"{available} of {expected}",
        look="%kubectl get pods",
    )

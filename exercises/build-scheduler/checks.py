"""The checks of build-scheduler. `%lab judge myscheduler.py --stage N` draws the same runs."""

from labkit.checks import Verdict, World, check
from labkit.exercises import expect_stage

FILE = "myscheduler.py"


@check(
    title="Stage 1: it binds the Pods that wait for it",
    points=1,
    cell="stage-1",
    hint=[
        ('Begin with `print(api.get("/api/v1/pods")["items"][0])`. `%lab judge` shows the output.'),
        "Two fields of a Pod's `spec` say whether it is yours to bind.",
        (
            "The recipe:\n"
            'A Pod waits for you if `spec["schedulerName"] == NAME and "nodeName" not in '
            "spec`.\n"
            'For each, call `api.post(f"/api/v1/namespaces/{namespace}/pods/{name}/binding", '
            '{"metadata": {"name": name}, "target": {"kind": "Node", "name": node_name}})`.'
        ),
    ],
)
def binds(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 1, "a Binding for each of your waiting Pods, and no other", edition=2
    )


@check(
    title="Stage 2: it respects labels and taints",
    points=1.5,
    cell="stage-2",
    hint=[
        ("Write each filter as a function of a Pod and a node, and keep the nodes that pass both."),
        ("A node passes if `all` of its blocking taints are matched by `any` of the tolerations."),
        (
            "The recipe:\n"
            'The key matches if `toleration.get("key") in (None, taint["key"])`, and the '
            'effect likewise. The value matches if `toleration.get("operator") == "Exists"`, '
            'or if `.get("value")` is the same for both.'
        ),
    ],
)
def filters(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 2, "each Pod on a node that accepts it, if there is one", edition=2
    )


@check(
    title="Stage 3: it never overfills a node",
    points=1.5,
    cell="stage-3",
    hint=[
        ("Write three functions: a quantity as a number, a Pod's request, and a node's free room."),
        "Your list of Pods is a copy. When was it made, and what have you changed since?",
        (
            "The recipe:\n"
            "Free room is the allocatable amount, minus the requests of the unfinished Pods "
            "whose `nodeName` is this node.\n"
            'After a Binding, set `pod["spec"]["nodeName"]` in your own list of Pods. The '
            "next computation of free room then counts it."
        ),
    ],
)
def fits(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 3, "each Pod on a node with room for it, if there is one", edition=2
    )


@check(
    title="Stage 4: it chooses the emptiest node",
    points=1,
    cell="stage-4",
    hint=[
        ("Stage 3 has all the numbers. Print each node's score, and compare it with the verdict."),
        "Each Binding changes the scores for the next Pod.",
        (
            "The recipe:\n"
            "For each resource, the share is `(free - request) / allocatable`.\n"
            "Choose `max(feasible, key=lambda node: score(pod, node, pods))`."
        ),
    ],
)
def scores(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 4, "each Pod on a feasible node with the highest score", edition=2
    )


@check(
    title="Stage 5: it follows priorities, and survives a refused Binding",
    points=1,
    cell="stage-5",
    hint=[
        "Two changes: one before the loop over the Pods, and one around `api.post`.",
        "A Pod that another client has deleted or bound no longer needs you.",
        (
            "The recipe:\n"
            'Sort with `key=lambda pod: pod["spec"].get("priority", 0), reverse=True`.\n'
            "In `except KubeError as error:`, `continue` if `error.code in (404, 409)`, else "
            "`raise`."
        ),
    ],
)
def queues(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 5, "Pods bound in order of priority, despite other clients", edition=2
    )


@check(
    title="Stage 6: the controller keeps the number of Pods",
    points=1,
    cell="stage-6",
    hint=[
        ("There are four cases: the PodSet is gone, or it owns too few, too many or enough Pods."),
        "You are called again after every change, so one write in each call is enough.",
        (
            "The recipe:\n"
            "Return `[]` if the PodSet is `None`. Otherwise collect the Pods that it owns.\n"
            "Name a new Pod after the PodSet, as in `web-0`: count up from 0 until "
            "`view.get(pod_key)` is `None`.\n"
            "To scale down, return `[Write(pod.key, None) for pod in owned[replicas:]]`."
        ),
    ],
)
def reconciles(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 6, "as many Pods as the PodSet asks for, in every history", edition=2
    )


@check(
    title="Stage 7: the controller survives failures and an old cache",
    points=1.5,
    cell="stage-7",
    hint=[
        ("Step through the history. Which Pods does your code count on the left, and which run?"),
        (
            "A second Pod of the same name is refused. What if the same view always led to "
            "the same writes?"
        ),
        (
            "The recipe:\n"
            "Count, and delete from, only the owned Pods that are neither terminating nor "
            "finished. Always delete from the same end of the list.\n"
            "Take the lowest number whose name no Pod in the view has, not even a failed one."
            " Use no `random`, no `now` and no global variable."
        ),
    ],
)
def survives(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 7, "the right number of active Pods, in every history", edition=2
    )


@check(
    title="Stage 8: the controller reports its status, and both work together",
    points=1.5,
    cell="stage-8",
    hint=[
        "The PodSet is written like a Pod, under the `key` that `reconcile` receives.",
        (
            "Your own write is a change too, so you are called again. And what if a user "
            "scales the PodSet after you have read it?"
        ),
        (
            "The recipe:\n"
            'Write only if `podset.get("status", {}).get("replicas") != len(active)`.\n'
            'Append `Write(key, {**podset, "status": {"replicas": len(active)}}, '
            "view.get(key).revision)`."
        ),
    ],
)
def reports(world: World) -> Verdict:
    return expect_stage(
        world, FILE, 8, "each PodSet with its Pods bound, and a true status", edition=2
    )

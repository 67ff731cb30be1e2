"""The requirements, waits and outcomes of chapter 11, and the answers that test them."""

import re
from collections.abc import Iterator
from itertools import pairwise, product

from labkit.checks import (
    Attempt,
    Chapter,
    Premise,
    Verdict,
    Wait,
    eventually,
    expect,
    expect_equal,
    expect_in,
)

chapter = Chapter()
chapter.retire("dcd40216")
chapter.retire("183181a4 3f805a14 412ab62c 4ed28d7c 5973436d 5c7a73bb 62071996 9c8a0c88 9d5eae3d")
chapter.retire("b2003efb bd650730 d6983add da33ec47 e6860a8b f7b920eb")
chapter.retire("1a840d57 87f0b699 cf7e8cc3")
chapter.retire("4bc5c336")

FOR_LEADER_AND_TWO_FOLLOWERS = Wait(
    "a leader and two followers",
    "lab raft",
    until=r"^manager-\d +(follower|leader) +\d+ +\S+ +manager-",
    count=3,
    timeout_s=30,
)
Calls = list[tuple[object, ...]]


def expect_result(
    world: Attempt, function: str, calls: Calls, expected: object, *, hint: str
) -> Verdict:
    """Call a function of the learner's, and report the first result that is not `expected`."""
    for arguments in calls:
        result = world.call(function, *arguments)
        comparable = bool(result) if isinstance(expected, bool) else result
        if comparable != expected:
            return expect(
                False,
                expected=f"`{function}({', '.join(map(repr, arguments))})` is {expected}",
                found=repr(result),
                hint=hint,
            )
    return expect(calls, expected=expected, found=f"{len(calls)} such results")


def zone_plans(*, is_safe: bool) -> Calls:
    plans: Calls = []
    for count in (3, 2, 4, 1):
        for zones in product((1, 2, 3), repeat=count):
            if (2 * max(zones) < sum(zones)) == is_safe:
                plans.append((list(zones),))
    return plans


def quorums(world: Attempt) -> dict[int, float]:
    return {n: n - may_fail for n, may_fail in world.variable("tolerance").items()}


# -- Part 11.1 ------------------------------------------------------------------------------------


# Gap: difference = ____
step = chapter.step(
    "reconcile",
    hint="Use the two variables from the line above. The result must be positive when "
    "containers are missing.",
    mistakes={
        r"^\s*actual\s*-\s*wanted\s*$": (
            "The sign is reversed: this stops containers when some are missing."
        ),
        r"^\s*desired\s*-\s*running": (
            "desired and running are dictionaries. The two numbers for this name are in the "
            "line above."
        ),
    },
    right=["desired.get(name, 0) - running.get(name, 0)"],
    failing=["desired - running"],
)


@step.check(title="Missing containers are started", wrong=["actual - wanted", "2"])
def starts_missing(world: Attempt) -> Iterator[Verdict]:
    hint = (
        "Use the two variables from the line above. The result must be positive when "
        "containers are missing."
    )
    yield expect_result(world, "reconcile", [({"web": 3}, {"web": 1})], ["start 2 web"], hint=hint)
    yield expect_result(world, "reconcile", [({"db": 5}, {})], ["start 5 db"], hint=hint)


@step.check(title="Surplus containers are stopped", wrong=["abs(wanted - actual)"])
def stops_surplus(world: Attempt) -> Verdict:
    return expect_result(
        world,
        "reconcile",
        [({"web": 1}, {"web": 4, "old": 1})],
        ["stop 1 old", "stop 3 web"],
        hint="The result must be negative when too many containers run.",
    )


@step.check(title="Nothing happens when the states are equal", wrong=["wanted - actual or wanted"])
def rests_when_equal(world: Attempt) -> Verdict:
    return expect_result(
        world,
        "reconcile",
        [({"web": 2}, {"web": 2})],
        [],
        hint="The result must be 0 when the two numbers are equal.",
    )


# A is isolated from B and C. One client writes web=5 to A, and another writes web=0 to C. What …
step = chapter.step("split brain")


@step.outcome
def _(world: Attempt) -> str | None:
    logs = dict(re.findall(r"^([ABC]) .*term \d+ +(\[.*\])", world.output, re.MULTILINE))
    if "['refused', 'refused']" in world.output:
        return "both writes are refused"
    if len(logs) != 3:
        return None
    if len(set(logs.values())) == 1:
        return "all logs are equal"
    if "['done', 'done']" in world.output:
        return "both writes succeed, and the logs differ"
    return None


# The leader A is isolated. It replies `done` to web=5, and then it crashes. B takes over. Is …
step = chapter.step("lost write")


@step.outcome
def _(world: Attempt) -> str | None:
    logs = dict(re.findall(r"^([ABC]) .*term \d+ +(\[.*\])", world.output, re.MULTILINE))
    if "web=5 to A: done" not in world.output or "B" not in logs:
        return None
    return "yes" if "web=5" in logs["B"] else "no"


step = chapter.step(
    "Task 11.1",
    hint="You need three statements: create the Cluster, set its attribute down, and call "
    "write(server, change). The cells above contain examples of each.",
    right=[
        """
        trial = Cluster("majority", "leader")
        trial.down = ["C"]
        print(trial.write("A", "web=4"))
        """,
        """
        trial = Cluster("leader", "majority")
        trial.down.add("C")
        trial.write(name="A", change="web=4")
        """,
    ],
)


@step.undo
def _(world: Attempt) -> None:
    world.variables.pop("trial", None)


@step.check(
    title="trial is a cluster with both rules",
    wrong=['trial = Cluster("leader")\ntrial.down = {"C"}\ntrial.write("A", "web=4")'],
)
def has_both_rules(world: Attempt) -> Verdict:
    rules = set(getattr(world.variable("trial"), "rules", ()))
    return expect_equal(
        rules & {"leader", "majority"},
        {"leader", "majority"},
        hint="Assign a new `Cluster` to `trial`, with the same two rules as in the cell above.",
    )


@step.check(
    title="Only C is down",
    wrong=[
        """
        trial = Cluster("leader", "majority")
        trial.isolate("C")
        trial.write("A", "web=4")
        """,
        """
        trial = Cluster("leader", "majority")
        trial.down = {"B", "C"}
        trial.write("A", "web=4")
        """,
    ],
)
def only_c_is_down(world: Attempt) -> Verdict:
    return expect_equal(
        set(world.variable("trial").down),
        {"C"},
        hint="`trial.down` is the set of the names of crashed servers. `isolate` models a "
        "partition, not a crash.",
    )


@step.check(
    title="The leader acknowledged web=4",
    wrong=[
        """
        trial = Cluster("leader", "majority")
        trial.down = {"C"}
        trial.write("B", "web=4")
        """
    ],
)
def is_acknowledged(world: Attempt) -> Verdict:
    return expect_in(
        "web=4",
        world.variable("trial").acknowledged,
        hint="Call `write(server, change)`. Only the leader accepts changes, and in a new "
        "cluster that is A.",
    )


@step.check(
    title="C missed the change",
    wrong=[
        """
        trial = Cluster("leader", "majority")
        trial.write("A", "web=4")
        trial.down = {"C"}
        """
    ],
)
def c_missed_it(world: Attempt) -> Verdict:
    changes = world.variable("trial").servers["C"].changes()
    return expect(
        "web=4" not in changes,
        expected="a log of C without web=4",
        found=changes,
        hint="The order matters. C must be down before the write, or it receives the change too.",
    )


# -- Part 11.2 ------------------------------------------------------------------------------------


# A client writes web=9 to A, the old leader. What happens to db=1?
step = chapter.step("old leader")


@step.outcome
def _(world: Attempt) -> str | None:
    logs = dict(re.findall(r"^([ABC]) .*term \d+ +(\[.*\])", world.output, re.MULTILINE))
    if "db=1 to B: done" not in world.output or "B" not in logs:
        return None
    return "it stays" if "db=1" in logs["B"] else "it is lost"


# C was down while A and B committed db=1. Now A crashes. C restarts and declares itself the …
step = chapter.step("stale leader")


@step.outcome
def _(world: Attempt) -> str | None:
    logs = dict(re.findall(r"^([ABC]) .*term \d+ +(\[.*\])", world.output, re.MULTILINE))
    if "db=1 to A: done" not in world.output or "B" not in logs:
        return None
    return "it stays, because B has it" if "db=1" in logs["B"] else "it is lost"


# How many of the four rules are needed to survive 1,000 random failure scenarios without …
step = chapter.step("random failures")


@step.outcome
def _(world: Attempt) -> str | None:
    counts = re.findall(r"(\d+) of 1000 scenarios", world.output)
    if "0" in counts:
        return {2: "two", 3: "three", 4: "all four"}.get(counts.index("0"))
    return None


# db=1 got `done`, but is in no log. What is your guess?
step = chapter.step(
    "read trace",
    hint="`grep TEXT FILE` prints the lines with a text. One server was in both majorities.",
    right=["grep -n '^B' trace.txt", "cat trace.txt"],
)


def logs_of_b(world: Attempt) -> list[str]:
    return re.findall(r"B +after .*(\[.*\])", world.output)


@step.check(
    title="The output has the history of the server that was in both majorities",
    wrong=["grep C trace.txt", "grep db=1 trace.txt"],
)
def shows_history(world: Attempt) -> Verdict:
    count = len(logs_of_b(world))
    return expect(
        count >= 4,
        expected="its state after each event",
        found=f"{count} of its lines",
        hint="Search for the name of the server that ran during the write and the election.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    for before, after in pairwise(logs_of_b(world)):
        if "db=1" in before and after == "[]":
            return "a server stored it, and later forgot it"
    return None


RULES = {"leader", "majority", "terms", "votes"}
NEW_TRIAL = 'trial = Cluster("leader", "majority", "terms", "votes")'
LONELY_WRITES = 'trial.isolate("A")\ntrial.write("A", "web=4")\ntrial.write("A", "web=5")'

step = chapter.step(
    "Task 11.2",
    hint="Which server appends entries that nobody else gets? `trial.show()` prints the logs.",
    right=[
        f"""
        {NEW_TRIAL}
        trial.down = {{"B", "C"}}
        for number in range(5):
            trial.write("A", f"web={{number}}")
        trial.down = {{"A"}}
        trial.campaign("C")
        trial.write("C", "db=1")
        """
    ],
)


@step.undo
def _(world: Attempt) -> None:
    world.variables.pop("trial", None)


def logs_by_length(world: Attempt) -> list[list[str]]:
    """Return the changes in each log of `trial`, the longest log first."""
    logs = [server.changes() for server in world.variable("trial").servers.values()]
    return sorted(logs, key=len, reverse=True)


@step.check(title="trial is a cluster with all four rules", wrong=['trial = Cluster("leader")'])
def has_all_rules(world: Attempt) -> Verdict:
    rules = set(getattr(world.variable("trial"), "rules", ()))
    return expect_equal(rules & RULES, RULES, hint="Create it as in the cell under rule 4.")


@step.check(
    title="One log is longer than both others",
    hint="Isolate the leader, and write to it several times.",
    wrong=[f'{NEW_TRIAL}\ntrial.down = {{"C"}}\ntrial.write("A", "db=1")'],
)
def has_longest_log(world: Attempt) -> Verdict:
    lengths = [len(log) for log in logs_by_length(world)]
    return expect(
        lengths[0] > lengths[1],
        expected="one longest log",
        found=f"the lengths {lengths}",
        hint="A leader appends a change before it knows whether a majority will store it.",
    )


@step.check(
    title="That log lacks an acknowledged change",
    hint="While the old leader is isolated, let the other two elect a leader, and write to that.",
    wrong=[f'{NEW_TRIAL}\n{LONELY_WRITES}\ntrial.write("B", "db=1")'],
)
def longest_log_is_outdated(world: Attempt) -> Verdict:
    longest, acknowledged = logs_by_length(world)[0], world.variable("trial").acknowledged
    return expect(
        set(acknowledged) - set(longest),
        expected=f"an acknowledged change that is not in {longest}",
        found=f"acknowledged: {acknowledged}",
        hint="Only a leader that reaches a majority replies `done`.",
    )


# -- Part 11.3 ------------------------------------------------------------------------------------


# Two of five servers become candidates in the same term. Each gets two votes, including its …
step = chapter.step("split vote")


@step.outcome
def _(world: Attempt) -> str | None:
    roles = re.findall(r"^ +S\d +(\w+)", world.output, re.MULTILINE)
    return {(2, 0): "this term has no leader", (0, 2): "both become leader"}.get(
        (roles.count("candidate"), roles.count("leader"))
    )


# Three managers tolerate one failure. How many failures do four managers tolerate?
step = chapter.step(
    "quorum",
    hint="Check your expression against examples: the quorum is 2 for n = 3, and 3 for n = 4.",
    right=["(n + 2) // 2"],
)


@step.check(title="The quorum is more than half", wrong=["n // 2", "(n + 1) // 2"])
def is_more_than_half(world: Attempt) -> Verdict:
    too_small = [f"{quorum:g} of {n}" for n, quorum in quorums(world).items() if quorum <= n / 2]
    return expect(
        not too_small,
        expected="more than half in each row",
        found=", ".join(too_small),
        hint="Half is not enough: after a partition, both halves could accept changes. For n "
        "= 4 the quorum is 3.",
    )


@step.check(title="It is the smallest such whole number", wrong=["n / 2 + 1"])
def is_smallest(world: Attempt) -> Verdict:
    return expect_equal(
        list(quorums(world).values()),
        [n // 2 + 1 for n in range(1, 10)],
        hint="The quorum is 2 for n = 3, and 3 for n = 5. `//` divides and rounds down.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    row = re.search(r"^ +4 +\d+ +(\d+)$", world.output, re.MULTILINE)
    return {"1": "one", "2": "two", "3": "three"}.get(row[1]) if row else None


DEFINITION = "def is_safe(zones):\n    "

step = chapter.step(
    "Task 11.3",
    hint="Work out `[3, 1, 1]` and `[2, 2, 1]` by hand. Which zone's failure hurts most, and how "
    "many managers must be left?",
    right=[DEFINITION + "return all(sum(zones) - lost >= sum(zones) // 2 + 1 for lost in zones)"],
)


@step.undo
def _(world: Attempt) -> None:
    world.variables.pop("is_safe", None)


@step.check(title="is_safe returns an answer for a list", wrong=[DEFINITION + "print(zones)"])
def is_safe_answers(world: Attempt) -> Verdict:
    result = world.call("is_safe", [1, 1, 1])
    return expect(
        result is not None,
        expected="True or False",
        found=result,
        hint="Use `return` for the result.",
    )


@step.check(
    title="It accepts the plans that survive",
    hint="The managers outside the largest zone must be more than half of all.",
    wrong=[DEFINITION + "return len(zones) > 2 and len(set(zones)) == 1"],
)
def accepts_safe_plans(world: Attempt) -> Verdict:
    hint = "Take each zone away in turn. Do the remaining managers have a quorum?"
    return expect_result(world, "is_safe", zone_plans(is_safe=True), True, hint=hint)


@step.check(
    title="It refuses the others",
    hint="The managers outside the largest zone must be more than half of all, not exactly half.",
    wrong=[
        DEFINITION + "return len(zones) >= 3",
        DEFINITION + "return sum(zones) - max(zones) >= sum(zones) / 2",
        DEFINITION + "return sum(zones) - zones[0] > sum(zones) / 2",
    ],
)
def refuses_unsafe_plans(world: Attempt) -> Verdict:
    hint = "One of these zones must not fail. The quorum also counts the managers that are down."
    return expect_result(world, "is_safe", zone_plans(is_safe=False), False, hint=hint)


# -- Part 11.4 ------------------------------------------------------------------------------------


# %swarm up --managers 3 --workers 0 --clock fast
def roles_and_terms(world: Attempt) -> dict[str, tuple[str, int]]:
    rows = re.findall(r"^(manager-\d) +([\w-]+) +(\d+)", world.output, re.MULTILINE)
    return {name: (role, int(term)) for name, role, term in rows}


def cut_links(world: Attempt) -> set[frozenset[str]]:
    return {frozenset((wire["from"], wire["to"])) for wire in world.chaos()["wires"]}


def managers_off(world: Attempt) -> list[str]:
    return [manager["name"] for manager in world.raft() if not manager["up"]]


def has_lost_one_link_of_leader(world: Attempt) -> bool:
    def has_one_leader() -> Verdict:
        return expect_equal([row["ROLE"] for row in world.rows("lab raft")].count("leader"), 1)

    links = cut_links(world)
    if len(links) != 1 or not eventually(has_one_leader, 10).passed:
        return False
    return any(
        row["ROLE"] == "leader" and row["NAME"] in min(links) for row in world.rows("lab raft")
    )


NONE_PAUSED = Premise(
    "no manager to be paused", lambda world: not any(m.get("paused") for m in world.raft())
)
ALL_RUN = Premise("all three managers to run", lambda world: not managers_off(world))
ONE_IS_OFF = Premise("one manager to be off", lambda world: len(managers_off(world)) == 1)
ALL_LINKS_WORK = Premise("all links to work", lambda world: not cut_links(world))
HEALTHY = [ALL_RUN, NONE_PAUSED, ALL_LINKS_WORK]

chapter.step("three managers", waits=[FOR_LEADER_AND_TWO_FOLLOWERS.after_cell()])


# The leader of three managers crashes. What happens?
step = chapter.step(
    "leader crash",
    premises=HEALTHY,
    waits=[
        FOR_LEADER_AND_TWO_FOLLOWERS.before_line("kill leader"),
        Wait("the election", "lab raft", until=" leader ", timeout_s=30).before_line("--short"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    terms = dict(roles_and_terms(world).values())
    if not {"down", "leader"} <= terms.keys():
        return None
    if terms["leader"] > terms["down"]:
        return "another manager becomes leader, in a higher term"
    return "another manager becomes leader, in the same term"


chapter.step(
    "restart managers",
    premises=[ONE_IS_OFF, NONE_PAUSED, ALL_LINKS_WORK],
    waits=[FOR_LEADER_AND_TWO_FOLLOWERS.before_line("--short")],
)


# You cut the link between the leader and one of its two followers. What does the leader do?
step = chapter.step(
    "broken link",
    premises=HEALTHY,
    waits=[
        FOR_LEADER_AND_TWO_FOLLOWERS.before_line("follower ="),
        Wait("the follower to time out", "lab raft", until=" pre-", timeout_s=30).before_line(
            "--short"
        ),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    leader = world.search(r"(?m)^partition (manager-\d)")[1]
    role, _ = roles_and_terms(world)[leader]
    return "it stays" if role == "leader" else "it steps down"


# A partition isolates the leader from both followers. Which manager is the leader a moment …
step = chapter.step(
    "isolated leader",
    premises=[
        ALL_RUN,
        NONE_PAUSED,
        Premise("the leader to have lost exactly one link", has_lost_one_link_of_leader),
    ],
    waits=[
        # A follower can time out first. The old leader is the one that has voted for itself.
        Wait(
            "the isolated manager to time out",
            "lab raft",
            until=r"^(manager-\d) +pre-\w+ +\d+ +\1 ",
            timeout_s=30,
        ).before_line("--short"),
        Wait("the election", "lab raft", until=" leader ", count=1, timeout_s=30).before_line(
            "--short"
        ),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    isolated = re.search(r"^partition (manager-\d)", world.output, re.MULTILINE)
    leaders = [name for name, (role, _) in roles_and_terms(world).items() if role == "leader"]
    if not isolated or len(leaders) != 1:
        return None
    if leaders == [isolated[1]]:
        return "only the isolated one"
    return "only one of the other two"


chapter.step(
    "heal",
    premises=[ALL_RUN, NONE_PAUSED],
    waits=[FOR_LEADER_AND_TWO_FOLLOWERS.before_line("--short")],
)


# Two managers crash, and only the third keeps running. Is it the leader a moment later?
step = chapter.step(
    "lone manager",
    premises=HEALTHY,
    waits=[
        FOR_LEADER_AND_TWO_FOLLOWERS.before_line("kill manager-2"),
        Wait(
            "the last manager to notice",
            "lab raft",
            until=r"^manager-\d +(pre-\w+|candidate) ",
            timeout_s=30,
        ).before_line("--short"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    roles = [role for role, _ in roles_and_terms(world).values()]
    if len(roles) != 3 or roles.count("down") != 2:
        return None
    return "yes" if "leader" in roles else "no"


step = chapter.step(
    "Task 11.4",
    hint="`%lab chaos --help` shows how to start a node again. Choose one whose role is down.",
    mistakes={
        r"\A\s*%lab chaos heal\s*\Z": "heal repairs the network, but these managers have crashed.",
        "restart +leader": (
            "There is no leader at the moment. Use the name of a manager that is down."
        ),
        "resume": "resume continues a paused node. A crashed node must be started again.",
    },
    premises=[NONE_PAUSED, ALL_LINKS_WORK],
    right=["%lab nodes start manager-3"],
    failing=["%lab chaos restart leader", "%lab chaos resume manager-2"],
)


def crashed_pair(world: Attempt) -> list[str]:
    """Return the two managers that last crashed one after the other, if any did."""
    for first, second in reversed(list(pairwise(world.chaos()["log"]))):
        if first["action"] == second["action"] == "kill" and first["nodes"] != second["nodes"]:
            return sorted(first["nodes"] + second["nodes"])
    return []


@step.undo
def _(world: Attempt) -> str | None:
    crashed = crashed_pair(world)
    if cut_links(world):
        world.run("lab chaos heal")
    if not crashed or sorted(managers_off(world)) == crashed:
        return None
    world.run("lab nodes start manager-1 manager-2 manager-3")
    for name in crashed:
        world.run(f"lab chaos kill {name}")

    # If the third was the leader, it keeps that role until it has missed the others.
    def has_no_leader() -> Verdict:
        roles = [row["ROLE"] for row in world.rows("lab raft")]
        return expect("leader" not in roles, expected="no leader", found=", ".join(roles))

    eventually(has_no_leader, 30)
    return f"`{crashed[0]}` and `{crashed[1]}` are off again."


@step.check(title="A quorum of managers is running", wrong=["%lab chaos heal"])
def has_quorum(world: Attempt) -> Iterator[Verdict]:
    running = sum(manager["up"] for manager in world.raft())
    has_crashed = bool(crashed_pair(world))
    yield expect(
        has_crashed,
        expected="two crashed managers before your answer",
        found="both crashed" if has_crashed else "the quorum was never lost",
        look="%lab chaos ls",
        hint="There is nothing to restore yet. First run the cell above, which crashes two "
        "managers.",
    )
    yield expect(
        running >= 2,
        expected="at least 2 of 3",
        found=f"{running} of 3",
        look="%lab raft",
        hint="`%lab chaos --help` shows how to start a node again. Choose one whose role is "
        "`down`.",
    )


@step.check(
    title="No more managers run than a quorum needs",
    wrong=["%lab nodes start manager-1 manager-2 manager-3"],
)
def has_only_quorum(world: Attempt) -> Verdict:
    running = sum(manager["up"] for manager in world.raft())
    return expect(
        running < 3,
        expected="the smallest majority",
        found=f"{running} of 3",
        look="%lab raft",
        hint="A quorum does not need every manager. How many of three are more than half?",
    )


@step.check(
    title="There is a leader",
    wait_s=30,
    wrong=[
        """
        %lab chaos partition manager-1
        %lab chaos restart manager-2
        """
    ],
)
def has_leader(world: Attempt) -> Verdict:
    return expect_in(
        "leader",
        [row["ROLE"] for row in world.rows("lab raft")],
        look="%lab raft",
        hint="The running managers must reach each other. `%lab chaos ls` lists the faults.",
    )

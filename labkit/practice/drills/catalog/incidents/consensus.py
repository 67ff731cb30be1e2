"""The incident of exercise 11: a Raft cluster has lost a write that it had acknowledged."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from random import Random

from labkit.cluster.raft_simulation.lost_write import play_lost_write
from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_ITEMS = (
    *("apples", "beans", "bread", "butter", "cheese", "cocoa", "coffee", "eggs"),
    *("flour", "honey", "milk", "olives", "pepper", "rice", "sugar", "tea"),
)
_DOCKERFILE = """\
FROM busybox
COPY price steps /bin/
COPY prices trace.jsonl /
RUN chmod +x /bin/price /bin/steps
CMD ["sleep", "1d"]
"""
_PRICE = """\
#!/bin/sh
[ $# = 0 ] && exec cat /prices
if [ $# != 2 ] || ! cut -d ' ' -f 1 /prices | grep -qxF "$1"; then
    echo "usage: price [ITEM AMOUNT], with an item that price lists" >&2
    exit 2
fi
awk -v item="$1" -v amount="$2" '$1 == item {$2 = amount} 1' /prices > /prices.new
mv /prices.new /prices
"""
# The first line is the header, and the second is step 0.
_STEPS = """\
#!/bin/sh
sed 1,2d /trace.jsonl | grep -nE -e "${1:?usage: steps PATTERN}"
"""
_STEPS_WITH = "docker exec <app> steps"


def _listing(prices: Mapping[str, str]) -> str:
    return "".join(f"{item} {price}\n" for item, price in sorted(prices.items()))


def _draw(mistake: str, random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    amounts = (f"{cents / 100:.2f}" for cents in random.sample(range(100, 2000), 2 * len(_ITEMS)))
    old_prices = {item: next(amounts) for item in _ITEMS}
    changes = [(item, next(amounts)) for item in random.sample(_ITEMS, len(_ITEMS))]
    run = play_lost_write(mistake, random, changes)
    [(item, price)] = run.acknowledged.items() - run.state.items()
    return {
        "trace": run.trace.text(),
        "prices": _listing(old_prices | run.state),
        "right_prices": _listing(old_prices | run.acknowledged),
        "lost_item": item,
        "lost_price": price,
        "culprit": run.culprit,
        "step": run.step,
    }


def _amounts(listing: str) -> dict[str, float | str]:
    """Return the prices in a listing. 4.5 is the same price as 4.50."""
    amounts: dict[str, float | str] = {}
    for line in listing.splitlines():
        item, _, amount = line.partition(" ")
        try:
            amounts[item] = float(amount)
        except ValueError:
            amounts[item] = amount
    return amounts


def _judge_prices(app: App) -> Iterator[Verdict]:
    [listing] = app.run("app", "price")
    yield expect(
        _amounts(listing.stdout) == _amounts(app["right_prices"]),
        expected="the prices that the clients were promised",
        found="at least one differs",
    )


_PRICES = Goal("Every acknowledged change is in the prices, and no other", "", _judge_prices)


def _variant(mistake: str, cause: str, hint: str, pattern: str) -> Scene:
    search = f"{_STEPS_WITH} '{pattern}'"
    fault = Variant(
        f"consensus-{mistake}",
        breaks=_PRICES,
        cause=f"{cause} So the cluster lost a write that it had acknowledged.",
        hint=hint,
        diagnose=f"{_STEPS_WITH} 'propose|done'\ndocker exec <app> price\n{search}",
        shows="done",
        repair="docker exec <app> price <lost_item> <lost_price>",
        report="We changed some prices yesterday. One change was confirmed, but has no effect.",
        evidence=Evidence(
            "One server has a bug. At which step does its state first change in a way that a rule "
            "of Raft forbids?",
            "<step>",
            search,
        ),
    )
    return Scene(
        platform="docker",
        description="A shop stored its prices in a Raft cluster of five servers. The container "
        "<app> has the prices of the last leader, and yesterday's trace in /trace.jsonl. These "
        "commands list the prices, set one, and print the steps that match a regular expression:\n"
        "    docker exec <app> price\n"
        "    docker exec <app> price ITEM AMOUNT\n"
        f"    {_STEPS_WITH} '\"leader\"|crash'",
        files={
            "Dockerfile": _DOCKERFILE,
            "price": _PRICE,
            "steps": _STEPS,
            "prices": "<prices>",
            "trace.jsonl": "<trace>",
        },
        needs=("nodes",),  # its exercise selects the engine of a swarm's manager
        prepare="docker build -q -t <app>:1 .",
        deploy="docker run -d --init --restart always --name <app> --label raft-trace <app>:1",
        first_hint="A client's write is a `propose`, and a note says if it was told `done`. Find "
        "the one that is lost. Then test the elections and commits around it against each rule.",
        goals=(_PRICES,),
        variants=(fault,),
        draw=partial(_draw, mistake),
    )


INCIDENTS = (
    Incident(
        "consensus",
        _variant(
            "second-vote",
            "Server <culprit> voted twice in one term, which gave that term two leaders.",
            "Compare the terms of the last two leaders, and count the votes of each.",
            '"vote":[1-9]',
        ),
        _variant(
            "outdated-candidate",
            "Server <culprit> voted for a candidate whose log was less up to date than its own.",
            "The lost write was on a majority. How could a server without it be elected?",
            '"vote":[1-9]|"log":.[1-9]',
        ),
        _variant(
            "early-commit",
            "Server <culprit>, the leader, committed an entry that only two of five had stored.",
            "How many servers had stored the lost write when its leader committed it?",
            'cut|"commit":[1-9].*"peers"',
        ),
        _variant(
            "lower-term",
            "Server <culprit> went back to a lower term, and so gave an old leader its majority.",
            "Which servers replied to the leader of the lost write, and which terms had they seen?",
            '"term":[1-9]',
        ),
        chapter="11",
        topic="swarm",
    ),
)

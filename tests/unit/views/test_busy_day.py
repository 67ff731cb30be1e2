"""The scores of a busy day, from the history that simulated players leave."""

import pytest

from labkit.practice.busy_day import DAYS
from labkit.views.objects.busy_day import ROUND_S, ROUNDS, Scoreboard, days_of
from labkit.views.objects.score_cards import scores_card
from labkit.views.objects.state import CHURN, Moment

LEASE = {"lease": {"key": "leases.coordination.k8s.io/kube-system/manual"}}
START_S = 0.8
"""The time in which a container starts."""


class Shop:
    """A ReplicaSet of three Pods, and its history."""

    def __init__(self, *, is_manual=True):
        self.history, self.is_manual = [], is_manual
        self.now, self.wanted, self.pods, self.phase = 0.0, 3, [True] * 3, "preparing"
        self.record()

    def record(self, after_s=0.0, actor=""):
        self.now += after_s
        facts = {"wanted": self.wanted, "busy_day": self.phase}
        replica_set = {"key": "replicasets.apps/default/shop", "uid": "rs", "owner": ""}
        objects = {"rs": replica_set | {"facts": facts}}
        for number, is_ready in enumerate(self.pods):
            pod = {"key": "pods/default/p", "owner": "rs", "is_ending": False}
            objects[number] = pod | {"facts": {"phase": "Running", "ready": is_ready}}
        around = LEASE if self.is_manual else {}
        self.history.append(Moment(0, self.now, "", objects, around=around, actor=actor))

    def disturb(self, change):
        self.phase = f"clock {ROUND_S}"
        if change is None:
            self.pods = self.pods[1:]
        else:
            self.wanted = 3 + change
        self.record(1, CHURN)

    def repair(self, move_s):
        while len(self.pods) > self.wanted:
            self.pods.pop()
            self.record(move_s)
        while len(self.pods) < self.wanted:
            self.pods.append(False)
            self.record(move_s)  # created
            self.record(move_s)  # assigned
            self.pods[-1] = True
            self.record(START_S)

    def play(self, rounds, move_s=None):
        """Play a day with a move every `move_s` seconds, or without any. Return its points."""
        for change in rounds:
            self.disturb(change)
            if move_s is None:
                self.record(ROUND_S)
            else:
                self.repair(move_s)
        self.phase = "over"
        self.record()
        return days_of(self.history)[-1].points


@pytest.mark.parametrize("rounds", DAYS)
def test_steady_right_moves_earn_a_fair_score_and_doing_nothing_earns_none(rounds):
    assert len(rounds) == ROUNDS
    scores = {move_s: Shop().play(rounds, move_s) for move_s in (0.01, 1, 2, 4, 7, None)}
    assert scores == {0.01: 96, 1: 86, 2: 76, 4: 56, 7: 0, None: 0}


def test_after_a_missed_round_the_next_can_be_won():
    shop = Shop()
    shop.disturb(1)
    shop.record(ROUND_S)
    assert shop.play([None], 1) == 14
    assert [each.took_s is None for each in days_of(shop.history)[0].rounds] == [True, False]


def test_a_pod_that_waits_for_a_node_repairs_nothing():
    shop = Shop()
    shop.disturb(1)
    shop.pods.append(False)
    shop.record(1)
    (day,) = days_of(shop.history)
    assert (day.points, day.is_running) == (0, True)


def test_the_controllers_day_follows_one_that_the_learner_has_cut_short():
    shop = Shop()
    shop.disturb(1)
    shop.is_manual = False
    shop.repair(0.01)
    shop.wanted, shop.pods = 3, [True] * 3
    shop.play(DAYS[0], 0.01)
    assert [day.result() for day in days_of(shop.history)] == [
        "You repaired 0 of 1 changes in time, and scored 0 of 100.",
        "The controllers repaired 5 of 5 changes in time, and scored 96 of 100.",
    ]


def test_the_board_keeps_the_learners_best_score():
    shop, scoreboard = Shop(), Scoreboard()
    shop.play(DAYS[0], 1)
    shop.play(DAYS[1], 2)
    for moment in shop.history:
        scoreboard.advance(moment)
    markup = scores_card(scoreboard, 600, is_manual=True).markup()
    assert ">You · best 86<" in markup
    assert ">76<" in markup


def test_the_countdown_of_a_killed_command_leaves_the_board():
    shop, scoreboard, shown = Shop(), Scoreboard(), []
    shop.phase = "countdown 2"
    for after_s in (1, 0.5, 10):
        shop.record(after_s)
        scoreboard.advance(shop.history[-1])
        shown.append(scoreboard.countdown)
    assert shown == [2, 2, 0]
    assert scoreboard.days == []


def test_a_day_that_waits_keeps_its_button_for_as_long_as_the_learner_reads():
    shop, scoreboard = Shop(), Scoreboard()
    shop.phase = "ready"
    shop.record(1)
    for moment in shop.history:
        scoreboard.advance(moment)
    assert scoreboard.is_shown
    assert scoreboard.start_label(now=3600) == "Start the day"
    shop.phase = "countdown 3"
    shop.record(3600)
    scoreboard.advance(shop.history[-1])
    assert scoreboard.start_label(now=3601) == ""

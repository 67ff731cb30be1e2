"""The cards of a busy day: the scores round by round, and the countdown."""

from __future__ import annotations

from labkit.views.common import diagram
from labkit.views.common.buttons import text_button
from labkit.views.common.svg import Shapes
from labkit.views.objects.busy_day import ROUND_S, ROUNDS, START, Day, Round, Scoreboard

SCORES_H = 78
AGAIN = "play again"
_NAME_W, _TOTAL_W, _HEAD_H, _ROW_H, _CELL_H = 126, 58, 24, 27, 23


def scores_card(scoreboard: Scoreboard, width: float, *, is_manual: bool) -> Shapes:
    """Draw the learner's last day above the controllers', with a column for each round."""
    shapes, pitch = Shapes(), (width - _NAME_W - _TOTAL_W) / ROUNDS
    own, theirs = _compared_days(scoreboard, is_manual=is_manual)
    shapes.rect(0, 0, width, SCORES_H, fill="var(--panel)", radius=10)
    shapes.text(10, 17, "Busy day", classes="s")
    text_button(shapes, 4, 13, AGAIN, START if scoreboard.phase == "ready" else "Play again")
    shapes.text(width - 10, 17, "Score", classes="s", anchor="end")
    rounds = max((day.rounds for day in (own, theirs) if day), key=len, default=[])
    for number in range(ROUNDS):
        is_current = bool(scoreboard.running_day) and number == len(scoreboard.days[-1].rounds) - 1
        label = rounds[number].label if number < len(rounds) else f"round {number + 1}"
        x = _NAME_W + (number + 0.5) * pitch - 2
        shapes.text(x, 17, label, classes="b" if is_current else "s", anchor="middle")
    scores = [day.points for day in scoreboard.days if day.is_manual and day is not own]
    you = f"You · best {max(*scores, own.points if own else 0)}" if scores else "You"
    for row, (name, day) in enumerate(((you, own), ("The controllers", theirs))):
        y = _HEAD_H + row * _ROW_H
        shapes.text(10, y + 17, name, size=13, classes="b")
        if row and not day and is_manual:
            hint = "Switch them on, and they play the same day."
            shapes.text(_NAME_W + 2, y + 17, hint, classes="s")
            continue
        for number in range(ROUNDS):
            played = day.rounds[number] if day and number < len(day.rounds) else None
            is_open = day is not None and day.is_running and played is day.rounds[-1]
            left_s = scoreboard.seconds_left if is_open else 0
            _round_cell(shapes, (_NAME_W + number * pitch, y, pitch - 4), played, left_s)
        total = str(day.points if day else 0)
        shapes.text(width - 10, y + 19, total, size=19, classes="b", anchor="end")
    return shapes


def _compared_days(scoreboard: Scoreboard, *, is_manual: bool) -> tuple[Day | None, Day | None]:
    """Return the learner's last day, and the controllers' answer to it."""
    own: Day | None = None
    theirs: Day | None = None
    if is_manual and scoreboard.phase in ("preparing", "countdown"):
        return own, theirs
    for day in scoreboard.days:
        own, theirs = (day, None) if day.is_manual else (own, day)
    return own, theirs


def _round_cell(
    shapes: Shapes, place: tuple[float, float, float], played: Round | None, left_s: int
) -> None:
    """Draw a round that is still to come, was repaired, is running out of time, or was missed."""
    x, y, width = place
    shapes.rect(x, y, width, _CELL_H, fill="var(--back)", stroke="var(--line)")
    if played is None:
        return
    if played.took_s is not None:
        colour, share, text = diagram.WORK, 1.0, f"✓ {played.took_s:.1f} s"
    elif left_s:
        colour, share, text = diagram.DATA, min(1, left_s / ROUND_S), f"{left_s} s left"
    else:
        colour, share, text = diagram.BAD, 1.0, "✕ missed"
    shapes.rect(x, y, width * share, _CELL_H, fill=f"{colour}48")
    diagram.box(shapes, x, y, width, _CELL_H, colour, tint=0)
    shapes.text(x + width / 2, y + 16, text, classes="b", anchor="middle")


def countdown_card(seconds: int, width: float, height: float, *, is_manual: bool) -> Shapes:
    """Draw the seconds until a day begins, with the aim of the game."""
    shapes, x, y = Shapes(), width / 2 + 90, height / 2
    shapes.rect(0, 0, width, height, fill="var(--back)", radius=10)
    diagram.box(shapes, 0, 0, width, height, diagram.DATA, tint=0.4, radius=10)
    title = "Your day begins in" if is_manual else "The controllers’ day begins in"
    shapes.text(x, y - 2, title, size=17, classes="b", anchor="end")
    shapes.text(x, y + 17, "Repair each change. Every second counts.", size=13, anchor="end")
    shapes.text(x + 18, y + 17, str(seconds), size=48, classes="b")
    return shapes

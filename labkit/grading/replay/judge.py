"""Judging a replay at each `%check` and at its end."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from labkit.grading.replay.settler import Settler
from labkit.lessons.checks.checks import Check
from labkit.lessons.checks.report import Report
from labkit.lessons.checks.state.lab_view import LOAD_TEST
from labkit.lessons.checks.state.waiting import SharedWaits

_MAX_CHECKPOINTS = 30
_MAX_LINGER_S = 90.0
_BELOW_SAVED_S = 15.0
_OVERLOADED = 4.0
_STARVED = 8.0
"""The slowdown from which any failed cell or expired wait may be the machine's fault.

From `_OVERLOADED` on, only the clearer symptoms are: see `Judge.overload`.
"""


@dataclass
class Judge:
    """The evaluation of one replay's checks, which keeps the best report.

    Cleaning up after `%check` therefore costs nothing. Reports are compared whole: points that were
    earned at different moments do not add up.

    `saved_scores` are the results of `%check` in the student's own lab, in the notebook's order.
    They earn nothing. They only tell the judge to wait a little longer when it finds less.
    """

    checks: Sequence[Check]
    evaluate: Callable[[Sequence[Check]], Report]
    settler: Settler | None
    saved_scores: Sequence[float] = ()
    best: Report | None = None
    _latest: Report | None = None
    _checkpoints: int = 0
    receipt_score: float | None = None
    """The visible points that Hand in's replay gave to the same file, if it has a receipt."""
    is_up_to_date: bool = False
    """True if no code has run since the lab was last judged."""
    _has_waited_in_vain: bool = False
    """Whether a check has waited until its time ran out."""

    @property
    def has_full_marks(self) -> bool:
        """Whether every check has passed in one report, so that nothing later matters."""
        return self.best is not None and self.best.passed

    @property
    def is_confirmed(self) -> bool:
        """Whether the best report has full marks, or at least the best saved `%check`'s points."""
        score = self.best.visible().score if self.best else -1.0
        return self.has_full_marks or score >= max(self.saved_scores, default=math.inf)

    def overload(self, *, has_timeout: bool, has_failed_cell: bool = False) -> str:
        """Return how a busy machine may have cost points, or "" if there is no sign of that."""
        if self.settler is None or self.best is None or self.has_full_marks:
            return ""
        slowdown = self.settler.slowdown()
        cause = f"the machine was {slowdown:.0f} times slower than when idle"
        if slowdown >= _OVERLOADED and self.settler.was_active:
            if self.settler.abandoned:
                return f"{cause}, and the wait until {self.settler.abandoned} ran out"
            if has_timeout:
                return f"{cause}, and a cell reached its time limit"
            for result in self.best.results:
                if result.losses and any(c.command.startswith(LOAD_TEST) for c in result.commands):
                    return f"{cause}, and requests of a load test failed"
        if slowdown >= _STARVED:
            if has_timeout or (has_failed_cell and self.settler.was_active):
                return f"{cause}, and a cell failed"
            if self._has_waited_in_vain:
                return f"{cause}, and a check's wait ran out"
        return ""

    def was_slowed(self, *, has_failed_cell: bool) -> bool:
        """Return whether the machine was so busy that another run may end differently."""
        if self.settler is None:
            return False
        has_symptom = has_failed_cell or self._has_waited_in_vain
        return self.settler.slowdown() >= (_OVERLOADED if has_symptom else _STARVED)

    def finish(self) -> Report:
        """Judge the lab after the last cell, and return the report that counts."""
        self.judge(0.0 if self._checkpoints else max(self.saved_scores, default=0.0))
        assert self.best is not None
        assert self._latest is not None
        # If the last evaluation could not judge, later cells may have earned more than the best
        # report shows. Returning the undecided report withholds the mark.
        return self._latest if self._latest.undecided and not self.is_confirmed else self.best

    def checkpoint(self) -> None:
        """Judge the lab because a cell ran `%check`."""
        number, self._checkpoints = self._checkpoints, self._checkpoints + 1
        if number < _MAX_CHECKPOINTS:
            self.judge(self.saved_scores[number] if number < len(self.saved_scores) else 0.0)

    def judge(self, saved_score: float = 0.0) -> None:
        """Judge the lab now, and again while it loses points and is still changing."""
        if self.has_full_marks:
            return
        latest = self._latest if self.is_up_to_date else None
        if latest and not _may_be_decided_later(latest) and latest.visible().score >= saved_score:
            return
        if self.settler is not None:
            self.settler.settle()
        self.is_up_to_date = True
        if self._matches_receipt():
            return
        waits = SharedWaits()
        with waits.applied():
            self._judge_until_stable(saved_score)
        self._has_waited_in_vain |= waits.elapsed_s > 0

    def _matches_receipt(self) -> bool:
        """Evaluate the checks without waiting, and return whether the result is the receipt's.

        Hand in's replay has already waited in vain for the checks that fail. If the same points are
        missing here, the instructor's replay need not wait for them again.
        """
        visible_max = sum(check.points for check in self.checks if not check.hidden)
        if self.receipt_score is None or self.receipt_score >= visible_max:
            return False
        if max(self.saved_scores, default=0.0) > self.receipt_score:
            return False
        with SharedWaits(limit_s=0).applied():
            report = self._evaluate_all()
        if report.undecided or any(r.check.hidden and r.losses for r in report.results):
            return False
        return report.passed or math.isclose(report.visible().score, self.receipt_score)

    def _judge_until_stable(self, saved_score: float) -> None:
        """Evaluate the checks, and repeat those that fail while the lab is still changing."""
        report = self._evaluate_all()
        if self.settler is None:
            return
        start, interval_s = self.settler.clock(), 1.0
        while not report.passed and self.settler.clock() - start < _MAX_LINGER_S:
            is_final = all(loss.final for result in report.results for loss in result.losses)
            if is_final and not _may_be_decided_later(report):
                return
            # The student saw more, so the lab may be changing in a way that no transition shows.
            extra_s = _BELOW_SAVED_S if report.visible().score < saved_score else 0.0
            if not self.settler.linger(interval_s, at_least_until=start + extra_s):
                return
            interval_s = min(2 * interval_s, 8.0)
            lost = [result for result in report.results if result.state != "passed"]
            if self.evaluate([r.check for r in lost]).score > sum(r.score for r in lost) + 1e-6:
                report = self._evaluate_all()

    def _evaluate_all(self) -> Report:
        report = self._latest = self.evaluate(self.checks)
        if self.best is None or _rank(report) >= _rank(self.best):
            self.best = report
        return report


def _may_be_decided_later(report: Report) -> bool:
    return not all(result.is_unavailable_stage for result in report.undecided)


def _rank(report: Report) -> tuple[float, bool, bool]:
    # Cleaning up after `%check` must not hide why earlier work has lost points.
    has_added_goals = any(loss.added_goals for result in report.results for loss in result.losses)
    return report.score, not report.undecided, has_added_goals

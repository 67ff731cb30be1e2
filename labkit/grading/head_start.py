"""Replays that begin while the self-check runs, so that the first marks follow it at once."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace

from labkit.grading.reports.result import Result
from labkit.grading.runner import Cancelled, Grader
from labkit.grading.submissions.attempts import Submission


class HeadStart:
    """The early replays of some `submissions`, all at once. Until `confirm`, they write nothing.

    One that ends before the self-check has judged its lab, and then waits.
    """

    def __init__(self, grader: Grader, submissions: Sequence[Submission]) -> None:
        self._grader = grader
        self._submissions = submissions
        self._pool = ThreadPoolExecutor(max(len(submissions), 1), "head-start")
        self._replays: list[tuple[Submission, Future[Result]]] = []
        self._decided = threading.Event()
        self._is_abandoned = False

    def start(self) -> None:
        """Start the replays. The exercise's images must be prepared."""
        grader = replace(
            self._grader,
            cancelled=lambda: self._is_abandoned or self._grader.cancelled(),
            await_self_check=self._await_decision,
        )
        self._replays = [(s, self._pool.submit(grader.grade, s)) for s in self._submissions]

    def _await_decision(self) -> None:
        self._decided.wait()
        if self._is_abandoned:
            raise Cancelled

    def confirm(self) -> None:
        """Let the replays finish, because the self-check allows grading."""
        self._decided.set()

    def grade(self, submission: Submission) -> Result:
        """Return the result of a submission's early replay, or else replay it. Raises Cancelled."""
        for early, replay in self._replays:
            if early is submission:
                result = replay.result()
                # The conditions include the IDs of the images, which the self-check has found.
                result.conditions = self._grader.conditions
                result.fingerprint = self._grader.fingerprint(submission)
                return result
        return self._grader.grade(submission)

    def close(self) -> None:
        """End the replays whose results were not used."""
        self._is_abandoned = True
        self._decided.set()
        self._pool.shutdown()

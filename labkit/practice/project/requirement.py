"""A requirement of a milestone: what the files must show, and how the application must behave."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from labkit.lessons.checks.checks import Check, CheckFunction, Verdict, verdicts_of
from labkit.lessons.checks.state.errors import NotGradableHere
from labkit.load.application import Application


class NotApplicable(NotGradableHere):
    """The application lacks, by design, what a requirement or a milestone is about."""


@dataclass(frozen=True, eq=False)
class Requirement:
    """A check of a trial. Its title has placeholders for the application's `words`."""

    name: str
    title: str
    in_files: CheckFunction | None
    """What can be refused without a lab. It must fail only if no run could meet the title."""
    in_lab: CheckFunction | None
    is_gate: bool = False
    added_after: str = ""
    """The last release in which no milestone had it."""

    def title_for(self, application: Application) -> str:
        """Return the title in an application's own names."""
        return self.title.format_map(words(application))

    def check(self, application: Application, *, has_lab: bool = True) -> Check:
        """Return its check for an application. Without a lab, that reads only the files."""
        title = self.title_for(application)

        def function(trial: Any) -> Iterator[Verdict]:
            for part in filter(None, (self.in_files, self.in_lab if has_lab else None)):
                verdicts = list(verdicts_of(Check(self.name, part, title), trial))
                yield from verdicts
                if not all(verdicts):
                    return

        return Check(self.name, function, title, is_gate=self.is_gate)


def requirement(
    title: str,
    *,
    in_files: CheckFunction | None = None,
    is_gate: bool = False,
    added_after: str = "",
) -> Callable[[CheckFunction], Requirement]:
    """Make a requirement of a function that needs a lab."""
    return lambda function: Requirement(
        function.__name__, title, in_files, function, is_gate, added_after
    )


def file_requirement(
    title: str, *, is_gate: bool = False
) -> Callable[[CheckFunction], Requirement]:
    """Make a requirement of a function that only reads the project's files."""
    return lambda function: Requirement(function.__name__, title, function, None, is_gate)


def words(application: Application) -> dict[str, str]:
    """Return what titles and hints call an application's parts."""
    stores = " and ".join(application.stores)
    names = dict.fromkeys((application.entry, application.service, *application.stores))
    *others, last = names
    page = "the page" if application.health == "/" else application.health or "/"
    # A proxy or a login may refuse that path. The check accepts this, so no title may claim more.
    may_refuse = not application.health or application.entry != application.service
    return {
        "service": application.service,
        "entry": application.entry,
        "port": str(application.port),
        "services": f"{', '.join(others)} and {last}" if others else last,
        "store": stores or "its store",
        "directory": application.data_directory or "its data directory",
        "health": application.health or "a new path such as /healthz",
        "page": page,
        "responder": application.entry if may_refuse else page,
    }

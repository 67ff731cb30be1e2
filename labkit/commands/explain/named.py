"""The findings on one object, for advice and views, which show them unasked.

This is where the `HelpPolicy` is applied, so that neither a rule nor its renderer asks it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.findings import Finding, Subject, concealed
from labkit.commands.explain import RuleGuard
from labkit.commands.explain.context import Context
from labkit.records.help_policy import Help

Rules = Callable[[Context], Iterable[Finding]]


def findings_of(facts: Facts, subject: Subject, rules: Rules) -> list[Finding]:
    """Return the findings on an object that may be shown, causes first. Nothing is raised.

    The caller has read the object, and names the `rules` that it needs. No other object is visited.
    """
    if not facts.help.allows(Help.DIAGNOSIS, subject.name, subject.namespace):
        return []
    context = Context(facts, is_asked=False)
    with RuleGuard():
        # A finding may be about another object too, such as the server that a client misses.
        allowed = [item for item in rules(context) if facts.help.allows(Help.DIAGNOSIS, item.text)]
        return [concealed(finding, context.secrets) for finding in allowed]
    return []

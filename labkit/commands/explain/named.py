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


def findings_of(facts: Facts, subject: Subject, rules: Rules | None = None) -> list[Finding]:
    """Return the findings on an object that may be shown, causes first. Nothing is raised.

    A caller that has read the object names the `rules` that it needs, which is much quicker than
    looking the object up and running all of them.
    """
    if not facts.help.allows(Help.DIAGNOSIS, subject.name, subject.namespace):
        return []
    context = Context(facts, is_asked=False)
    with RuleGuard():
        if rules is None:
            from labkit.commands.explain.survey import examine_alone

            findings = examine_alone(context, subject)
        else:
            findings = list(rules(context))
        # A finding may be about another object too, such as the server that a client misses.
        allowed = [item for item in findings if facts.help.allows(Help.DIAGNOSIS, item.text)]
        return [concealed(finding, context.secrets) for finding in allowed]
    return []

"""The rules that explain a learner's mistake, for every command line.

A rule applies only if the typed line, the output or the state of the engine or cluster shows what
went wrong. An unknown mistake gets no advice. Rules only read, and never change a command's output.

During an exercise's incident, each entry point runs only the rules that it lists as being about the
typed line. Any other rule, and so any new one, is withheld: see `client/diagnosis/practice.py`.
"""

from labkit.commands.explain import NO_EVIDENCE as NO_EVIDENCE
from labkit.commands.explain import RuleGuard as RuleGuard

OUTPUT_CHARACTERS_MAX = 6000
"""The length of the end of a command's output that the rules read."""

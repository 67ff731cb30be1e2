"""The rules that explain a learner's mistake, for every command line.

A rule here applies only if the typed line or its output shows what went wrong. For the state of a
named object, advice renders the findings of `explain`. An unknown mistake gets no advice. Rules
only read, and never change a command's output.

During an incident, each entry point runs only the rules that it lists as being about the typed
line. Any other rule, and so any new one, is withheld: see `records/help_policy.py`.
"""

OUTPUT_CHARACTERS_MAX = 6000
"""The length of the end of a command's output that the rules read."""

"""The rules that explain a learner's mistake, for every command line.

A rule applies only if the typed line, the output or the state of the engine or cluster shows what
went wrong. An unknown mistake gets no advice. Rules only read, and never change a command's output.
"""

from labkit.base.errors import LabkitError

__all__ = ["NO_EVIDENCE", "OUTPUT_CHARACTERS_MAX"]

OUTPUT_CHARACTERS_MAX = 6000
"""The length of the end of a command's output that the rules read."""
NO_EVIDENCE = (LabkitError, OSError, LookupError, ValueError, TypeError, AttributeError)
"""What a rule raises if an object vanishes or a server's reply is odd. It then gives no advice."""

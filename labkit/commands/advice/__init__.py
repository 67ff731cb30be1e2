"""The rules that explain a learner's mistake, for every command line.

A rule applies only if the typed line, the output or the state of the engine or cluster shows what
went wrong. An unknown mistake gets no advice. Rules only read, and never change a command's output.

During an exercise's incident, each entry point runs only the rules that it lists as being about the
typed line. Any other rule, and so any new one, is withheld: see `client/diagnosis/practice.py`.
"""

from labkit.base.errors import LabkitError

OUTPUT_CHARACTERS_MAX = 6000
"""The length of the end of a command's output that the rules read."""
NO_EVIDENCE = (LabkitError, OSError, LookupError, ValueError, TypeError, AttributeError)
"""What a rule raises if an object vanishes or a server's reply is odd. It then gives no advice."""


class RuleGuard:
    """A context that keeps a rule's exception from the user, and logs it as our own error.

    A request that has failed is no error of the rule, and is not logged.
    """

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> bool:
        if not isinstance(error, NO_EVIDENCE):
            return False
        if not isinstance(error, (LabkitError, OSError)):
            from labkit.commands.unexpected import log_internal_error

            log_internal_error(error, is_in_rule=True)
        return True

"""`explain`: from a name, a URL or nothing to the findings, causes before their effects.

`subjects` turns the question into the keys of objects, and `survey` visits these and what they
depend on. The other modules have the rules, which look for causes in one object each. Whether an
object is healthy does not depend on them: `labkit.client.diagnosis.health` decides that.
Advice and views get the findings on a single object from `named`.
"""

from labkit.base.errors import LabkitError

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

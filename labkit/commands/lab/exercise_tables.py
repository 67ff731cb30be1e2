"""The command lines of `%check`, `%hint`, `%handin`, `%rehearse`, `%lab again` and `%lab judge`."""

from labkit.commands.grammar.dispatch import one_of
from labkit.commands.grammar.tree import Command

CHECK = Command(
    "",
    "[OPTIONS] [EXERCISE]",
    """Show whether this notebook's task, exercise or drill is solved

EXERCISE is the name or the number of another exercise.""",
    "",
    operands=(0, None),
    flags="""
--add       | Put the commands that you typed in a terminal into a new cell
--level int | Show this level of an exercise first, and wait only for it
--stage int | Check only this stage of an exercise that has stages
""",
)
HINT = Command(
    "",
    "[OPTIONS] [EXERCISE] [CHECK]",
    """Show the next hint for this notebook's task, exercise or drill

CHECK is a part of a check's title. Without it, the hint is for the first check that fails.""",
    "",
    operands=(0, None),
    flags="""
--level int | Give a hint for this level of an exercise
--stage int | Give a hint for this stage of an exercise that has stages
""",
)
TRANSCRIPT_FLAG = (
    "--transcript string | Whether to hand in your transcript if it earns more: yes, no or ask"
)
VALIDATORS = {"transcript": one_of("yes", "no", "ask")}
HANDIN = Command(
    "",
    "[OPTIONS] [EXERCISE]",
    """Save the notebook, pack it with its files, and show the mark that it gets in a new lab

For more options, see `!labkit handin --help`.""",
    "",
    operands=(0, 1),
    flags=TRANSCRIPT_FLAG,
)
REHEARSE = Command(
    "",
    "[NOTEBOOK]",
    """Grade the saved notebook in a new lab, as your instructor will

For more options, see `!labkit rehearse --help`.""",
    "",
    operands=(0, 1),
)
AGAIN = Command(
    "",
    "[OPTIONS]",
    "Start this part, exercise or drill again",
    "",
    operands=(0, 0),
    flags="""
--up-to string | In a chapter, keep your place: prepare the lab for the cell with this ID
""",
)
JUDGE = Command(
    "",
    "[OPTIONS] FILE",
    "Test the controller in a file",
    "",
    operands=(0, None),
    flags="--stage int | Play the scenarios of this stage",
)

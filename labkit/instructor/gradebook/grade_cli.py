"""The command line of `labkit grade`."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.linux.available_memory import total_cores
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import (
    CommandLineError,
    one_of,
    parse_command_line,
    whole_number,
)
from labkit.commands.grammar.flags import Flags, Validators
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface
from labkit.grading.sandbox.factory import offers_user_ids
from labkit.instructor.gradebook import sample_class
from labkit.instructor.gradebook.grade_class import grade_class
from labkit.instructor.gradebook.grade_options import Options, parse_due

TABLE = Command(
    "",
    "[OPTIONS] --submissions PATH --out DIR EXERCISE",
    """Run each submission in a lab of its own and check the resulting state

EXERCISE is the name or the directory of an exercise, or an exam's directory. If interrupted, the
same command resumes where it stopped. To try it without students: labkit grade --sample""",
    "",
    operands=(0, 1),
    flags="""
--due string         | The deadline, such as "2026-11-03 23:59", for git clones and platforms that record only the time of a submission
--force              | Grade even if the self-check finds problems
--jobs int           | The number of notebooks to run in parallel; by default, one per CPU, and more while they wait
--kernel string      | The Linux kernel to grade in: machine (the host's) or own (User-Mode Linux); by default, own only where the host's allows no sandbox
!--no-resume         | The same as --resume=false
--out string         | The directory for grades and reports
--resume             | Keep results of an earlier run whose files have not changed (default true)
--roster string      | The list of the class: Moodle's worksheet, Canvas' gradebook or another CSV file
--sample             | Write six sample submissions to --out or sample-class, grade them and open the review page
--scheduler string   | The address of a Dask scheduler whose workers run the notebooks, such as tcp://HOST:8786
--seed string        | A seed to replace every notebook's own, or "each" to require a different one in each notebook
--submissions string | The submissions: a platform's zip file, STUDENT/EXERCISE/NAME.ipynb, or a flat directory
--timeout float      | The time limit for each notebook, in seconds
""",  # noqa: E501 - wrapped when printed
)


def _seed(text: str) -> str:
    if text != "each":
        whole_number(text)
    return text


_VALIDATORS: Validators = {
    "due": parse_due,
    "jobs": whole_number,
    "kernel": one_of("machine", "own"),
    "seed": _seed,
}


def main(argv: Sequence[str], selection: Selection) -> int:
    """Grade and return the exit code: 0 done, 2 cannot start, 130 interrupted."""
    try:
        options = read_options(argv, selection)
        if options is None:
            return 0
        try:
            if options.is_sample:
                return _grade_sample(options)
            return grade_class(options)
        except OSError as error:
            raise SystemFailure(
                f"cannot write the results: {error.filename or options.out}: {error.strerror}",
                hint="the same command continues where it stopped",
            ) from error
    except LabkitError as error:
        print(f"labkit grade: {error.message}", file=sys.stderr)
        if error.hint:
            print(f"  {error.hint}", file=sys.stderr)
        return 2


def read_options(argv: Sequence[str], selection: Selection) -> Options | None:
    """Parse the arguments. Return None if help was printed. Raises CommandLineError."""
    line = parse_command_line("labkit grade", TABLE, argv, TerminalSurface(), _VALIDATORS)
    if line is None:
        return None
    flags, operands = line
    exercise, submissions, out = _read_paths(flags, operands)
    if flags["scheduler"] and (flags["kernel"] == "own" or flags.given("jobs")):
        raise CommandLineError(
            "--scheduler cannot be combined with --jobs or --kernel own",
            hint="a Dask worker runs one notebook for each thread, on its machine's kernel",
        )
    if flags["timeout"] < 0:
        raise CommandLineError(
            "--timeout cannot be negative", hint="leave it out to use the exercise's own limit"
        )
    seed = flags["seed"]
    return Options(
        selection=selection,
        exercise=exercise,
        submissions=submissions,
        out=out,
        jobs=flags["jobs"] if flags.given("jobs") else max(round(total_cores()), 1),
        resume=flags["resume"] and not flags["no-resume"],
        timeout_s=flags["timeout"],
        seed=int(seed) if seed not in ("", "each") else None,
        seeds_differ=seed == "each",
        in_own_kernel=flags["kernel"] == "own",
        force=flags["force"],
        roster=Path(flags["roster"]) if flags["roster"] else None,
        due=flags["due"],
        scheduler=flags["scheduler"],
        is_sample=flags["sample"],
        kernel=flags["kernel"],
        adapts_jobs=not flags.given("jobs") and not flags["scheduler"],
    )


def _read_paths(flags: Flags, operands: Sequence[str]) -> tuple[Path, Path, Path]:
    """Return the exercise, the submissions and the directory for the results."""
    if flags["sample"]:
        if operands or flags["submissions"]:
            raise CommandLineError(
                "--sample takes no exercise or --submissions",
                hint="it grades samples of its own: labkit grade --sample",
            )
        root = Path(flags["out"] or "sample-class")
        return sample_class.sample_exercise(), root / "submissions", root / "grades"
    if not operands:
        raise CommandLineError(
            "the exercise is missing", hint="labkit grade --help, or try: labkit grade --sample"
        )
    for name in ("submissions", "out"):
        if not flags[name]:
            raise CommandLineError(f"--{name} is missing", hint="labkit grade --help")
    return Path(operands[0]), Path(flags["submissions"]), Path(flags["out"])


def _grade_sample(options: Options) -> int:
    exercise = sample_class.sample_exercise(has_user_ids=offers_user_ids(options.kernel))
    sample_class.write_submissions(options.submissions, exercise)
    status = grade_class(replace(options, exercise=exercise, due=options.due or sample_class.DUE))
    if status == 0:
        sample_class.show_results(options.out, options.selection)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], Selection.from_environment()))  # noqa: TID251 - an entrance

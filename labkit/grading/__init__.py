"""Grading one submission, in the same way for the student, the instructor and papermill.

The answer to an exercise is the state of a lab, such as a container that runs. That lab stays on
the student's computer, and whatever the student sends can be edited. So the grader builds the state
again, by running the notebook in a new lab, and only that *replay* earns points.

Suppose that an exercise gives 4 points for a web server, and Ada types this in a terminal:

    docker run -d --name web nginx

1. Her lab records the command in its *transcript* (`labkit.lessons.recording`). She presses Check,
   which shows 4 points, and then Hand in. On her machine, her notebook earns 0 and the transcript
   4. She agrees to pack both, with a *receipt* that names the transcript and the marks that she
   was shown (`labkit.grading.handin`).
2. The instructor runs `labkit grade`. `submissions` finds her files among the class's, and restores
   the cells that the exercise gave her, in case she has edited them.
3. `runner.Grader` opens an empty lab in a `labkit.grading.sandbox`, and runs the transcript there
   (`replay`). The exercise's checks find the container, and give 4 points. `reports.status` names
   the outcome.
4. Had the replay earned less than the 4 that she saw, `two_runs` would ask for a second replay, and
   take the better one. Were that still lower, `seen_marks` would list her for review, with both
   figures and the first cell that behaved differently.
5. The outcome is a `reports.result.Result`. From there, `labkit.instructor.gradebook` takes over.

If the grader itself may be at fault, a result has no score, rather than a low one. A rule that
decides a mark is a function without I/O, and has a table of cases in tests/unit/grading.
`labkit.records.course.judged_by` explains how work keeps its mark when the exercise changes.

`papermill_engine` is papermill's `--engine labkit`, and `dask_cluster` grades on other machines.
Nothing is imported here, so that `%load_ext labkit` stays fast.
"""

"""The replay: running a handed-in notebook in a new lab, and judging that lab.

A mark never comes from a notebook's saved outputs, which a student can edit. The grader runs the
cells again, from the top, and applies the exercise's checks (`labkit.lessons.checks`) to the
result. Commands from a terminal take part as cells of a transcript (`transcript_notebook`). The
difficulty is that a program runs cells differently from a person. Take this notebook:

    %docker service create --detach --name web --replicas 3 nginx
    %docker rm -f 3f2a9c1b7d4e
    %check
    %docker service rm web

- The student looked at the tasks until they ran. So before each cell, `session` waits until the lab
  has *settled*: `observer` polls it for changes that are under way (`transitions`), and `settler`
  limits the waiting.
- The pasted ID exists only in the student's lab. `recording.recorded_ids` replaces it.
- The last cell removes the work. So `judge` evaluates the checks at each `%check` and at the end,
  and the best of those reports is the mark.

`grading.runner.Grader` puts these together, for the student's Hand in and for `labkit grade` alike.
`labkit.grading.handin` describes what the student sees of it.

A replay can still earn less than the student saw, in a saved `%check` or in the receipt that Hand
in wrote. Then:

1. The notebook runs a second time, in another new lab, because timing may be the cause. That run
   repeats some of the student's pauses before typed commands (`pauses`). It has the machine to
   itself if the first shows signs of overload (`slowdown`, `exclusive`).
2. The better run counts. If an overloaded machine may have lowered both, there is no mark, and the
   instructor is told to grade again. `grading.two_runs` has the exact rules of both steps.
3. If the mark is still lower, it counts as undecided, and the submission is listed for review with
   both scores (`grading.seen_marks`) and the first cell that behaved differently (`difference`).
   The instructor decides in `labkit.instructor.gradebook`. What the student saw never becomes the
   mark by itself.

Two known causes are reported as such instead: the instructor has corrected the checks since
(`grading.seen_marks`), or a newer labkit has added a goal to the exercise's *incident*, the broken
application that the student repairs (`added_goals`).
"""

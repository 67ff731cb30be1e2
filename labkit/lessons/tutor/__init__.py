"""The tutor: it follows a learner through a chapter, judges their answers, and explains results.

A chapter is a notebook in which each code cell, a *step*, assumes the lab that the cells above it
have left. But Jupyter runs any cell at any time, and a learner can also use a terminal or a view.
So the tutor records what has really run, and judges an answer by its effect on the lab, not by its
text. A chapter earns no marks: those come from exercises (`labkit.grading.handin`).

For example, a step has a *gap*, and the learner fills it in with `-d`:

    %docker run ____ --name web nginx

1. The first cell of the part has called `labkit.learn` (`parts`). That built the state which the
   part assumes (`chapter_state`), and added the `guide` to the hooks around each cell.
2. The guide identifies the cell (`cell_identity`). If the learner has skipped a cell that this one
   needs, it shows a card instead of running it (`detours`). If the cell has run before, it removes
   what that attempt created.
3. The cell runs, and its output and exit statuses are recorded (`attempt`).
4. The gap's requirements, from the chapter's checks file (`chapter_checks`), are evaluated against
   the lab (`gaps`): a container `web` is running. `--detach` would pass too.
5. `verdicts` shows the result. A right answer is followed by the explanation, and is recorded in
   the `journal` and in `labkit.lessons.progress`. A wrong one gets a hint (`feedback`), unless the
   cause lies outside the answer (`obstacles`).

A step can also be done in a terminal or an editor (`checker`), or in a view (`view_steps`).
`labkit.lessons.outline.lesson` describes how an author marks parts, gaps and questions.
"""

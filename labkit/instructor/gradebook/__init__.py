"""The instructor's side of an exercise: from a class's results to the final grades.

The grader's score is not yet a grade. The instructor may overrule it, work comes in late, and a
corrected exercise is graded again. None of these may erase another. So each is stored in a file of
its own in the `grade_directory`, and the final grades are computed from those files every time.

Suppose that Check showed Ada 8 of 10 points, her replay earns 6, and she is a day late:

1. `labkit grade` (`grade_class`) stores her result in grader/ada.json: 6 points, with a reason for
   review, and 8 as the mark to offer. Her mark is *undecided*: the sheets for Moodle and Canvas
   leave it out, and the other exports flag it.
2. `labkit gradebook review` (`cli`, `review_server`) shows the cell that failed only in the replay.
   The instructor gives the 8. That goes into marks.json (`marks`), with the reason that it settles.
3. `merging.merge` builds her row: it finds her on the roster, replaces 6 with 8, adds her
   `written_marks`, and lets the `policy` deduct 1 point for the day. Her grade is 7.
4. If the class is graded again, only grader/ada.json is replaced (`mark_changes`). The 8 stays, and
   she is listed again only for a new reason, such as other files.

`tables` and `pages` show the grades, `lms` reads learning platforms' formats, and `exports` writes
them. `resemblance`, `seeds` and `incident_answers` look for signs of copying. They only list a
student for review, and never change a mark.
"""

"""The instructor's side of an exercise: from a class's results to the final grades.

The grader's score is not yet a grade. Work is uploaded again, a check is corrected, the instructor
overrules a mark, and a policy deducts for lateness, in any order. So nothing here is changed in
place. Each event is added to the `record` as a fact, and `marks` computes the grades from it.

Suppose that Check showed Ada 8 of 10 points, her replay earns 6, and she is a day late:

1. `labkit grade` (`grade_class`, `intake`) records her *upload* with its files, and its *replay*: 6
   points, with a reason for review that offers the 8. Her mark is *undecided*, and is not exported.
2. `labkit gradebook review` (`cli`, `review`) shows the cell that failed only in the replay.
   The instructor gives the 8. The *decision* is recorded with the facts that it was about.
3. `marks.marking.grade` finds her on the roster, picks the upload that counts, replaces 6 with 8,
   adds her written answers, and lets the `policy` deduct 1 point for the day. Her grade is 7.
4. A correction adds another replay. If that gives 6 again, the 8 stands. If it gives 9, the facts
   of the decision have changed, and her mark is undecided again.

`publication` writes the `tables` and `pages` that show the grades, `lms` reads learning platforms'
formats, and `exports` writes them. `resemblance`, `seeds` and `incident_answers` look for signs of
copying. They only list a student for review, and never change a mark.
"""

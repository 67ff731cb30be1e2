"""The student's side of an exercise: `%check`, `%hint`, rehearsing and handing in.

A student sees two scores from the same checks (`labkit.lessons.checks`). Check (`instant`) reads
the student's own lab, so it counts work however it was done, but it earns nothing. The mark comes
from a replay of the notebook in a new lab (`labkit.grading.replay`). Hand in runs that replay on
the student's machine, so that a difference shows while the student can still correct it.

For example, a student creates a volume in a cell, later overwrites that cell, and mounts the volume
in another. Check shows 4 of 4. At Hand in:

1. `hand_in` packs the notebook and its files into a zip file (`packing`). Its receipt records the
   last Check (`last_check`).
2. The grader replays that file (`rehearsal.grade_archive`), and gives 3 of 4.
3. That is less than Check, so `transcript_packing` turns the lab's record into a second notebook,
   which has the overwritten cell too. It earns 4 of 4.
4. The student reads it, and agrees (`transcript_offer`). The file gets both notebooks, and its
   receipt says that the transcript is the one to replay.
5. The summary (`hand_in_summary`) shows the mark. If that is still lower, it names what was not
   recorded, and the first cell that behaves differently.

Nothing is sent: the student uploads the file. The instructor replays it again, with the hidden
checks too (`labkit.instructor.gradebook`). If that still earns less than Check did, the submission
is listed for review, and the instructor chooses between the two scores.
"""

"""Exams: the timed practice exam, and supervised exams from assigning to grading.

A practice exam (`cli`) is a set of Kubernetes drills with a clock. It is judged in the learner's
own lab, and gives no mark.

A supervised exam gives marks, so it cannot trust the student's lab. Nor can it ask a student to
tidy a notebook against the clock. So everything that they do is recorded, and that record is
replayed. For example:

1. The instructor runs `labkit exam assign`, which writes an exercise for each task (`assignment`).
2. A student starts the exam and opens task 1 (`supervised`). Their name selects a variant, which is
   built in a lab of its own.
3. They type `kubectl scale deployment web --replicas 3`. Before it runs, `recorder` appends it to
   the exam's journal, after any files that have changed. `cell_stage` does the same for a cell.
4. `exam finish` also records the state of each task's lab (`state_recording`), and packs the
   journal into a zip file.
5. `labkit grade` reads the journal (`attempt`), turns each task's entries into a notebook
   (`replay`), and grades that like an exercise (`grader`).

If the replay earns less than the recorded state would, the task gets no mark until the instructor
has reviewed it (`left_state`).

Every command must know whether an exam is running, so that fact is in
`labkit.records.exam_journal`.
"""

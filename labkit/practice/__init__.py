"""Practice outside the chapters: drills, review, the project, and the learner's own algorithms.

A chapter says which command comes next. Here the learner gets only a symptom or a specification, so
there is no expected answer to compare with. Each package runs the learner's work, disturbs it, and
judges what then holds (`labkit.lessons.checks`):

- `drills` builds a small application with a fault, and checks the learner's repair. It also has the
  incidents that end exercises, and the review of earlier mistakes.
- `exam` has the practice exam, and records and grades a supervised one.
- `project` deploys the learner's own application in a disposable lab, milestone by milestone.
- `raft` and `scheduler` run the learner's Raft, scheduler and controller through scenarios, and
  show the first rule that they break.

`drills` has a worked example.
"""

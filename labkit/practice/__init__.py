"""Work without a chapter to follow.

`drills` has the drills, the review and the practice exam. `project` checks the milestones of the
learner's own application, and `scheduler` judges their own scheduler and controller.
"""

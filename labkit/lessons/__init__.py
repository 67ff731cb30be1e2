"""What a learner works with: chapters, checks, their copy of the course and their progress.

`tutor` runs a chapter, whose parts and steps `outline` reads. `checks` judges the state of a lab,
for chapters and for marks. `copy` makes and updates the learner's copy, and `progress` stores what
they have finished. `cells` is the pipeline around a cell, `recording` keeps what was run or typed,
and `toolbox` has the helpers that notebooks call.
"""

"""A learner's progress, which lives in their course copy.

`store` alone reads and writes it. `review` schedules its repetition, `export` is what a student
hands in of it, and `rewording` finds the choice that a stored answer means.
"""

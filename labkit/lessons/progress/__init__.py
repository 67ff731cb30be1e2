"""A learner's progress, which lives in their course copy.

`store` alone reads and writes it. `review` schedules its repetition, and `export` is what a
student hands in of it.
"""

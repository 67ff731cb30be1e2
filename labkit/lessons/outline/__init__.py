"""The structure of a course: its chapters with their parts and steps, and its routes.

Everything here is read from the course's files. What a learner has done is in
`labkit.lessons.progress`.
"""

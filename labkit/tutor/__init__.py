"""What takes a learner through the chapters.

That is the learner's copy of the course with its start page, the hooks that follow a chapter's
cells, the feedback on tasks and questions, and the stored progress.
"""

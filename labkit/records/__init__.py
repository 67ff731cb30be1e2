"""The stored facts about teaching that clients and daemons read too. None of it talks to a lab.

`course` reads a course's files, and `labs` knows which lessons have a lab. `exam_journal` says
whether a supervised exam is running, and `grader_mode` whether this process runs for a grader.
"""

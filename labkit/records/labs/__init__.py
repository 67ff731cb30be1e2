"""The records of the lessons' labs, which clients and daemons both read.

`labs` lists them, `budget` decides which of them stop, `trash` and `disk_usage` describe their
files, and `drill_records` names the drills in one. Starting and resuming a lab is in
`client/lesson_labs.py`. Nothing here talks to a lab.
"""

"""The files of a course: course.toml, notebooks, their markup and links, and stored answers.

A reader or writer of a format belongs here if several of the teaching packages need it. Nothing
here talks to a lab. An installed labkit keeps its own course in the directory `builtin`.
"""

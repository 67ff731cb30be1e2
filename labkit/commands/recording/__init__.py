"""The recording of a terminal's commands for exercises and exams, and the code that repeats one."""

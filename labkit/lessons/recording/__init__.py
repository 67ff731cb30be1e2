"""The transcript of a lesson: every cell as it ran and every typed command, with their files.

The grader does not trust the student's lab. It runs a notebook from the top in a new, empty lab,
and checks that lab. This is called a *replay*. But a saved notebook lacks the commands from a
terminal, the cells that were overwritten, and the order in which the others ran. This package
records all that, so that a replay can repeat what happened.

For example, an exercise asks for a running Redis, and the student types:

    docker run -d --name db redis

1. `cli.terminal.recorded` sees that an exercise is open, and calls `lesson_transcript`. That
   appends the changed files (`folder`), and then the command, to the encrypted `transcript`.
   `capture` adds its input and its exit status. `exercise_recorder` does the same for a cell.
2. At Hand in, the notebook earns less than Check. So `grading.replay.transcript_notebook` turns the
   transcript into a notebook, in which `cell_source` writes the command's cell:

       # Typed in a terminal [7c1f0e5d9a3b2c41]
       %docker run -d --name db redis

3. The student reads that notebook, and agrees to hand it in (`labkit.grading.handin`). In the
   sandbox, its cells call `restore` for the files, and `repeat` for what no magic can do.

`recorded_ids` and `exported_manifests` deal with values that are valid only in the student's lab. A
supervised exam keeps such a transcript as its journal (`labkit.practice.exam`). A chapter is never
replayed, so it records only the typed commands, to notice a step that was done in a terminal
(`terminal_record`).

These invariants hold:

1. A step is stored before it runs, and nothing that is stored is changed later. If the step is
   killed, only the record of its end is missing.
2. In a replay, a step starts after every step that had ended before it started. A command that
   overlapped later steps still does, unless that cannot matter (`timeline`).
3. A replayed step sees the files as they were when it ran. Those that an earlier step wrote are the
   replay's own versions.
4. Earlier contents are only written into a disposable directory, never into the student's own.
5. No step is retried in the same lab. If a command fails because the replay was faster than the
   student, the grader starts again in a new lab, with the student's pauses
   (`grading.replay.pauses`).
"""

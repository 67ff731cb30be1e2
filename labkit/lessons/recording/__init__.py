"""Recording of a student's terminal commands, and the notebook cells that repeat them.

The grader does not trust the student's lab. It runs the handed-in notebook from the top in a new,
empty lab, and checks that lab. This is called a *replay*. A command that was typed in a terminal is
in no cell, so it would pass Check in the student's lab and earn nothing in the replay. This package
closes that gap: it records each such command, and turns it into a cell.

For example, an exercise asks for a running Redis, and the student types:

    docker run -d --name db redis

1. `terminal.recorded.run_recorded` sees that an exercise is open, and that the command may change
   the lab (`command_line`). One that only prints, such as `docker ps`, is not recorded.
2. `typed_history.record_typed` writes to two files before the command runs. The encrypted *store*
   (`store`) gets the arguments, the variables and the files that it is about to read; `capture`
   adds its input and exit status. The unencrypted *history* (`exercise_history`) gets its position
   among the runs of the notebook's cells.
3. The student clicks Hand in. `terminal_cells` compares the history with the notebook, finds that
   no cell has this command, and chooses its position. `cell_source` writes the cell:

       # Typed in a terminal [7c1f0e5d9a3b2c41]
       %docker run -d --name db redis

4. JupyterLab shows the cell, which may contain a password, and inserts it into the notebook if the
   student agrees. In another editor, `%check --add` inserts it. Without that cell the command earns
   nothing: the store and the history are never handed in.
5. From here on it is an ordinary cell. `labkit.grading.handin` packs the notebook,
   `labkit.grading.replay` runs it, and `labkit.lessons.checks` gives points for the state of the
   new lab.

`unsaved_work` finds other work that a notebook lacks, such as the effect of a deleted cell.
`recorded_ids` and `exported_manifests` deal with values that are valid only in the student's lab. A
supervised exam uses the same pieces, but hands in its record (`labkit.practice.exam`). A chapter is
never replayed, and reads the record only to notice a step that was done in a terminal
(`terminal_record`).

These invariants hold:

1. A command is stored before it runs, and nothing that is stored is changed later. If the command
   is killed, only the record of its end is missing.
2. In a replay, a command starts after every command that had ended before it started. Commands that
   overlapped still overlap, unless that cannot matter (`timeline`).
3. A replayed command sees the paths that it reads as they were when it was typed: with the contents
   of that time, and without files that were created later (`repeat.as_typed`).
4. Those earlier contents are only written into a disposable directory, never into the student's
   own.
5. No command is retried in the same lab. If one fails because the replay was faster than the
   student, the grader starts again in a new lab, with the student's pauses
   (`grading.replay.pauses`).
"""

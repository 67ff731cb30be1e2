"""The code that runs around each cell of a chapter, an exercise or an exam.

`pipeline` calls the hooks that other packages register, `execution` records what a cell does, and
`lesson_entry` moves the kernel into the lesson's lab.
"""

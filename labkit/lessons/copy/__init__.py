"""The learner's copy of a course: taking it, updating it, and opening it in JupyterLab.

A learner writes answers into the same notebooks that the course later corrects. An update must
bring the corrections without losing an answer, and a learner cannot be asked to resolve conflicts.
So the copy has a manifest, `.labkit-course.json`, with a hash of each cell as it was handed out.
The hash shows which side has changed a cell:

    cell  handed out      the learner's   the new course    after the update
    a     Teh image       Teh image       The image         The image
    b     run ____        run nginx       run -d ____       run -d nginx
    c                     # my notes                        # my notes

Only the course changed `a`, so it is replaced. Both changed `b`, so the answer moves into the new
gap; if it had no place there, it would stay below as a note. `c` is the learner's own.

`cell_merge` decides this for cells, and `learner_copy` for notebooks and other files. `origin`
fetches a published course, `open_course` opens the copy, and `start_page` and `cheat_sheet` write
its generated pages.
"""

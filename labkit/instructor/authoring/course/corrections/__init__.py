"""labkit's corrections of the lessons that an instructor has copied and edited.

`labkit course edit` copies a lesson twice: into the course, and into `.labkit-base`. After an
upgrade there are three versions, and the base shows which side has changed what:

    cell  base            yours                   labkit's        after `labkit course merge`
    a     Teh image       Teh image               The image       The image
    b     Run it.         Run it before Friday.   Run it.         Run it before Friday.
    c     Use port 80.    Use port 81.            Use port 8080.  both, between conflict marks

labkit's version then becomes the base, so a correction is offered only once.

`lesson_copy` reads the three versions, `three_way` merges a file, and `transaction` writes the
result. `upgrade_base` finds the base of a copy that has no recorded one.
"""

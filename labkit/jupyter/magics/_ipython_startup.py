# IPython runs this file from etc/ipython/startup, in the user's namespace: it must leave nothing
# there, not even a docstring.


def _start_labkit() -> None:
    from pathlib import Path

    from IPython import get_ipython

    shell = get_ipython()
    if not hasattr(shell, "kernel"):
        return
    here = Path.cwd()
    lessons = here.parent if here.parent.name == "exercises" else here
    # A kernel outside a course imports nothing of labkit.
    marks = (lessons.parent / name for name in (".labkit-course.json", "course.toml"))
    is_in_course = lessons.name in ("notebooks", "exercises") and any(map(Path.is_file, marks))
    if is_in_course or (here / "exercise.toml").is_file():
        from labkit.jupyter.magics.new_kernel import watch_first_cells

        watch_first_cells(shell)


_start_labkit()
del _start_labkit

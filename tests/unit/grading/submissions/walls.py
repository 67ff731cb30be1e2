"""The notebooks of the `exercise` fixture."""

from labkit.records.course.notebook_file import notebook_cell, notebook_text

NAME = "03-walls"
IN_EVERY_EXERCISE = "Run %check to see your points, and %hint for help."
IN_THE_CHAPTER = "A container is a process with walls around it."
OWN_TEXTS = [f"Level {level}: put another wall around the process." for level in (1, 2, 3)]
TEXTS = [IN_EVERY_EXERCISE, IN_THE_CHAPTER, *OWN_TEXTS]
OTHER_TEXTS = [IN_EVERY_EXERCISE, "Publish the port of a web server."]
CHAPTER = [IN_THE_CHAPTER, "This chapter builds those walls one by one."]
SOLUTION = "walls = ['pid', 'mount']"


def notebook(answer="my_work()", texts=TEXTS, *, has_ids=True):
    """Return a notebook with these texts and one answer. All exercises use the same IDs."""
    cells = [notebook_cell("markdown", f"text-{n}", text) for n, text in enumerate(texts) if text]
    cells.append(notebook_cell("code", "answer", answer, is_solution=True))
    return notebook_text(cells if has_ids else [{**c, "metadata": {}} for c in cells]).encode()

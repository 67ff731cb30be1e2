"""Moving a lesson's lab into the trash and back."""

from __future__ import annotations

from labkit.base.lesson_labs import LessonLab
from labkit.base.paths import LabPaths
from labkit.base.trash import TrashDirectory
from labkit.client.shutdown import take_down
from labkit.client.trash import notice
from labkit.client.trash.files import remove_tree


class LabTrash(TrashDirectory):
    """The trashed labs of a learner's lessons."""

    def __init__(self, own: LabPaths) -> None:
        super().__init__(own.lessons / ".trash", remove_tree)

    def take(self, lab: LessonLab) -> None:
        """Stop a lab and move it here."""
        take_down(lab.paths)
        item = self.create(f"the lab {lab.name}", lab.owner, lab.name)
        lab.paths.home.rename(self.data(item))
        lab.save()
        (lab.paths.home / "owners").mkdir()
        for path in self.data(item).glob("owners/*.jsonl"):
            lines = [line for line in path.read_text().splitlines(True) if '"directory"' in line]
            (lab.paths.home / "owners" / path.name).write_text("".join(lines))
        notice.add(self.finish(item, self._measure(item)))

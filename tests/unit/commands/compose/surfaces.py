"""Surfaces for the tests of Compose: a pipe, a terminal and a notebook cell."""

from labkit.commands.surface import BufferSurface


def press_ctrl_c():
    raise KeyboardInterrupt


class Screen(BufferSurface):
    """A pipe. `when` maps a text to what happens once that text has been printed."""

    def __init__(self, *, when=None, **arguments):
        super().__init__(**arguments)
        self._when = dict(when or {})

    def out(self, text):
        self.out_bytes(text.encode())

    def err(self, text):
        super().err(text)
        self._react()

    def out_bytes(self, data):
        super().out_bytes(data)
        self._react()

    def _react(self):
        for text in [text for text in self._when if text in self.stdout + self.stderr]:
            self._when.pop(text)()

    def statuses(self, resource):
        """Return the statuses that the progress lines gave a resource, in order."""
        prefix = f" {resource}  "
        lines = self.stderr.splitlines()
        return [line.removeprefix(prefix) for line in lines if line.startswith(prefix)]

    @property
    def words(self):
        """The words of each line of stdout."""
        return [line.split() for line in self.stdout.splitlines()]


class Terminal(Screen):
    is_terminal = stdout_is_terminal = True


class Cell(Screen):
    """A notebook cell, which draws progress in panels and opens terminal sessions."""

    redraws = True
    program = "%docker"

    def __init__(self, **arguments):
        super().__init__(**arguments)
        self.frames, self.sessions = [], []
        self.has_open_panel = False
        self.remembered = None

    def activity(self, rows, text):
        self.has_open_panel = rows is not None
        if rows is not None:
            self.frames.append({row.name: (row.status, row.share) for row in rows})

    def open_session(self, words):
        self.sessions.append(list(words))
        return 0

    def remember_compose_file(self, text):
        self.remembered = text

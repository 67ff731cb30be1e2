"""A text beside the notebook: each save is taken, and what came of it stands in the cell."""

import time

from labkit.base.errors import CommandError
from labkit.jupyter.magics import editor


def until(look):
    end = time.monotonic() + 60
    while not look():
        assert time.monotonic() < end
        time.sleep(0.02)


def test_each_save_is_applied_and_a_rejection_is_shown(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    messages = []
    monkeypatch.setattr(editor, "show", lambda text, *_, **__: messages.append(text))

    def save(text):
        if "bad" in text:
            raise CommandError("error: <bad>")
        return f"took {text}"

    watch = editor.open_tab("service-web", "a: 1\n", save)
    path = tmp_path / "kubectl-edit/service-web.yaml"
    try:
        assert path.read_text() == "a: 1\n"
        path.write_text("a: 2\n")
        until(lambda: "took a: 2" in messages[-1])
        path.write_text("bad\n")
        until(lambda: "error: <bad>" in messages[-1])
    finally:
        path.unlink()
        watch.join(60)
    assert not watch.is_alive()

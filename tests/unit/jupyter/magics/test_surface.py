"""What a cell shows of a pull, and in which order."""

from __future__ import annotations

import re
from typing import Any

import pytest

from labkit.base.errors import CommandError
from labkit.client.selection import Selection
from labkit.commands.surface import Table
from labkit.jupyter.magics.layers import LayerBars
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.jupyter.magics.tables import table_html

PULL = [
    {"status": "Pulling from library/busybox", "id": "latest"},
    {"status": "Pulling fs layer", "progressDetail": {}, "id": "9758c28807f2"},
    {
        "status": "Downloading",
        "progressDetail": {"current": 500, "total": 2000},
        "id": "9758c28807f2",
    },
    {"status": "Pull complete", "progressDetail": {}, "id": "9758c28807f2"},
    {"status": "Digest: sha256:abc"},
    {"status": "Status: Downloaded newer image for busybox:latest"},
]


def test_a_pull_has_one_bar_per_layer_and_dockers_text() -> None:
    bars = LayerBars()
    for message in PULL[:3]:
        bars.feed(message)
    assert bars.html().count("role='progressbar'") == 1
    assert "aria-valuenow='25'" in bars.html()
    for message in PULL[3:]:
        bars.feed(message)
    assert "aria-valuenow='100'" in bars.html()
    lines = bars.text.splitlines()
    assert lines[0] == "latest: Pulling from library/busybox"
    assert "9758c28807f2: Pull complete" in lines
    assert lines[-1] == "Status: Downloaded newer image for busybox:latest"


def test_only_a_finished_pull_that_another_command_needed_is_folded() -> None:
    def html(messages: list[dict], **fields: bool) -> str:
        bars = LayerBars()
        for message in messages:
            bars.feed({**message, **fields})
        return bars.html()

    assert ">Pulled the image busybox:latest</summary>" in html(PULL, stderr=True)
    assert "Digest: sha256:abc" in html(PULL, stderr=True)
    stand_in = [{"status": "Stand-in: no network"}, *PULL]
    assert "(stand-in) for the image busybox:latest</summary>" in html(stand_in, stderr=True)
    assert "<details>" not in html(PULL)
    assert "<details>" not in html(PULL[:-1], stderr=True)
    assert "<details>" not in html([*PULL, {"status": "!", "dataAtRisk": True}], stderr=True)


def test_a_bar_stays_full_while_its_layer_is_unpacked() -> None:
    bars = LayerBars()
    layer = {"id": "9758c28807f2"}
    for status in ("Verifying Checksum", "Download complete"):
        bars.feed({"status": status, "progressDetail": {}, **layer})
        assert "class='lk-bar lk-fetched'" in bars.html()
    bars.feed({"status": "Extracting", "progressDetail": {"current": 1000, "total": 2000}, **layer})
    assert "class='lk-bar lk-fetched'" in bars.html()
    assert "aria-valuetext='Extracting, 50 %'" in bars.html()
    bars.feed({"status": "Pull complete", "progressDetail": {}, **layer})
    assert "class='lk-bar lk-done'" in bars.html()


def test_hostile_names_are_escaped() -> None:
    bars = LayerBars()
    bars.feed({"status": "<script>", "id": "'><b>"})
    assert "<script>" not in bars.html()
    assert "<b>" not in bars.html()


def test_progress_is_one_output_updated_in_place(capsys: pytest.CaptureFixture[str]) -> None:
    displayed: list[tuple[str, str | None, bool]] = []

    def display(
        text: str, html: str | None = None, *, name: Any = None, update: bool = False
    ) -> None:
        displayed.append((text, name, update))

    surface = NotebookSurface(Selection.from_environment(), display=display)
    for message in PULL:
        surface.progress(message)
    surface.out("after\n")
    surface.close()
    assert [update for _, _, update in displayed] == [False] + [True] * (len(displayed) - 1)
    assert len({name for _, name, _ in displayed}) == 1
    assert displayed[-1][0].endswith("Downloaded newer image for busybox:latest\n")
    assert capsys.readouterr().out == "after\n"


def test_captured_pull_progress_is_returned_as_text() -> None:
    surface = NotebookSurface(
        Selection.from_environment(), keep=True, display=lambda *_, **__: pytest.fail("shown")
    )
    for message in PULL:
        surface.progress(message)
    surface.close()
    assert "9758c28807f2: Pull complete" in surface.result(0)


def test_two_pulls_are_two_outputs() -> None:
    names: list[Any] = []
    surface = NotebookSurface(
        Selection.from_environment(), display=lambda *_, name=None, **__: names.append(name)
    )
    for message in [*PULL]:
        surface.progress(message)
    surface.out("")
    for message in [*PULL]:
        surface.progress(message)
    surface.close()
    assert len(set(names)) == 2


def test_build_output_is_printed_and_its_steps_share_one_progress_bar(
    capsys: pytest.CaptureFixture[str],
) -> None:
    displayed: list[tuple[str | None, bool]] = []
    surface = NotebookSurface(
        Selection.from_environment(),
        display=lambda _, html=None, *, name=None, update=False: displayed.append((html, update)),
    )
    chunks = ["Step 1/2 : FROM a\n", " ---> 1\n", "Step 2/2 : RUN b\n", "Successfully built 2\n"]
    for chunk in chunks:
        surface.progress({"stream": chunk})
    surface.close()
    assert capsys.readouterr().out == "".join(chunks)
    assert [update for _, update in displayed] == [False, True, True]
    pages = [str(html) for html, _ in displayed]
    assert "step 1 of 2" in pages[0]
    assert "aria-valuenow='50'" in pages[1]
    assert pages[2] == ""


def test_a_password_is_asked_without_showing_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("getpass.getpass", lambda question: f"[{question}]")
    assert NotebookSurface(Selection.from_environment(), can_ask=lambda: True).ask_secret(
        "Password: ", flag="-p"
    ) == ("[Password: ]")
    with pytest.raises(CommandError) as caught:
        NotebookSurface(Selection.from_environment()).ask_secret(
            "Password: ", flag="--password-stdin"
        )
    assert "--password-stdin" in caught.value.hint


def test_a_listing_is_sortable_and_its_cells_are_only_text() -> None:
    table = Table(("NAME", "SIZE"), [("<b>", "2MB"), ('"', "1kB")], "text\n")
    html = table_html(table)
    assert html.count("<button type='button'>") == 2
    assert "<b>" not in html
    assert "onclick=" in html
    assert "<button" not in table_html(Table(("NAME",), [("one",)], "text\n"))


def test_a_long_name_cell_does_not_wrap_but_a_list_cell_may() -> None:
    volume = "pvc-43c47512-8208-4ead-83dc-02ac56852d2d"
    html = table_html(Table(("VOLUME", "LABELS"), [(volume, "app=prices,tier=web")], ""))
    assert f"<td class='lk-word'>{volume}</td>" in html
    assert "<td>app=prices,tier=web</td>" in html


def test_the_pod_marker_shows_readiness():
    pods = [("1/1", "Running"), ("0/1", "Running"), ("0/1", "CrashLoopBackOff"), ("0/1", "Pending")]
    html = table_html(Table(("READY", "STATUS"), pods, "text\n"))
    assert len(set(re.findall(r"style='border-color:[^']*'", html))) == 4


def test_pull_progress_is_shown_but_not_returned() -> None:
    displayed: list[str] = []
    surface = NotebookSurface(
        Selection.from_environment(),
        keep=True,
        display=lambda text, html=None, **_: displayed.append(text),
    )
    surface.remark("Unable to find image 'busybox:latest' locally\n")
    surface.progress({"status": "Pulling from library/busybox", "id": "latest", "stderr": True})
    surface.out("hello\n")
    surface.close()
    result = surface.result(0)
    assert str(result) == "hello"
    assert "Unable to find" in result.stderr  # type: ignore[union-attr]
    assert "Pulling from library/busybox" in displayed[-1]


def test_the_states_of_a_task_are_not_counted_as_bytes_or_layers():
    bars = LayerBars()
    detail = {"current": 8, "total": 8, "hidecounts": True}
    bars.feed({"id": "1/1", "status": "running", "progressDetail": detail})
    bars.feed({"id": "overall progress", "status": "1 out of 1 tasks"})
    assert "8B" not in bars.html()
    assert bars.html().count("progressbar") == 1
    assert bars.amount == "1 out of 1 tasks"

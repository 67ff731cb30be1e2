"""The manual is complete, and its links, paths and command names exist. Wording is not tested."""

import inspect
import re
from importlib import import_module
from pathlib import Path

import pytest

from docs.reference import magics_page, questions_page, with_hours, with_signatures
from labkit.base.lab.daemon_config import KEYS
from labkit.base.manual import manual_page
from labkit.cli import COMMANDS
from labkit.jupyter.magics.lab import SUBCOMMANDS
from labkit.lessons.checks.state.world import World
from labkit.lessons.outline.lesson import part_places
from labkit.records.course.notebook_file import read_document
from labkit.views import VIEWS
from tests.support.public_names import PUBLIC_MODULES

ROOT = Path(__file__).resolve().parents[2]
RECORDING = ROOT / "docs/img/workbench.gif"
SAMPLES = [ROOT / "docs/samples/docker.md", ROOT / "docs/samples/kubernetes.md"]
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/*.md"), *SAMPLES])


def test_the_magics_page_matches_the_generated_reference() -> None:
    """To update the page: `python -m docs.reference > docs/magics.md`."""
    assert (ROOT / "docs/magics.md").read_text(encoding="utf-8") == magics_page()


def test_the_questions_are_those_of_the_chapters() -> None:
    """To update the page: `python -m docs.reference questions > docs/questions.md`."""
    assert (ROOT / "docs/questions.md").read_text(encoding="utf-8") == questions_page()


@pytest.mark.parametrize(
    ("name", "hours", "rounding"),
    [("README.md", r"(?<=\| )\d+(?= \|)", 1), ("docs/courses.md", r"(?<=\| )\d+\.\d(?= \|)", 0.5)],
)
def test_the_hours_are_those_of_the_course(name: str, hours: str, rounding: float) -> None:
    """To update the pages: `python -m docs.reference hours README.md docs/courses.md`.

    A few minutes can change how a sum is rounded, so the hours may be off by one such step.
    """
    page = (ROOT / name).read_text(encoding="utf-8")
    current = with_hours(re.sub(hours, "?", page))
    assert re.sub(hours, "", page) == re.sub(hours, "", current)
    written, expected = ([float(n) for n in re.findall(hours, text)] for text in (page, current))
    assert written
    assert written == pytest.approx(expected, abs=rounding)


def test_every_setting_and_variable_is_explained() -> None:
    page = (ROOT / "docs/configuration.md").read_text(encoding="utf-8")
    assert not {key for key in KEYS if f"`{key}`" not in page}
    rows = "\n".join(line for line in page.splitlines() if line.startswith("|"))
    variables = set()
    for path in (*ROOT.glob("labkit/**/*.py"), *ROOT.glob("binder/*.*")):
        source = path.read_text(encoding="utf-8")
        variables.update(re.findall(r"\bLABKIT_[A-Z_]+", source))
        variables.update(re.findall(r'get\("((?:DOCKER_|COMPOSE_|BUILDKIT_|KUBE)[A-Z_]+)"', source))
    assert not {name for name in variables if f"`{name}`" not in rows}
    assert not set(re.findall(r"LABKIT_[A-Z_]+", page)) - variables


def test_the_pages_that_the_source_names_exist() -> None:
    for path in (*ROOT.glob("labkit/**/*.py"), *ROOT.glob("binder/*.*")):
        for name in re.findall(r"docs/[a-z-]+\.md", path.read_text(encoding="utf-8")):
            assert (ROOT / name).exists(), path


def test_a_message_names_a_page_where_it_is_installed() -> None:
    """A relative docs/ is only right in a clone, so it may stand only in a docstring."""
    names = []
    for path in ROOT.glob("labkit/**/*.py"):
        source = path.read_text(encoding="utf-8")
        names += re.findall(r"manual_page\('(.+?)'\)", source)
        messages = re.sub(r'(?s)""".*?"""', "", source)
        assert not re.search(r'"[^"\n]*docs/[a-z-]+\.md', messages), path
    assert names
    assert all(manual_page(name).is_file() for name in names)


def prose(page: Path) -> str:
    return re.sub(r"(?ms)^```.*?^```", "", page.read_text(encoding="utf-8"))


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub derives from a page's headings."""
    if page.suffix == ".ipynb":  # those of the site
        return {f"part-{place[3:]}" for place in part_places(read_document(page)["cells"])}
    headings = re.findall(r"(?m)^#+ (.+)", prose(page))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_local_links_and_their_anchors_resolve(page: Path) -> None:
    for path, anchor in re.findall(r"\]\(([^)#:]*)(?:#([^)]+))?\)", prose(page)):
        target = page.parent / path if path else page
        assert target.exists(), path
        assert not anchor or anchor in anchors(target), f"{path}#{anchor}"


def test_the_readme_and_the_site_list_every_page() -> None:
    pages = {f"docs/{page.name}" for page in ROOT.glob("docs/*.md")}
    for index in ("README.md", "docs/site/manual.yml"):
        text = (ROOT / index).read_text(encoding="utf-8")
        assert set(re.findall(r"docs/[\w-]+\.md", text)) == pages, index


def test_every_view_is_on_the_page_of_views() -> None:
    page = (ROOT / "docs/views.md").read_text(encoding="utf-8")
    assert set(re.findall(r"%lab view ([a-z]+)", page)) == set(VIEWS)


def test_the_commands_that_the_manual_names_exist() -> None:
    text = "\n".join(page.read_text(encoding="utf-8") for page in PAGES)
    blocks = "\n".join(re.findall(r"(?ms)^```.*?^```", text))
    makefile = (ROOT / "Makefile").read_text(encoding="utf-8")
    for prefix, names in (
        ("labkit", COMMANDS),
        ("%lab", SUBCOMMANDS),
        ("%lab view", VIEWS),
        ("make", re.findall(r"(?m)^([a-z-]+):", makefile)),
    ):
        command = rf"{prefix} ([a-z][a-z-]*)"
        named = {*re.findall(f"`{command}", text), *re.findall(f"(?m)^{command}", blocks)}
        assert named
        assert not named - set(names), prefix


@pytest.mark.parametrize("module", PUBLIC_MODULES)
def test_every_exported_name_is_on_the_api_page(module: str) -> None:
    page = (ROOT / "docs/python-api.md").read_text(encoding="utf-8")
    [section] = [
        text for text in page.split("\n## ") if text.split("\n")[0].endswith(f"`{module}`")
    ]
    documented = set(re.findall(r"^- `(\w+)[(`]", section, re.MULTILINE))
    assert not set(import_module(module).__all__) - documented


def test_the_api_page_has_the_signatures_of_the_code() -> None:
    """To update the page: `python -m docs.reference api docs/python-api.md`."""
    page = (ROOT / "docs/python-api.md").read_text(encoding="utf-8")
    assert page == with_signatures(page)
    filled = with_signatures("## `labkit`\n- `box.mkdir()`: Text.")
    assert filled.endswith("`box.mkdir(path: str, mode: int = 0o755) -> None`: Text.")


def test_the_api_page_has_every_world_method() -> None:
    page = (ROOT / "docs/python-api.md").read_text(encoding="utf-8")
    assert set(re.findall(r"^- `world\.(\w+)\(", page, re.MULTILINE)) == {
        name
        for name, method in inspect.getmembers(World, inspect.isfunction)
        # The alias of a renamed method has a different __name__.
        if not name.startswith("_") and method.__name__ == name
    }


@pytest.mark.parametrize("name", ["docs/architecture.md", "docs/testing.md", "CONTRIBUTING.md"])
def test_every_source_path_on_a_page_exists(name: str) -> None:
    page = (ROOT / name).read_text(encoding="utf-8")
    paths = re.findall(r"`(\w[\w/]*(?:/|\.py|\.c|\.txt))`", page)
    bases = [ROOT, ROOT / "labkit", ROOT / "labkit/host/engine"]
    assert paths
    assert not [path for path in paths if not any((base / path).exists() for base in bases)]


def test_the_readme_links_to_the_samples_and_not_to_the_authors_source() -> None:
    links = re.findall(r"\]\(([^)#]+)", prose(ROOT / "README.md"))
    assert {ROOT / link for link in links} >= {RECORDING, *SAMPLES}
    assert not [link for link in links if link.endswith(".ipynb")]


def test_the_recording_and_the_samples_stay_under_3_mb() -> None:
    files = [RECORDING, *ROOT.glob("docs/samples/*")]
    assert sum(path.stat().st_size for path in files) < 3_000_000


@pytest.mark.parametrize("page", SAMPLES, ids=lambda page: page.stem)
def test_a_sample_folds_its_answers_and_has_no_marks_scripts_or_styles(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    assert not re.findall(r"#\||\[x\]|%%ask|<script|<style|style=|data:image", text)
    unfolded = re.sub(r"(?s)<details.*?</details>", "", text)
    for answer in ("Result:", "✓ Correct"):
        assert answer in text
        assert answer not in unfolded

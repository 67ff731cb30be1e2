"""A repository outside JupyterLab's root as the project, on a laptop's screen."""

from contextlib import closing

import pytest

from labkit.practice.project.results import project_key
from tests.browser.conftest import TOKEN, running_lab
from tests.browser.jupyter.test_workspace import shell, type_in_editor
from tests.support.browser.panel import Learner

pytestmark = pytest.mark.release

DESCRIPTION = 'image = "shop"\nservice = "api"\nport = 8080\nhealth = "/"\n'
DOCKERFILE = """\
FROM busybox
RUN mkdir /www && echo open > /www/index.html
CMD ["httpd", "-f", "-p", "{port}", "-h", "/www"]
"""


@pytest.fixture
def course():
    with running_lab(has_course=True) as lab:
        yield lab


def edit(student, name, text):
    student.click("Editor")
    student.page.locator(".jp-Dialog input").fill(name)
    student.confirm()
    student.page.locator(".lm-TabBar-tab.lm-mod-current", has_text=name.split("/")[-1]).wait_for()
    type_in_editor(student, text)


def test_the_screen_belongs_to_a_folder_outside_the_course(course, browser):
    shop = course.folder.with_name("shop")
    shop.mkdir()
    (shop / "labkit.toml").write_text(DESCRIPTION)
    (shop / "Dockerfile").write_text(DOCKERFILE.format(port=9090))
    with Learner(browser, course, "notebooks/milestone-01.md") as student:
        page = student.page
        page.set_viewport_size({"width": 1366, "height": 700})
        student.see("Change the greeting")
        student.button("app.py").wait_for()
        student.picture("project-first-page")

        course.labkit(f"project start --dir {shop}")
        student.see("docker build -t shop:1 .")
        student.see("shop · Milestone 1")
        student.click("Terminal")
        assert shell(student, "pwd") == str(shop)
        edit(student, "k8s/.note", "new")
        edit(student, "Dockerfile", DOCKERFILE.format(port=8080))
        student.click("Check")
        student.see_result("Milestone 1 is done")
        student.picture("project-passed")
        assert (shop / "k8s/.note").read_text() == "new"
        assert sorted(path.name for path in shop.iterdir()) == ["Dockerfile", "k8s", "labkit.toml"]
        assert not (course.folder / "project/Dockerfile").exists()

        url = f"{course.url}/labkit/api/project/files/{project_key(shop)}/Dockerfile"
        assert page.request.get(f"{url}?content=1&token={TOKEN}").json()["type"] == "file"
        assert page.request.get(f"{url}x?token={TOKEN}").status == 404
        assert page.request.put(url, data={"type": "file"}).status == 403  # as from another site
        with closing(browser.new_context()) as stranger:
            assert stranger.request.get(url).status == 403

        page.reload()
        student.see_result("Milestone 1 is done")
        page.locator(".jp-FileEditor:visible").get_by_text("8080").wait_for()
        student.picture("project-reloaded")

        store = shop.rename(shop.with_name("store"))
        student.see("your project is gone")
        student.click("Check")
        student.see_result("your project is no longer in")
        student.picture("project-gone")
        assert not shop.exists()

        course.labkit(f"project start --dir {store}")
        student.see("store · Milestone 1")
        page.reload()
        student.see("docker build -t shop:1 .")
        student.unfold_practice()
        student.see("1 of 13 milestones")
        student.click("7. Manifests")
        student.see("A workload named")
        student.click("Terminal")
        student.see("Terminal (project-store)")
        assert shell(student, "pwd") == str(store)
        assert page.get_by_role("tab", name="Terminal (project-store)").count() == 1
        student.click("Hint")
        student.see_result("Milestone 7 applies")
        student.picture("project-renamed")

        student.click("Check all")
        student.result.get_by_text("The manifests describe api").wait_for()
        student.picture("project-checking")
        student.click("2. A good Dockerfile")  # which must not end the check
        student.see("store · Milestone 2")
        student.bar.or_(student.panel).get_by_role("button", name="Report").first.click()
        report = page.frame_locator("#labkit-report iframe")
        report.get_by_text("does not run as root").first.wait_for()
        student.picture("project-report")
        report.locator("a[data-file=Dockerfile]").first.click()
        page.locator(".jp-FileEditor:visible").get_by_text("8080").wait_for()
        report.get_by_role("link", name="Chapter 05").first.click()
        student.wait_for_notebook("notebooks/05-building-images.ipynb")

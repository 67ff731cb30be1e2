"""In a lesson's lab, whose layers are shared, a loss is named only once it has happened."""

from contextlib import closing

import pytest

from labkit.client.selection import Selection
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.model import App
from labkit.practice.drills.runner import Runner

from .test_drills_across_a_stop import own, practice  # noqa: F401  # fixtures

pytestmark = [pytest.mark.namespaces, pytest.mark.id_range, pytest.mark.slow]


@pytest.mark.parametrize(
    ("kind", "damage"),
    [
        ("layers-whiteout", "docker rmi <app>:2\ndocker builder prune --all --force"),
        ("volumes-mount-point", "docker rm -f <app>"),
    ],
    ids=["image", "container"],
)
def test_what_a_layer_has_is_lost_only_with_that_layer(kind, damage, practice, tmp_path):  # noqa: F811
    drill = Drill(7, (kind,))
    with closing(Runner(drill, tmp_path, Selection.from_environment())) as runner:
        app = App(runner.world, drill.scene, drill.values)
        runner.build()
        assert drill.scene.loss(app) == ""
        runner.run(damage)
        assert "any more" in drill.scene.loss(app)

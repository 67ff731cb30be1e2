"""Which lab a name means when a learner has two copies of a course."""

from contextlib import chdir

from labkit.base.lab.paths import LabPaths
from labkit.client.lab_selection import name_here
from labkit.records.labs.labs import lab_of


def test_a_name_means_the_lab_of_the_copy_that_one_is_in(short_tmp, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    for copy in ("first", "second"):
        (short_tmp / copy / "k8s").mkdir(parents=True)
        lab_of("exercise:11", short_tmp / copy, LabPaths.from_environment())
    names = []
    for directory in ("first", "second/k8s", "."):
        with chdir(short_tmp / directory):
            names.append(name_here("exercise-11", LabPaths.from_environment()))
    assert names == ["exercise-11", "exercise-11.2", "exercise-11"]
